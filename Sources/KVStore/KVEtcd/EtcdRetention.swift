// Parses `--auto-compaction-mode` and `--auto-compaction-retention` into a compaction policy. No I/O.
import System
import KVCore

extension CompactionPolicy {
    /// Parses etcd's flags: `periodic` with a duration (`90m`, `1h30m`) or hours (`8`), or `revision` with a number. A
    /// retention of 0 keeps everything. Returns nil if the values are invalid.
    package init?(mode: String, retention: String) {
        switch mode {
        case "revision":
            guard let count = Int64(retention), count >= 0 else { return nil }
            self = count == 0 ? .never : .revisions(count)
        case "periodic":
            // A number without a unit counts hours.
            let millisecondsPerHour: Int64 = 3_600_000
            let fromHours = Int64(retention).map { $0.multipliedReportingOverflow(by: millisecondsPerHour) }
            if let fromHours, fromHours.overflow { return nil }
            let parsed = fromHours?.partialValue ?? Self.milliseconds(retention)
            guard let milliseconds = parsed, milliseconds >= 0 else { return nil }
            self = milliseconds == 0 ? .never : .age(milliseconds: milliseconds)
        default: return nil
        }
    }

    /// Parses a duration in Go's syntax, and rounds it up to milliseconds. Returns nil if it is invalid.
    private static func milliseconds(_ text: String) -> Int64? {
        guard let nanoseconds = GoDuration.nanoseconds(text), nanoseconds >= 0 else { return nil }
        return nanoseconds == 0 ? 0 : (nanoseconds - 1) / 1_000_000 + 1
    }
}

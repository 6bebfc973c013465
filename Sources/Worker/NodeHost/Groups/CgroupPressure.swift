// Pressure stall information (PSI) of a cgroup: how long its tasks waited for CPU, memory or I/O. Only cgroup v2 has
// it, and a kernel may have it disabled.

package struct CgroupPressure: Sendable, Equatable {
    package struct Stall: Sendable, Equatable {
        /// The stalled share of the last 10, 60 and 300 seconds, in percent.
        package var averages = [0.0, 0.0, 0.0]
        package var microseconds: Int64 = 0
    }

    /// The time in which at least one process was stalled.
    package private(set) var some = Stall()
    /// The time in which all processes were stalled.
    package private(set) var full = Stall()

    /// Parses lines such as `some avg10=0.00 avg60=0.12 avg300=0.00 total=4711`; nil if they are malformed.
    package init?(_ text: String) {
        var hasSomeLine = false
        for line in text.split(separator: "\n") {
            let words = line.split(separator: " ")
            var stall = Stall()
            for word in words.dropFirst() {
                let pair = word.split(separator: "=")
                guard pair.count == 2 else { return nil }
                if pair[0] == "total" { stall.microseconds = Int64(pair[1]) ?? 0 }
                if let i = ["avg10", "avg60", "avg300"].firstIndex(of: String(pair[0])) {
                    stall.averages[i] = Double(pair[1]) ?? 0
                }
            }
            switch words.first {
            case "some": (some, hasSomeLine) = (stall, true)
            case "full": full = stall
            default: return nil
            }
        }
        guard hasSomeLine else { return nil }
    }
}

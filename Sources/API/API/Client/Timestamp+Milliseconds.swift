// Converts between the timestamps in objects and whole milliseconds since 1970, which control loops use.

extension Timestamp {
    /// Formats milliseconds since 1970 with a precision of seconds: `2006-01-02T15:04:05Z`.
    package static func seconds(_ milliseconds: Int64) -> String {
        text((Double(milliseconds) / 1000).rounded(.down))
    }

    /// Formats milliseconds since 1970 as a MicroTime: `2006-01-02T15:04:05.000000Z`.
    package static func microseconds(_ milliseconds: Int64) -> String { microText(Double(milliseconds) / 1000) }

    /// Parses a timestamp into milliseconds since 1970; nil if it is invalid.
    package static func milliseconds(_ text: String) -> Int64? {
        guard let seconds = parse(text), abs(seconds) < 1e14 else { return nil }
        return Int64((seconds * 1000).rounded())
    }
}

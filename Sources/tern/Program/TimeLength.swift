// The one notation for a length of time on a command line: Go's, such as `1h30m` or `500ms`, with days in front, such
// as `7d` or `1d12h`, or a bare number of seconds. No I/O.
import System

package struct TimeLength: Hashable, Sendable {
    package let milliseconds: Int64

    package init(seconds: Int32) { milliseconds = Int64(seconds) * 1000 }

    /// nil if the text is malformed, or longer than 292 years.
    package init?(_ text: String) {
        var notation = Int64(text) == nil ? text : text + "s"
        if let match = text.wholeMatch(of: #/([0-9]{1,9})d([0-9].*)?/#), let days = Int64(match.1) {
            notation = "\(days * 24)h\(match.2 ?? "")"
        }
        guard let parsed = GoDuration.milliseconds(notation) else { return nil }
        milliseconds = parsed
    }

    /// The length in seconds, rounded up so that a short one does not become 0.
    package var seconds: Int { Int((Double(milliseconds) / 1000).rounded(.up)) }

    /// An age in its largest whole unit, as kubectl shows it: `45s`, `12m`, `5h`, `3d`.
    package static func age(seconds: Int) -> String {
        let units: [(seconds: Int, name: String)] = [(86_400, "d"), (3600, "h"), (60, "m")]
        return units.first { seconds >= 2 * $0.seconds }.map { "\(seconds / $0.seconds)\($0.name)" } ?? "\(seconds)s"
    }
}

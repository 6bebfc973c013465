// Parses the lines of container logs in two formats.
// - CRI: `<time> stdout F text`, with `P` instead of `F` for a partial line.
// - Docker: `{"log":"text\n","stream":"stdout","time":"<time>"}`, where a partial line lacks the newline.
import API

/// One line of a container's log file.
package struct LogLine: Sendable, Equatable {
    /// The line's timestamp. CRI-O's `+00:00` is replaced by `Z`, as the other runtimes write it.
    package var time: String
    package var stream: String
    package var isPartial: Bool
    /// The line's content, with its newline unless the line is partial.
    package var bytes: [UInt8]

    /// Parses a line in the CRI or Docker log format; nil if it is malformed.
    package init?(_ raw: ArraySlice<UInt8>) {
        guard let line = raw.first == UInt8(ascii: "{") ? Self.parseDocker(raw) : Self.parseCRI(raw) else { return nil }
        self = line
    }

    private init?(time: String, stream: String, isPartial: Bool, bytes: [UInt8]) {
        guard stream == "stdout" || stream == "stderr" else { return nil }
        self.time = time.hasSuffix(Self.utcOffset) ? "\(time.dropLast(Self.utcOffset.count))Z" : time
        (self.stream, self.isPartial, self.bytes) = (stream, isPartial, bytes)
    }

    private static func parseCRI(_ raw: ArraySlice<UInt8>) -> LogLine? {
        let space = UInt8(ascii: " ")
        // The parts are the time, the stream, the tag (`F` or `P`) and the text.
        let parts = raw.split(separator: space, maxSplits: 3, omittingEmptySubsequences: false)
        guard parts.count >= 3 else { return nil }
        let isPartial = parts[2].first == UInt8(ascii: "P")
        return LogLine(
            time: String(decoding: parts[0], as: UTF8.self), stream: String(decoding: parts[1], as: UTF8.self),
            isPartial: isPartial, bytes: (parts.count > 3 ? Array(parts[3]) : []) + (isPartial ? [] : newline))
    }

    private static func parseDocker(_ raw: ArraySlice<UInt8>) -> LogLine? {
        let entry: JSON
        do throws(JSONError) { entry = try JSON.parse(Array(raw)) } catch { return nil }
        guard let text = entry["log"]?.string, let time = entry["time"]?.string, let stream = entry["stream"]?.string
        else { return nil }
        return LogLine(time: time, stream: stream, isPartial: text.utf8.last != newline[0], bytes: Array(text.utf8))
    }

    private static let utcOffset = "+00:00"
    private static let newline = [UInt8(ascii: "\n")]
}

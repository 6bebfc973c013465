// Selects log lines according to the query parameters of the `pods/log` subresource. No I/O.
import API
import NetHTTP

package struct LogSelectionError: Error, Hashable, Sendable {
    package var message: String
}

package struct LogSelection: Hashable, Sendable {
    package private(set) var follows = false
    private var includesTimestamps = false
    private var tailLines: Int?
    /// The rest of `limitBytes`; nil if there is no limit.
    private var bytesLeft: Int?
    /// Milliseconds since 1970.
    private var since: Int64?

    /// `now`: milliseconds since 1970.
    package init(_ request: HTTPRequest, now: Int64) throws(LogSelectionError) {
        func flag(_ name: String) -> Bool { ["true", "1"].contains(request.query(name)) }
        follows = flag("follow")
        includesTimestamps = flag("timestamps")
        tailLines = try Self.number(request, "tailLines")
        bytesLeft = try Self.number(request, "limitBytes")
        if let seconds = try Self.number(request, "sinceSeconds") {
            // The cap of 136 years prevents an overflow.
            since = now - Int64(min(seconds, 1 << 32)) * 1000
        } else if let text = request.query("sinceTime") {
            guard let time = Timestamp.milliseconds(text) else {
                throw LogSelectionError(message: "sinceTime \(Go.quote(text)) is not an RFC 3339 time")
            }
            since = time
        }
    }

    private static func number(_ request: HTTPRequest, _ name: String) throws(LogSelectionError) -> Int? {
        guard let text = request.query(name), !text.isEmpty else { return nil }
        guard let value = Int(text), value >= 0 else {
            throw LogSelectionError(message: "\(name) \(Go.quote(text)) is not a non-negative integer")
        }
        return value
    }

    /// Whether `limitBytes` has been reached.
    package var isComplete: Bool { bytesLeft == 0 }

    /// Selects and formats lines for the response. `tailLines` applies only to the first call, and `limitBytes` to all
    /// calls together.
    package mutating func text(of lines: [LogLine]) -> String {
        var selected = lines[...]
        if let since { selected = selected.drop { $0.time < since } }
        if let tailLines { selected = selected.suffix(tailLines) }
        tailLines = nil
        // `Timestamp.microseconds` takes milliseconds, and writes RFC 3339 with six fractional digits.
        let text = selected.map { (includesTimestamps ? Timestamp.microseconds($0.time) + " " : "") + $0.text + "\n" }
            .joined()
        guard let byteLimit = bytesLeft else { return text }
        bytesLeft = max(0, byteLimit - text.utf8.count)
        return text.utf8.count <= byteLimit ? text : String(decoding: text.utf8.prefix(byteLimit), as: UTF8.self)
    }
}

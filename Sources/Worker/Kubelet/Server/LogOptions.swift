// Parses the query parameters of a container log request. An invalid number is an error. No I/O.
import NetHTTP
import Pods

package struct LogOptionsError: Error, Sendable, Equatable {
    package var message: String
}

package struct LogOptions: Sendable, Equatable {
    package var follow = false
    package var previous = false
    package var timestamps = false
    package var tailLines: Int?
    package var limitBytes: Int?
    /// Lines before this time are left out.
    package var since: Nanoseconds?
    /// The stream to show; nil for both stdout and stderr.
    package var stream: String?

    package init() {}

    package init(_ request: HTTPRequest, now: Nanoseconds) throws(LogOptionsError) {
        func flag(_ name: String) -> Bool { request.query(name).map { $0 == "true" || $0 == "1" } ?? false }
        follow = flag("follow")
        previous = flag("previous")
        timestamps = flag("timestamps")
        tailLines = try Self.number(request, "tailLines")
        limitBytes = try Self.number(request, "limitBytes")
        if let seconds = try Self.number(request, "sinceSeconds") {
            // Cap the seconds, so that the conversion to nanoseconds cannot overflow.
            since = now &- .seconds(Int64(min(seconds, 1 << 32)))
        } else if let text = request.query("sinceTime") {
            guard let time = TimeText.parse(text) else {
                throw LogOptionsError(message: "sinceTime \"\(text)\" is not an RFC 3339 time")
            }
            since = time
        }
        if let requested = request.query("stream"), requested != "All" { stream = requested.lowercased() }
    }

    private static func number(_ request: HTTPRequest, _ name: String) throws(LogOptionsError) -> Int? {
        guard let text = request.query(name), !text.isEmpty else { return nil }
        guard let value = Int(text), value >= 0 else {
            throw LogOptionsError(message: "\(name) \"\(text)\" is not a non-negative integer")
        }
        return value
    }
}

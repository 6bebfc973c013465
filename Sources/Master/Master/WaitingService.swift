// The HTTP responses of a master that has not joined its cluster yet. It reports that it is alive but not ready, with
// the reason, and refuses all other requests: an empty store must not look like an empty cluster.
import APIServer
import NIOCore
import NetHTTP
import Synchronization

final class WaitingService: HTTPService {
    private let why: Mutex<String>

    init(_ why: String) { self.why = Mutex(why) }

    /// Sets the reason for waiting, and returns whether it has changed.
    func tell(_ text: String) -> Bool {
        why.withLock { why in
            defer { why = text }
            return why != text
        }
    }

    func respond(to request: HTTPRequest, _ response: HTTPResponseWriter) {
        Self.respond(to: request, response, why.withLock { $0 })
    }

    static func respond(to request: HTTPRequest, _ response: HTTPResponseWriter, _ why: String) {
        let root = request.path.split(separator: "/").first ?? ""
        switch root {
        // The master is alive, but `retry-after` keeps balancers away from it.
        case "livez", "healthz": text(response, 200, "ok")
        case "readyz": text(response, 500, "[-]membership failed: \(why)\nreadyz check failed\n")
        default:
            let answer = APIServer.answer(
                to: HTTPServerError(status: 503, message: "this master does not serve: \(why)"))
            response.send(
                status: answer.status, headers: answer.headers + [("retry-after", "1")], body: answer.body)
        }
    }

    private static func text(_ response: HTTPResponseWriter, _ code: Int, _ text: String) {
        response.send(
            status: code, headers: [("content-type", "text/plain; charset=utf-8"), ("retry-after", "1")],
            body: ByteBuffer(string: text))
    }
}

// The HTTP responses of a master that has not joined its cluster yet. It reports that it is alive but not ready, with
// the reason, and refuses all other requests: an empty store must not look like an empty cluster.
import APIServer
import Monitoring
import NIOCore
import NetHTTP
import Synchronization

package final class WaitingService: HTTPService {
    private let reason: Mutex<String>

    package init(_ reason: String) { self.reason = Mutex(reason) }

    /// Sets the reason for waiting, and returns whether it has changed.
    package func updateReason(_ text: String) -> Bool {
        reason.withLock { exchange(&$0, with: text) } != text
    }

    package func respond(to request: HTTPRequest, _ response: HTTPResponseWriter) {
        Self.respond(to: request, response, reason.withLock { $0 })
    }

    /// Answers a request on behalf of a master that cannot serve for `reason`. `MasterService` uses it too.
    package static func respond(to request: HTTPRequest, _ response: HTTPResponseWriter, _ reason: String) {
        if HealthAnswer.isAsked(request) { return HealthAnswer.sendMissing(to: request, response) }
        let firstSegment = request.path.split(separator: "/").first ?? ""
        switch firstSegment {
        // The master is alive, but `retry-after` keeps balancers away from it.
        case "livez": sendText(response, 200, "ok")
        case "readyz", "healthz":
            sendText(response, 500, "[-]membership failed: \(reason)\n\(firstSegment) check failed\n")
        default:
            let answer = APIServer.answer(
                to: HTTPServerError(status: 503, message: "this master does not serve: \(reason)"))
            response.send(
                status: answer.status, headers: answer.headers + [("retry-after", "1")], body: answer.body)
        }
    }

    private static func sendText(_ response: HTTPResponseWriter, _ code: Int, _ text: String) {
        response.send(
            status: code, headers: [("content-type", "text/plain; charset=utf-8"), ("retry-after", "1")],
            body: ByteBuffer(string: text))
    }
}

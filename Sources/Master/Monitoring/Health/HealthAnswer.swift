// The response of `/tern/health`: 200 if the verdict passes, else 503, with the one word or with the findings.
import API
import Health
import NIOCore
import NetHTTP

package enum HealthAnswer {
    package static func isAsked(_ request: HTTPRequest) -> Bool {
        request.path == Verdict.path && (request.method == "GET" || request.method == "HEAD")
    }

    /// For a master that has not joined its cluster. It cannot check a client's rights, so it gives no details.
    package static func sendMissing(to request: HTTPRequest, _ response: HTTPResponseWriter) {
        send(.missing("this master has not joined", since: 0), withDetails: false, to: request, response)
    }

    package static func send(
        _ verdict: Verdict, withDetails: Bool, to request: HTTPRequest, _ response: HTTPResponseWriter
    ) {
        let (allow, format): (String?, String?) = (request.query("allow"), request.query("format"))
        guard allow == nil || allow == "at-risk", format == nil || format == "json" || format == "text" else {
            return send(400, "text/plain", "the parameters are allow=at-risk, and format=text or format=json", response)
        }
        // A master that knows nothing cannot say that the cluster works.
        let worst: HealthLevel = allow == nil || verdict.isMissing ? .ok : .atRisk
        let code: Int = verdict.level <= worst ? 200 : 503
        guard format == "json" else {
            return send(code, "text/plain", withDetails ? verdict.text : verdict.level.rawValue, response)
        }
        let tree: JSON = withDetails ? verdict.tree : ["verdict": .string(verdict.level.rawValue)]
        send(code, "application/json", tree.text, response)
    }

    private static func send(_ code: Int, _ type: String, _ text: String, _ response: HTTPResponseWriter) {
        let headers: [(String, String)] = [
            ("content-type", "\(type); charset=utf-8"), ("cache-control", "no-store"),
            ("x-content-type-options", "nosniff")
        ]
        response.send(status: code, headers: headers, body: ByteBuffer(string: text + "\n"))
    }
}

// The local HTTP server of `tern dashboard`. It forwards the requests that `DashboardGate` allows to the API, with the
// user's credentials, and streams the responses back. The browser's headers are dropped, so that a page cannot act as
// another user.
import NIOCore
import NetHTTP
import Operations

struct DashboardProxy: HTTPService {
    private static let passedOn = ["accept"]
    private static let passedBack = [
        "content-type", "cache-control", "content-security-policy", "x-content-type-options", "referrer-policy",
        "retry-after"
    ]

    let gate: DashboardGate
    let cluster: UserCluster

    func respond(to request: HTTPRequest, _ response: HTTPResponseWriter) {
        var asked = DashboardGate.Request(target: request.target)
        asked.method = request.method
        asked.host = request.header("host")
        asked.cookie = request.header("cookie")
        asked.key = request.query("key")
        asked.isUpgrade = request.isUpgrade != nil
        switch gate.judge(asked) {
        case .enter:
            response.send(
                status: 303,
                headers: [
                    ("location", "/dashboard/"), ("set-cookie", gate.cookie), ("cache-control", "no-store"),
                    ("referrer-policy", "no-referrer")
                ], body: ByteBuffer())
        case .refused(let status, let why): plain(response, status, why)
        case .forward: Task { await forward(request, response) }
        }
    }

    private func plain(_ response: HTTPResponseWriter, _ status: Int, _ text: String) {
        response.send(
            status: status, headers: [("content-type", "text/plain; charset=utf-8")],
            body: ByteBuffer(string: text + "\n"))
    }

    private func forward(_ request: HTTPRequest, _ response: HTTPResponseWriter) async {
        let headers = Self.passedOn.compactMap { name in request.header(name).map { (name, $0) } }
        do {
            let stream = try await cluster.http.stream(cluster.request(request.target, headers: headers))
            response.onClose { stream.body.cancel() }
            let back = Self.passedBack.compactMap { name in stream.header(name).map { (name, $0) } }
            response.sendHead(status: stream.status, headers: back)
            do {
                while let chunk = try await stream.body.next() {
                    response.write(chunk)
                    if !response.isWritable {
                        await withCheckedContinuation { waiting in response.onWritable { waiting.resume() } }
                    }
                }
                response.end()
            } catch { response.reset() }
        } catch { plain(response, 502, "no master answers: \(error)") }
    }
}

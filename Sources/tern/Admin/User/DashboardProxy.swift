// The local HTTP server of `tern dashboard`. It forwards the requests that `DashboardGate` allows to the API, with the
// user's credentials, and streams the responses back. The browser's headers are dropped, so that a page cannot act as
// another user. It answers two paths itself: the name of the cluster, and what the death of each node would cost.
import API
import APIClient
import Crypto
import Logging
import NIOCore
import NIOPosix
import NetHTTP
import Operations
import Program
import Turns
import WhatIf

struct DashboardProxy: HTTPService {
    private static let forwardedRequestHeaders = ["accept"]
    private static let forwardedResponseHeaders = [
        "content-type", "cache-control", "content-security-policy", "x-content-type-options", "referrer-policy",
        "retry-after"
    ]

    /// Decides from a request's method, path, host and access key whether it is forwarded.
    let gate: DashboardGate
    let cluster: ClusterConnection
    /// The name of the kubeconfig's context.
    let name: String
    let losses: LossReadings

    func respond(to request: HTTPRequest, _ response: HTTPResponseWriter) {
        var gateRequest = DashboardGate.Request(target: request.target)
        gateRequest.method = request.method
        gateRequest.host = request.header("host")
        gateRequest.cookie = request.header("cookie")
        gateRequest.key = request.query("key")
        gateRequest.isUpgrade = request.upgradeProtocol != nil
        switch gate.evaluate(gateRequest) {
        case .enter:
            // The URL has the right key: sets the session cookie, and redirects to a URL without the key.
            response.send(
                status: 303,
                headers: [
                    ("location", "/dashboard/"), ("set-cookie", gate.cookie), ("cache-control", "no-store"),
                    ("referrer-policy", "no-referrer")
                ], body: ByteBuffer())
        case .refused(let status, let reason): sendText(response, status, reason)
        case .forward: Task { await answer(request, response) }
        }
    }

    private func answer(_ request: HTTPRequest, _ response: HTTPResponseWriter) async {
        switch request.path {
        case "/dashboard/context": sendJSON(response, JSON(["name": name, "server": cluster.servers[0]]))
        case "/dashboard/what-if": sendJSON(response, await losses.tree())
        default: await forward(request, response)
        }
    }

    private func sendJSON(_ response: HTTPResponseWriter, _ tree: JSON) {
        response.send(
            status: 200, headers: [("content-type", "application/json"), ("cache-control", "no-store")],
            body: ByteBuffer(bytes: tree.serialized()))
    }

    private func sendText(_ response: HTTPResponseWriter, _ status: Int, _ text: String) {
        response.send(
            status: status, headers: [("content-type", "text/plain; charset=utf-8")],
            body: ByteBuffer(string: text + "\n"))
    }

    private func forward(_ request: HTTPRequest, _ response: HTTPResponseWriter) async {
        let headers = Self.forwardedRequestHeaders.compactMap { name in request.header(name).map { (name, $0) } }
        do {
            let stream = try await cluster.client.stream(request.target, headers: headers)
            response.onClose { stream.body.cancel() }
            let responseHeaders = Self.forwardedResponseHeaders.compactMap { name in
                stream.header(name).map { (name, $0) }
            }
            response.sendHead(status: stream.status, headers: responseHeaders)
            do {
                while let chunk = try await stream.body.next() {
                    response.write(chunk)
                    if !response.isWritable {
                        await withCheckedContinuation { continuation in response.onWritable { continuation.resume() } }
                    }
                }
                response.end()
            } catch { response.reset() }
        } catch { sendText(response, 502, "no master answers: \(error)") }
    }
}

extension ClusterTarget {
    /// Serves the dashboard on 127.0.0.1 until a signal arrives. Without a `port`, it prefers 8765.
    package func serveDashboard(port: Int?) async throws {
        let (connection, defaultPort) = (try await connect(), 8765)
        // Fails early if the cluster is unreachable or the user may not read the dashboard.
        _ = try await connection.read("/dashboard/masters")
        // A random access key in hexadecimal. Browsers must present it, so that other local users cannot use the proxy.
        let key = SymmetricKey(size: .bits128).withUnsafeBytes { bytes in
            bytes.map { ($0 < 16 ? "0" : "") + String($0, radix: 16) }.joined()
        }
        let losses = LossReadings { try await Self.picture(connection.client).losses(among: Quorum([])) }
        let service = DashboardProxy(
            gate: DashboardGate(key: key), cluster: connection, name: try contextName(), losses: losses)
        let (server, boundPort) = try await Self.listen(port.map { [$0] } ?? [defaultPort, 0], service)
        printLine("http://127.0.0.1:\(boundPort)/?key=\(key)")
        await Signals.wait()
        await server.stop(grace: .milliseconds(100))
    }

    private func contextName() throws -> String {
        guard case .kubeconfig(let files) = source else { return source.title }
        return try UserContext(kubeconfigs: files, context: request.context).name
    }

    /// Listens on the first port that is free.
    private static func listen(_ ports: [Int], _ service: DashboardProxy) async throws -> (HTTPServer, Int) {
        var lastError = ""
        for port in ports {
            let server = HTTPServer(
                configuration: HTTPServerConfiguration(host: "127.0.0.1", port: port), service: service,
                group: MultiThreadedEventLoopGroup.singleton, logger: Logger(label: "dashboard"))
            do { return (server, try await server.start()) } catch { lastError = "\(error)" }
        }
        throw CommandFailure(lastError)
    }
}

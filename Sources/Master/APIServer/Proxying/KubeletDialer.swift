// Calls kubelets with the master's client certificate: relays logs, and joins upgraded connections. `splice` passes
// WebSocket and SPDY frames on as bytes; the `translate` functions convert protocols that kubelets do not support.
import PodStreams
import API
import Logging
import NIOCore
import NIOHTTP1
import NetHTTP
import Objects
import Synchronization

struct KubeletDialer: Sendable {
    let http: HTTPClient
    let commands: RunningCommands = RunningCommands()
    private let access: KubeletAccess

    init(_ access: KubeletAccess, group: any EventLoopGroup, logger: Logger) {
        var settings = HTTPClientConfiguration(tls: access.tls)
        settings.userAgent = "tern-apiserver"
        http = HTTPClient(configuration: settings, group: group, logger: logger)
        self.access = access
    }

    func endpoint(of node: JSON) -> HTTPEndpoint? { access.endpoint(of: node) }

    /// Relays the answer to a GET as it arrives, at the speed of the slower side.
    func relay(_ exchange: Exchange, _ endpoint: HTTPEndpoint, _ target: String) async throws(StatusError) {
        let request = HTTPClientRequest(
            method: "GET", endpoint: endpoint, target: target, headers: [("accept", "*/*")], timeout: .seconds(30))
        let stream: HTTPClientStream
        do { stream = try await http.stream(request) } catch { throw Self.unreachable(error) }
        let isWebSocket = exchange.response.isWebSocketHandshake
        if !isWebSocket { exchange.response.onClose { stream.body.cancel() } }
        guard stream.status == 200 else { throw await Self.statusError(stream) }
        // A client that asked for a WebSocket gets the body as messages; any other gets a streamed response.
        if isWebSocket { return try relay(stream, overSocketOf: exchange) }
        // Here and below: the metrics count the stream as in progress until `recordEnd` is called.
        let recordEnd = exchange.observer.streamStarted(exchange)
        defer { recordEnd() }
        exchange.response.sendHead(
            status: 200, headers: exchange.headers(stream.header("content-type") ?? "text/plain"))
        do {
            while let chunk = try await stream.body.next() {
                exchange.response.write(chunk)
                if !exchange.response.isWritable { await exchange.response.whenWritable() }
            }
            exchange.response.end()
        } catch {
            exchange.response.reset()
        }
    }

    /// Upgrades the client's connection to a WebSocket, and sends each chunk of the kubelet's response body as one
    /// message. An empty message comes first and confirms the connection.
    private func relay(_ stream: HTTPClientStream, overSocketOf exchange: Exchange) throws(StatusError) {
        // The empty name stands for a client that offers no subprotocol; it gets binary messages.
        let supportedProtocols = ["binary.k8s.io", "base64.binary.k8s.io", ""]
        guard let subprotocol = WebSocketProtocols(exchange.request).choose(supportedProtocols) else {
            stream.body.cancel()
            throw Status.badRequest("unable to upgrade: only binary.k8s.io and base64.binary.k8s.io are supported")
        }
        let recordEnd = exchange.observer.streamStarted(exchange)
        // Only one of the two closures runs: the first if the client is gone before the upgrade, `then` after a
        // successful upgrade.
        exchange.response.acceptWebSocket(subprotocol) {
            stream.body.cancel()
            recordEnd()
        } then: { socket in
            socket.onClose { _ in stream.body.cancel() }
            // The client's messages are ignored, but this call starts reading, which is needed to see its close frame.
            socket.onMessage { _, _ in }
            Task {
                await Self.sendAsMessages(stream.body, to: socket, isText: subprotocol.hasPrefix("base64."))
                recordEnd()
            }
        }
    }

    private static func sendAsMessages(_ body: HTTPBodyStream, to socket: WebSocketConnection, isText: Bool) async {
        func send(_ bytes: ByteBuffer) {
            if isText { socket.send(text: Base64.encode(bytes.readableBytesView)) } else { socket.send(binary: bytes) }
        }
        send(ByteBuffer())
        do {
            while let chunk = try await body.next() {
                send(chunk)
                if !socket.isWritable {
                    await withCheckedContinuation { continuation in socket.onWritable { continuation.resume() } }
                }
            }
            socket.close()
        } catch {
            socket.close(code: ChannelBridge.internalError)
        }
    }

    /// Passes an upgrade to the kubelet and joins the two connections.
    func splice(_ exchange: Exchange, _ endpoint: HTTPEndpoint, _ target: String) async throws(StatusError) {
        let requestHeaderNames = [
            "connection", "upgrade", "sec-websocket-key", "sec-websocket-version", "x-stream-protocol-version"
        ]
        var headers = exchange.request.headers.filter { requestHeaderNames.contains($0.name.lowercased()) }.map {
            ($0.name, $0.value)
        }
        let protocols = WebSocketProtocols(exchange.request).offered
        if !protocols.isEmpty { headers.append(("sec-websocket-protocol", protocols.joined(separator: ", "))) }
        let (kubelet, response) = try await upgrade(exchange.request.method, endpoint, target, headers)
        let responseHeaderNames = [
            "upgrade", "connection", "sec-websocket-accept", "sec-websocket-protocol", "x-stream-protocol-version"
        ]
        let responseHeaders = response.headers.filter { responseHeaderNames.contains($0.name.lowercased()) }.map {
            ($0.name, $0.value)
        }
        let recordEnd = exchange.observer.streamStarted(exchange)
        kubelet.onClose { recordEnd() }
        // Only SPDY has this header. Its older versions send text on the error stream, as v1 does.
        let version = response.headers.first(name: "x-stream-protocol-version") ?? ""
        let failure =
            version.hasSuffix(RemoteCommandProtocol.v1.rawValue)
            ? RemoteCommandBridge.cutOutcome(in: RemoteCommandProtocol(rawValue: version) ?? .v1) : nil
        if failure != nil { commands.add(kubelet) }
        exchange.response.join(kubelet, status: 101, headers: responseHeaders, commandFailure: failure)
    }

    /// Runs a command for a client whose channel protocol kubelets do not support.
    /// `subprotocol` is used with the client, and `kubeletProtocol` with the kubelet.
    func translateCommand(
        _ exchange: Exchange, _ endpoint: HTTPEndpoint, _ target: String, _ subprotocol: String,
        to kubeletProtocol: String
    ) async throws(StatusError) {
        var request = HTTPClientRequest(method: "GET", endpoint: endpoint, target: target, timeout: .seconds(30))
        request.http1Only = true
        let kubelet: WebSocketConnection
        do { kubelet = try await http.webSocket(request, protocols: [kubeletProtocol]) } catch {
            throw Self.unreachable(error)
        }
        let recordEnd = exchange.observer.streamStarted(exchange)
        kubelet.onClose { _ in recordEnd() }
        exchange.response.acceptWebSocket(subprotocol) {
            kubelet.close()
        } then: { client in
            ChannelBridge.join(ChannelSocket(socket: client, isText: subprotocol.contains("base64.")), kubelet)
        }
    }

    /// Forwards ports for a client that uses a WebSocket channel protocol, in which each message begins with the number
    /// of its channel. Kubelets forward ports only over SPDY, so `ChannelBridge` translates between the two.
    func translateForward(
        _ exchange: Exchange, _ endpoint: HTTPEndpoint, _ target: String, _ subprotocol: String, _ ports: [UInt16]
    ) async throws(StatusError) {
        let session: SPDYSession = try await openSession(endpoint, target, version: "portforward.k8s.io")
        let recordEnd = exchange.observer.streamStarted(exchange)
        session.onClose { recordEnd() }
        exchange.response.acceptWebSocket(subprotocol) {
            session.close()
        } then: { client in
            ChannelBridge.forward(
                ChannelSocket(socket: client, isText: subprotocol.contains("base64.")), ports, session)
        }
    }

    /// Runs a command of the protocol v5 on a stock kubelet, whose runtime may have only SPDY for it.
    func bridgeCommand(_ exchange: Exchange, _ endpoint: HTTPEndpoint, _ target: String) async throws(StatusError) {
        func wants(_ name: String) -> Bool { exchange.query(name).map { Parameter.bool($0) } ?? false }
        let session: SPDYSession = try await openSession(endpoint, target, version: RemoteCommandProtocol.v4.rawValue)
        guard
            let bridge = RemoteCommandBridge(
                session, (wants("stdin"), wants("stdout"), wants("stderr"), wants("tty")), .v5)
        else {
            throw Status.internalError("the kubelet closed the session")
        }
        session.onClose(exchange.observer.streamStarted(exchange))
        exchange.response.acceptWebSocket(RemoteCommandProtocol.v5.rawValue) {
            session.close()
        } then: {
            bridge.join(ChannelSocket(socket: $0, isText: false))
        }
    }

    /// Unwraps kubectl's port-forwarding for a stock kubelet.
    func tunnelForward(_ exchange: Exchange, _ endpoint: HTTPEndpoint, _ target: String) async throws(StatusError) {
        let kubelet: RawConnection = try await upgradeToSPDY(endpoint, target, version: "portforward.k8s.io")
        kubelet.onClose(exchange.observer.streamStarted(exchange))
        exchange.response.acceptWebSocket(SPDYTunnel.subprotocol) {
            kubelet.close()
        } then: {
            SPDYTunnel.join($0, kubelet)
        }
    }

    private func upgradeToSPDY(
        _ endpoint: HTTPEndpoint, _ target: String, version: String
    ) async throws(StatusError) -> RawConnection {
        let headers: [(String, String)] = [
            ("connection", "Upgrade"), ("upgrade", "SPDY/3.1"), ("x-stream-protocol-version", version)
        ]
        return try await upgrade("POST", endpoint, target, headers).kubelet
    }

    private func upgrade(
        _ method: String, _ endpoint: HTTPEndpoint, _ target: String, _ headers: [(String, String)]
    ) async throws(StatusError) -> (kubelet: RawConnection, response: HTTPUpgradeResponse) {
        var request: HTTPClientRequest = HTTPClientRequest(
            method: method, endpoint: endpoint, target: target, headers: headers, timeout: .seconds(30))
        request.http1Only = true
        let response: HTTPUpgradeResponse
        do { response = try await http.upgrade(request) } catch { throw Self.unreachable(error) }
        guard let raw = response.connection else {
            throw Status.failure(
                Status.reason(of: response.status), String(buffer: response.body), code: response.status)
        }
        return (raw, response)
    }

    private func openSession(
        _ endpoint: HTTPEndpoint, _ target: String, version: String
    ) async throws(StatusError) -> SPDYSession {
        let raw: RawConnection = try await upgradeToSPDY(endpoint, target, version: version)
        guard let session = await SPDYSession.start(on: raw) else {
            raw.abort()
            throw Status.internalError("the kubelet closed the session")
        }
        return session
    }

    private static func unreachable(_ error: HTTPClientError) -> StatusError {
        let advice: String =
            "\(error)".contains("CERTIFICATE_VERIFY_FAILED")
            ? "; a stock kubelet needs 'serverTLSBootstrap: true' in its configuration" : ""
        return Status.failure("InternalError", "error dialing backend: \(error)\(advice)", code: 500)
    }

    /// Turns a kubelet's error response into a Status. It stops reading the body after 64 KiB.
    private static func statusError(_ stream: HTTPClientStream) async -> StatusError {
        var body = ByteBuffer()
        do {
            while body.readableBytes < 64 << 10, var chunk = try await stream.body.next() { body.writeBuffer(&chunk) }
        } catch {
            return unreachable(.closed("\(error)"))
        }
        if let status = Wire.parse(body), status.kind == "Status" { return StatusError(status: status) }
        return Status.failure(Status.reason(of: stream.status), String(buffer: body), code: stream.status)
    }
}

/// A flag that records whether the WebSocket upgrade has taken over the connection.
private final class UpgradeFlag: Sendable {
    private let flag = Atomic<Bool>(false)
    func markSet() { flag.store(true, ordering: .relaxed) }
    var isSet: Bool { flag.load(ordering: .relaxed) }
}

extension HTTPResponseWriter {
    /// Takes the connection over as a WebSocket; `otherwise` is called instead when the client is gone.
    func acceptWebSocket(
        _ subprotocol: String, otherwise: @escaping @Sendable () -> Void,
        then handler: @escaping @Sendable (WebSocketConnection) -> Void
    ) {
        let upgraded = UpgradeFlag()
        upgradeToWebSocket(protocol: subprotocol.isEmpty ? nil : subprotocol) { socket in
            upgraded.markSet()
            handler(socket)
        }
        onClose { if !upgraded.isSet { otherwise() } }
    }

    /// Returns when the client can take more bytes.
    func whenWritable() async {
        await withCheckedContinuation { continuation in onWritable { continuation.resume() } }
    }
}

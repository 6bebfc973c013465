// Calls kubelets with the master's client certificate: relays logs, and joins upgraded connections. It does not read
// the content of a stream: WebSocket and SPDY frames, handshake keys included, pass as bytes.
import API
import Logging
import NIOCore
import NIOHTTP1
import NetHTTP
import Objects
import Synchronization

struct KubeletDialer: Sendable {
    let http: HTTPClient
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
        let isSocket = exchange.response.isWebSocketHandshake
        if !isSocket { exchange.response.onClose { stream.body.cancel() } }
        guard stream.status == 200 else { throw await Self.refusal(stream) }
        if isSocket { return try relay(stream, overSocketOf: exchange) }
        let ended = exchange.observer.streams(exchange)
        defer { ended() }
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

    /// Sends the pieces as messages of a WebSocket. The first message is empty and confirms the connection.
    private func relay(_ stream: HTTPClientStream, overSocketOf exchange: Exchange) throws(StatusError) {
        let names = ["binary.k8s.io", "base64.binary.k8s.io", ""]
        guard let name = WebSocketProtocols(exchange.request).choose(names) else {
            stream.body.cancel()
            throw Status.badRequest("unable to upgrade: only binary.k8s.io and base64.binary.k8s.io are supported")
        }
        let ended = exchange.observer.streams(exchange)
        exchange.response.takeSocket(name) {
            stream.body.cancel()
            ended()
        } then: { socket in
            socket.onClose { _ in stream.body.cancel() }
            socket.onMessage { _, _ in }
            Task {
                await Self.pump(stream.body, to: socket, isText: name.hasPrefix("base64."))
                ended()
            }
        }
    }

    private static func pump(_ body: HTTPBodyStream, to socket: WebSocketConnection, isText: Bool) async {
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
            socket.close(code: 1011)
        }
    }

    /// Passes an upgrade to the kubelet and joins the two connections.
    func splice(_ exchange: Exchange, _ endpoint: HTTPEndpoint, _ target: String) async throws(StatusError) {
        let passed = [
            "connection", "upgrade", "sec-websocket-key", "sec-websocket-version", "x-stream-protocol-version"
        ]
        var headers = exchange.request.headers.filter { passed.contains($0.name.lowercased()) }.map {
            ($0.name, $0.value)
        }
        let protocols = WebSocketProtocols(exchange.request).offered
        if !protocols.isEmpty { headers.append(("sec-websocket-protocol", protocols.joined(separator: ", "))) }
        var request = HTTPClientRequest(
            method: exchange.request.method, endpoint: endpoint, target: target, headers: headers, timeout: .seconds(30)
        )
        request.http1Only = true
        let answer: HTTPUpgradeResponse
        do { answer = try await http.upgrade(request) } catch { throw Self.unreachable(error) }
        guard let kubelet = answer.connection else {
            throw Status.failure(Status.reason(of: answer.status), String(buffer: answer.body), code: answer.status)
        }
        let kept = [
            "upgrade", "connection", "sec-websocket-accept", "sec-websocket-protocol", "x-stream-protocol-version"
        ]
        let back = answer.headers.filter { kept.contains($0.name.lowercased()) }.map { ($0.name, $0.value) }
        let ended = exchange.observer.streams(exchange)
        kubelet.onClose { ended() }
        exchange.response.join(kubelet, status: 101, headers: back)
    }

    /// Runs a command for a client whose channel protocol kubelets do not support.
    func translateCommand(
        _ exchange: Exchange, _ endpoint: HTTPEndpoint, _ target: String, _ name: String, to known: String
    ) async throws(StatusError) {
        var request = HTTPClientRequest(method: "GET", endpoint: endpoint, target: target, timeout: .seconds(30))
        request.http1Only = true
        let kubelet: WebSocketConnection
        do { kubelet = try await http.webSocket(request, protocols: [known]) } catch { throw Self.unreachable(error) }
        let ended = exchange.observer.streams(exchange)
        kubelet.onClose { _ in ended() }
        exchange.response.takeSocket(name) {
            kubelet.close()
        } then: { client in
            ChannelBridge.join(client, ChannelCodec(name), kubelet)
        }
    }

    /// Forwards ports for a client that uses channels instead of SPDY.
    func translateForward(
        _ exchange: Exchange, _ endpoint: HTTPEndpoint, _ target: String, _ name: String, _ ports: [UInt16]
    ) async throws(StatusError) {
        let headers = [
            ("connection", "Upgrade"), ("upgrade", "SPDY/3.1"), ("x-stream-protocol-version", "portforward.k8s.io")
        ]
        var request = HTTPClientRequest(
            method: "POST", endpoint: endpoint, target: target, headers: headers, timeout: .seconds(30))
        request.http1Only = true
        let answer: HTTPUpgradeResponse
        do { answer = try await http.upgrade(request) } catch { throw Self.unreachable(error) }
        guard let raw = answer.connection else {
            throw Status.failure(Status.reason(of: answer.status), String(buffer: answer.body), code: answer.status)
        }
        guard let session = await SPDYSession.start(on: raw) else {
            raw.abort()
            throw Status.internalError("the kubelet closed the session")
        }
        let ended = exchange.observer.streams(exchange)
        session.onClose { ended() }
        exchange.response.takeSocket(name) {
            session.close()
        } then: { client in
            ChannelBridge.forward(client, ChannelCodec(name), ports, session)
        }
    }

    private static func unreachable(_ error: HTTPClientError) -> StatusError {
        Status.failure("InternalError", "error dialing backend: \(error)", code: 500)
    }

    private static func refusal(_ stream: HTTPClientStream) async -> StatusError {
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
private final class Taken: Sendable {
    private let flag = Atomic<Bool>(false)
    func note() { flag.store(true, ordering: .relaxed) }
    var isNoted: Bool { flag.load(ordering: .relaxed) }
}

extension HTTPResponseWriter {
    /// Takes the connection over as a WebSocket; `otherwise` is called instead when the client is gone.
    func takeSocket(
        _ name: String, otherwise: @escaping @Sendable () -> Void,
        then handler: @escaping @Sendable (WebSocketConnection) -> Void
    ) {
        let taken = Taken()
        upgradeToWebSocket(protocol: name.isEmpty ? nil : name) { socket in
            taken.note()
            handler(socket)
        }
        onClose { if !taken.isNoted { otherwise() } }
    }

    func whenWritable() async {
        await withCheckedContinuation { continuation in onWritable { continuation.resume() } }
    }
}

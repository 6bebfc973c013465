// Client connections that leave HTTP: WebSocket, `Upgrade`, CONNECT, and raw TCP or TLS. Each is a new, unpooled
// connection that the caller owns. It is returned only after the server's response has been read.
import NIOCore
import NIOHTTP1
import NetPKI
import Synchronization

extension HTTPClient {
    /// Opens a WebSocket on its own connection. Throws `.refused` if the server declines.
    package func webSocket(
        _ request: HTTPClientRequest, protocols: [String] = []
    ) async throws(HTTPClientError) -> WebSocketConnection {
        let key = WebSocketHandshake.makeKey()
        var handshakeRequest = request
        handshakeRequest.method = "GET"
        handshakeRequest.headers += [
            ("connection", "Upgrade"), ("upgrade", "websocket"), ("sec-websocket-version", "13"),
            ("sec-websocket-key", key)
        ]
        if !protocols.isEmpty {
            handshakeRequest.headers.append(("sec-websocket-protocol", protocols.joined(separator: ", ")))
        }
        let response = try await upgrade(handshakeRequest)
        guard let raw = response.connection else {
            throw .refused(status: response.status, body: String(buffer: response.body))
        }
        guard response.headers.first(name: "sec-websocket-accept") == WebSocketHandshake.accept(key) else {
            raw.abort()
            throw .malformed("wrong Sec-WebSocket-Accept")
        }
        return WebSocketConnection(
            raw, role: .client, selectedProtocol: response.headers.first(name: "sec-websocket-protocol"))
    }

    /// Sends an upgrade request (the caller sets `Upgrade` and `Connection`) or a CONNECT (whose target is
    /// `host:port`). If the server declines, its status, headers and body are returned, so that the caller can relay
    /// them.
    package func upgrade(_ request: HTTPClientRequest) async throws(HTTPClientError) -> HTTPUpgradeResponse {
        try await onSomeRoute(request, isPooled: false, upgradeOnOneRoute)
    }

    private func upgradeOnOneRoute(_ request: HTTPClientRequest) async throws(HTTPClientError) -> HTTPUpgradeResponse {
        let headers = try finalHeaders(request)
        let bytesMax = request.responseBytesMax ?? (1 << 20)
        let pendingResult = OneShotResult<HTTPUpgradeResponse>()
        let headerBytesMax = configuration.headerBytesMax
        return try await dialUnpooled(request.endpoint, request.tls, request.timeout, pendingResult) { channel in
            try HTTP1ClientHandler.addCodec(to: channel.pipeline.syncOperations, headerBytesMax: headerBytesMax)
            let handler = UpgradeHandler(request, headers: headers, bytesMax: bytesMax, pendingResult: pendingResult)
            try channel.pipeline.syncOperations.addHandler(handler)
        }
    }

    /// Dials without HTTP (TLS when the endpoint says so).
    package func connectRaw(
        _ endpoint: HTTPEndpoint, tls: ClientTLS? = nil, timeout: TimeAmount? = nil
    ) async throws(HTTPClientError) -> RawConnection {
        let pendingResult = OneShotResult<RawConnection>()
        return try await dialUnpooled(endpoint, tls, timeout, pendingResult) { channel in
            let raw = try RawHandler.install(on: channel)
            pendingResult.resolveOnceDialed(raw)
        }
    }

    /// Dials a new connection outside the pool, and waits for `pendingResult` within the timeout.
    /// `configure` sets up the pipeline, and must arrange for `pendingResult` to be resolved.
    private func dialUnpooled<T: Sendable>(
        _ endpoint: HTTPEndpoint, _ tls: ClientTLS?, _ timeout: TimeAmount?, _ pendingResult: OneShotResult<T>,
        _ configure: @escaping @Sendable (any Channel) throws -> Void
    ) async throws(HTTPClientError) -> T {
        let effectiveTLS = endpoint.isSecure ? (tls ?? configuration.tls) : nil
        if endpoint.isSecure && effectiveTLS == nil { throw .invalidRequest("no TLS settings for https") }
        let timeoutTask = group.next().scheduleTask(in: timeout ?? configuration.responseTimeout) {
            pendingResult.resolve(.failure(.timeout("no answer in time")))
        }
        dialer.dial(DialKey(endpoint: endpoint, tls: effectiveTLS, http1Only: true)) { channel, _ in
            try configure(channel)
        } completion: { result in
            switch result {
            case .failure(let error): pendingResult.resolve(.failure(error))
            case .success(let channel): pendingResult.dialed(channel)
            }
        }
        let outcome = await withTaskCancellationHandler {
            await withCheckedContinuation { pendingResult.wait($0) }
        } onCancel: {
            pendingResult.resolve(.failure(.closed("cancelled by the caller")))
        }
        timeoutTask.cancel()
        return try outcome.get()
    }
}

/// A one-time result that one task awaits. A failure also closes the dialled channel.
final class OneShotResult<T: Sendable>: Sendable {
    typealias Outcome = Result<T, HTTPClientError>

    private struct State {
        var outcome: Outcome?
        var continuation: CheckedContinuation<Outcome, Never>?
        var channel: (any Channel)?
        var valueOnceDialed: T?
    }

    private let state = Mutex(State())

    func wait(_ continuation: CheckedContinuation<Outcome, Never>) {
        let existingOutcome = state.withLock { state -> Outcome? in
            if state.outcome == nil { state.continuation = continuation }
            return state.outcome
        }
        if let existingOutcome { continuation.resume(returning: existingOutcome) }
    }

    /// The value to return as soon as the connection is open.
    func resolveOnceDialed(_ value: T) { state.withLock { $0.valueOnceDialed = value } }

    /// Records the open channel, and closes it if the wait has already failed.
    func dialed(_ channel: any Channel) {
        let (hasFailed, value) = state.withLock { state -> (Bool, T?) in
            state.channel = channel
            if case .failure = state.outcome { return (true, nil) }
            return (false, state.valueOnceDialed)
        }
        if hasFailed { channel.close(promise: nil) }
        if let value { resolve(.success(value)) }
    }

    /// Sets the result and resumes the waiting task. Only the first call counts.
    func resolve(_ outcome: Outcome) {
        let (continuation, channel) = state.withLock {
            state -> (CheckedContinuation<Outcome, Never>?, (any Channel)?) in
            guard state.outcome == nil else { return (nil, nil) }
            state.outcome = outcome
            defer { state.continuation = nil }
            if case .failure = outcome { return (state.continuation, state.channel) }
            return (state.continuation, nil)
        }
        channel?.close(promise: nil)
        continuation?.resume(returning: outcome)
    }
}

/// Sends the upgrade request, and either passes the connection on or collects the error response.
final class UpgradeHandler: ChannelInboundHandler, RemovableChannelHandler {
    typealias InboundIn = HTTPClientResponsePart
    typealias OutboundOut = HTTPClientRequestPart

    private let request: HTTPClientRequest
    private let headers: [(String, String)]
    /// The limit on the body of a response that declines the upgrade. Pieces that would exceed it are dropped.
    private let bytesMax: Int
    private let pendingResult: OneShotResult<HTTPUpgradeResponse>
    private var head: HTTPResponseHead?
    private var body = ByteBuffer()
    private var isUpgraded = false
    private var isSent = false

    init(
        _ request: HTTPClientRequest, headers: [(String, String)], bytesMax: Int,
        pendingResult: OneShotResult<HTTPUpgradeResponse>
    ) {
        self.request = request
        self.headers = headers
        self.bytesMax = bytesMax
        self.pendingResult = pendingResult
    }

    func handlerAdded(context: ChannelHandlerContext) { if context.channel.isActive { send(context) } }

    func channelActive(context: ChannelHandlerContext) {
        send(context)
        context.fireChannelActive()
    }

    private func send(_ context: ChannelHandlerContext) {
        guard !isSent else { return }
        isSent = true
        var head = HTTPRequestHead(version: .http1_1, method: .init(rawValue: request.method), uri: request.target)
        head.headers = HTTPHeaders(headers)
        context.write(wrapOutboundOut(.head(head)), promise: nil)
        if request.body.readableBytes > 0 {
            context.write(wrapOutboundOut(.body(.byteBuffer(request.body))), promise: nil)
        }
        context.writeAndFlush(wrapOutboundOut(.end(nil)), promise: nil)
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        guard !isUpgraded else { return context.fireChannelRead(data) }
        switch unwrapInboundIn(data) {
        case .head(let head): self.head = head
        case .body(let bytes):
            if body.readableBytes + bytes.readableBytes <= bytesMax { body.writeImmutableBuffer(bytes) }
        case .end:
            guard let head else { return }
            if isUpgradeAccepted(Int(head.status.code)) { return switchToRawBytes(context, head) }
            pendingResult.resolve(
                .success(
                    HTTPUpgradeResponse(
                        status: Int(head.status.code), headers: head.headers, connection: nil, body: body)))
            context.close(promise: nil)
        }
    }

    private func isUpgradeAccepted(_ status: Int) -> Bool {
        status == 101 || (request.method == "CONNECT" && (200..<300).contains(status))
    }

    /// Switches the channel to raw bytes. Called after the response's end part, so that only raw bytes follow.
    private func switchToRawBytes(_ context: ChannelHandlerContext, _ head: HTTPResponseHead) {
        isUpgraded = true
        do {
            let pipeline = context.pipeline.syncOperations
            let raw = try RawHandler.install(on: context.channel)
            pipeline.removeHandler(
                try pipeline.handler(type: ByteToMessageHandler<HTTPResponseDecoder>.self), promise: nil)
            pipeline.removeHandler(try pipeline.handler(type: HTTPRequestEncoder.self), promise: nil)
            context.eventLoop.assumeIsolated().execute { pipeline.removeHandler(self, promise: nil) }
            pendingResult.resolve(
                .success(
                    HTTPUpgradeResponse(
                        status: Int(head.status.code), headers: head.headers, connection: raw, body: ByteBuffer())))
        } catch {
            pendingResult.resolve(.failure(.malformed("\(error)")))
        }
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        pendingResult.resolve(.failure(.closed("\(error)")))
        context.close(promise: nil)
    }

    func channelInactive(context: ChannelHandlerContext) {
        pendingResult.resolve(.failure(.closed("before the answer")))
        context.fireChannelInactive()
    }
}

// The handler of one HTTP/1.1 server connection. It serves requests one at a time and in order, and is confined to the
// event loop. It stops reading while a pipelined request waits, and closes a connection if it cannot tell where a
// request ends.
import NIOCore
import NIOHTTP1
import NetConnections

final class HTTP1ServerHandler: ChannelDuplexHandler, RemovableChannelHandler {
    typealias InboundIn = HTTPServerRequestPart
    typealias InboundOut = ByteBuffer
    typealias OutboundIn = ByteBuffer
    typealias OutboundOut = ByteBuffer

    /// A request whose body is still arriving.
    struct IncomingRequest {
        var head: HTTPRequestHead
        /// The request's body; nil if it has none.
        var body: IncomingBody?
        /// The request that was built from `head` for admission; nil if there is no body.
        var request: HTTPRequest?
        /// Whether an error response is already queued for this request, so that its rest is ignored.
        var isRefused = false
        /// The service has the request already and reads its body while it arrives.
        var isServedEarly = false
    }

    /// A pipelined request, or an error response, that waits until the earlier responses have been sent.
    enum QueueEntry {
        case request(HTTPRequest, IncomingBody?, keepAlive: Bool, isHTTP10: Bool)
        case refusal(HTTPServerResponse)
    }

    /// The request that is being answered.
    struct ActiveResponse {
        let writer: HTTPResponseWriter
        let keepAlive: Bool
        let isHTTP10: Bool
        let isHeadRequest: Bool
        /// Nil until the head of a streamed response has been written.
        var framing: Framing?
        /// Whether the response announced that the connection closes after it.
        var closesConnection = false
    }

    /// How the client finds the end of a response body.
    enum Framing { case length, chunked, untilClose }

    /// The state of the connection, which selects the running timeout.
    enum Phase {
        case idle
        /// A request's head is arriving.
        case head
        /// A request's body is arriving.
        case body
        /// The service has a request.
        case serving
        /// The last response was written. Input is discarded while the client reads it.
        case lingering
        /// The connection has switched to another protocol.
        case upgraded
        case closed
    }

    /// How long a rejected client has to read the error response.
    static let lingerTime = TimeAmount.seconds(2)
    /// How long a stopping server still accepts a request on a kept-alive connection, so that one in transit is not
    /// lost.
    static let idleTimeoutWhileStopping = TimeAmount.milliseconds(500)

    let connection: ServerConnectionState
    var phase = Phase.idle
    var incoming: IncomingRequest?
    var queue: [QueueEntry] = []
    var active: ActiveResponse?
    var context: ChannelHandlerContext?
    private var timer: PhaseTimer?
    /// The timer that runs while the client is slow to read its response.
    private var stallTimer: PhaseTimer?
    /// The number of completed socket writes. `completedWritesAtLastCheck` is that number when the stall timer was last
    /// started.
    var completedWrites = 0
    private var completedWritesAtLastCheck = 0
    /// Whether the latest response is paced. This outlasts `active`, because the client may still be reading it.
    var isPaced = false
    /// When the latest request arrived; nil once its response has turned out to be a stream without a known end.
    var latestRequestAt: NIODeadline?
    /// Whether bytes have arrived since the end of the last request.
    private var hasPartialRequest = false
    /// Whether NIO asked to read the socket while `mayRead` was false.
    private var isReadDeferred = false
    /// Whether a batch of reads is in progress. Flushes then wait for `channelReadComplete`.
    private var isReading = false
    private var needsFlush = false

    init(connection: ServerConnectionState) { self.connection = connection }

    /// Whether the connection must close after the next response.
    var isStopping: Bool { connection.isDraining || connection.shared.stopping.isSet }

    var configuration: HTTPServerConfiguration { connection.shared.configuration }

    func handlerAdded(context: ChannelHandlerContext) {
        self.context = context
        timer = PhaseTimer(eventLoop: context.eventLoop) { [weak self] in self?.phaseTimedOut() }
        // A client that connects while the server stops gets only a short time for its first request.
        timer?.start(isStopping ? Self.lingerTime : configuration.headerTimeout)
    }

    func handlerRemoved(context: ChannelHandlerContext) {
        timer?.stop()
        stallTimer?.stop()
        self.context = nil
    }

    func channelInactive(context: ChannelHandlerContext) {
        handleClosed()
        context.fireChannelInactive()
    }

    func handleClosed() {
        guard phase != .closed && phase != .upgraded else { return }
        phase = .closed
        timer?.stop()
        stallTimer?.stop()
        queue = []
        dropIncoming(.closed("the client went away"))
        let writer = active?.writer
        active = nil
        writer?.finish()
    }

    /// Called by `HTTP1ReadObserver` before the decoder gets the bytes: an idle connection begins a request head.
    func bytesArrived() {
        hasPartialRequest = true
        if phase == .idle { enter(.head) }
    }

    private func enter(_ next: Phase) {
        phase = next
        switch next {
        case .idle: timer?.start(isStopping ? Self.idleTimeoutWhileStopping : configuration.idleTimeout)
        case .head: timer?.start(configuration.headerTimeout)
        case .body: timer?.start(configuration.bodyTimeout)
        case .lingering: timer?.start(Self.lingerTime)
        case .serving: timer?.pause()
        case .upgraded, .closed: timer?.stop()
        }
    }

    private func phaseTimedOut() {
        guard let context else { return }
        switch phase {
        case .body where active == nil:
            incoming?.body?.reportRefusal(.bodyTimedOut)
            refuse(configuration.errorResponse(for: .bodyTimedOut))
        case .serving, .upgraded: break
        case .idle where context.channel.undeliveredBytes > 0: closeAfterResponse(context)
        case .lingering:
            let channel = context.channel
            channel.whenDelivered(patience: isPaced ? nil : configuration.writeTimeout) { channel.close(promise: nil) }
        default: context.close(promise: nil)
        }
    }

    func read(context: ChannelHandlerContext) {
        if mayRead { context.read() } else { isReadDeferred = true }
    }

    /// False while a request waits in the queue, or while the buffer of a streamed body is full.
    private var mayRead: Bool { phase == .upgraded || (queue.isEmpty && (incoming?.body?.hasRoom ?? true)) }

    /// Drops the request that is arriving. A service that is reading its body gets `error`.
    private func dropIncoming(_ error: HTTPClientError) {
        let body = incoming?.body
        incoming = nil
        body?.finish(.failure(error))
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        guard phase != .upgraded else { return context.fireChannelRead(data) }
        guard phase != .lingering && phase != .closed else { return }
        isReading = true
        switch unwrapInboundIn(data) {
        case .head(let head): receiveHead(head)
        case .body(let bytes): receiveBody(bytes)
        case .end: receiveEnd()
        }
    }

    func channelReadComplete(context: ChannelHandlerContext) {
        isReading = false
        if needsFlush {
            needsFlush = false
            context.flush()
        }
        context.fireChannelReadComplete()
    }

    func channelWritabilityChanged(context: ChannelHandlerContext) {
        if context.channel.isWritable {
            stallTimer?.pause()
            serveNext()
            resumeReadingIfPossible()
        } else {
            if stallTimer == nil {
                stallTimer = PhaseTimer(eventLoop: context.eventLoop) { [weak self] in self?.checkForStall() }
            }
            completedWritesAtLastCheck = completedWrites
            stallTimer?.start(configuration.writeTimeout)
        }
        context.fireChannelWritabilityChanged()
    }

    /// Closes the connection if no write has completed during the last `writeTimeout`, unless the response is paced.
    private func checkForStall() {
        guard isPaced || completedWritesAtLastCheck != completedWrites else { return cut() }
        completedWritesAtLastCheck = completedWrites
        stallTimer?.start(configuration.writeTimeout)
    }

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        // `HTTPServer` fires this event when it stops or asks its clients to reconnect.
        if event is ServerStopping {
            connection.isDraining = true
            if phase == .idle { timer?.start(Self.idleTimeoutWhileStopping) }
        }
        if let query = event as? WorkQuery, phase == .body || phase == .serving || phase == .lingering {
            latestRequestAt.map(query.note)
        }
        context.fireUserInboundEventTriggered(event)
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        guard phase != .upgraded else { return context.fireErrorCaught(error) }
        guard let reason = (error as? HTTPParserError).flatMap({ RefusalReason($0) }) else {
            return context.close(promise: nil)
        }
        queueRefusal(reason)
    }

    func flushNow() {
        if isReading { needsFlush = true } else { context?.flush() }
    }

    func flushSoon() {
        guard !needsFlush, let context else { return }
        needsFlush = true
        guard !isReading else { return }
        context.eventLoop.assumeIsolated().execute { [weak self] in
            guard let self, self.needsFlush, !self.isReading else { return }
            self.needsFlush = false
            self.context?.flush()
        }
    }
}

// Receiving requests.
extension HTTP1ServerHandler {
    private func receiveHead(_ head: HTTPRequestHead) {
        (incoming, latestRequestAt) = (IncomingRequest(head: head), .now())
        if phase == .idle || phase == .head { enter(.body) }
        let length = head.headers.first(name: "content-length").flatMap { Int($0) } ?? 0
        guard length > 0 || head.headers.contains(name: "transfer-encoding") else { return }
        guard let context, let request = makeRequest(head) else { return refuseIncoming(.badTarget) }
        let isStreamed = connection.shared.service.streamsBody(of: request)
        guard isStreamed || length <= configuration.requestBytesMax else {
            return refuseIncoming(configuration.bodyTooLarge)
        }
        let body = IncomingBody(shared: connection.shared, host: request.remoteHost, isStreamed: isStreamed)
        incoming?.body = body
        incoming?.request = request
        let expectsContinue =
            active == nil && queue.isEmpty && head.headers.first(name: "expect")?.lowercased() == "100-continue"
        body.onDecision = { [weak self, weak body] in
            guard let self, let body else { return }
            if expectsContinue { self.respondToExpectContinue(body) }
            self.queueStreamedRequest(body)
            self.serveNext()
            self.resumeReadingIfPossible()
        }
        body.requestAdmission(request, context.eventLoop)
    }

    /// Answers a client that waits for `100 Continue`, either with that or with the error response.
    private func respondToExpectContinue(_ body: IncomingBody) {
        guard incoming?.body === body else { return }
        if let refusal = body.refusal {
            incoming?.isRefused = true
            queue.append(.refusal(refusal))
        } else {
            context?.writeAndFlush(
                wrapOutboundOut(ByteBuffer(staticString: "HTTP/1.1 100 Continue\r\n\r\n")), promise: nil)
        }
    }

    /// Lets the service begin with a request whose body it reads while it arrives.
    private func queueStreamedRequest(_ body: IncomingBody) {
        guard body.isStreamed, let current = incoming, current.body === body, !current.isRefused,
            let request = current.request
        else { return }
        if let refusal = body.refusal {
            incoming?.isRefused = true
            return queue.append(.refusal(refusal))
        }
        incoming?.isServedEarly = true
        queue.append(makeQueueEntry(request, current))
    }

    private func makeQueueEntry(_ request: HTTPRequest, _ incoming: IncomingRequest) -> QueueEntry {
        // NIO's decoder parses no further request after an upgrade request, so the connection cannot be reused.
        let isUpgradeOrConnect = request.upgradeProtocol != nil || incoming.head.method == .CONNECT
        return .request(
            request, incoming.body, keepAlive: incoming.head.isKeepAlive && !isUpgradeOrConnect,
            isHTTP10: incoming.head.version.minor == 0)
    }

    private func refuseIncoming(_ reason: RefusalReason) {
        incoming?.isRefused = true
        incoming?.body?.reportRefusal(reason)
        queueRefusal(reason)
    }

    private func receiveBody(_ bytes: ByteBuffer) {
        guard incoming?.isRefused == false, let reason = incoming?.body?.append(bytes) else { return }
        refuseIncoming(reason)
    }

    private func receiveEnd() {
        hasPartialRequest = false
        guard let incoming, !incoming.isRefused else { return }
        self.incoming = nil
        incoming.body?.finish(.success(()))
        if incoming.isServedEarly { return }
        guard let request = incoming.request ?? makeRequest(incoming.head) else { return queueRefusal(.badTarget) }
        queue.append(makeQueueEntry(request, incoming))
        serveNext()
    }

    private func makeRequest(_ head: HTTPRequestHead) -> HTTPRequest? {
        // HTTP/1.1 requires exactly one Host header; HTTP/1.0 may omit it.
        let hosts = head.headers["host"]
        guard hosts.count == 1 || (head.version.minor == 0 && hosts.isEmpty) else { return nil }
        var request = connection.makeRequest(
            method: head.method.rawValue, target: head.uri, headers: head.headers, version: 1)
        if let upgrade = head.headers.first(name: "upgrade"),
            head.headers[canonicalForm: "connection"].contains(where: { $0.lowercased() == "upgrade" })
        {
            request?.upgradeProtocol = upgrade.lowercased()
        }
        return request
    }

    /// Queues an error response behind the earlier responses. The connection closes after it.
    private func queueRefusal(_ reason: RefusalReason) {
        queue.append(.refusal(configuration.errorResponse(for: reason)))
        serveNext()
    }

    /// Starts the next queued request, once the service has admitted or refused it and the client has read the earlier
    /// responses.
    func serveNext() {
        guard active == nil, ![.closed, .lingering, .upgraded].contains(phase), let next = queue.first, let context,
            context.channel.isWritable
        else { return }
        // The service has not decided yet; `onDecision` calls this function again.
        if case .request(_, let body?, _, _) = next, body.admission == nil { return }
        queue.removeFirst()
        isPaced = false
        switch next {
        case .refusal(let response): refuse(response)
        case .request(var request, let body, let keepAlive, let isHTTP10):
            enter(.serving)
            let writer = HTTPResponseWriter(
                eventLoop: context.eventLoop, sink: self, highWatermark: configuration.writeHighWatermarkBytes,
                webSocketKey: webSocketKey(request))
            active = ActiveResponse(
                writer: writer, keepAlive: keepAlive, isHTTP10: isHTTP10, isHeadRequest: request.method == "HEAD")
            if let response = body?.refusal {
                return writer.send(response)
            }
            let loop = context.eventLoop
            let bound = NIOLoopBound(self, eventLoop: loop)
            body?.attach(to: &request) { loop.execute { bound.value.resumeReadingIfPossible() } }
            connection.shared.service.respond(to: request, writer)
        }
    }

    /// The `Sec-WebSocket-Key` of a valid WebSocket handshake; nil for any other request.
    private func webSocketKey(_ request: HTTPRequest) -> String? {
        guard request.upgradeProtocol == "websocket", request.method == "GET",
            request.header("sec-websocket-version") == "13"
        else { return nil }
        return request.header("sec-websocket-key")
    }

    /// Answers without the service, drops all further input, and closes once the client had time to read.
    private func refuse(_ response: HTTPServerResponse) {
        guard let context else { return }
        queue = []
        dropIncoming(.malformed("the rest of the body was refused"))
        enter(.lingering)
        var bytes = ByteBuffer()
        bytes.writeResponseHead(status: response.status, headers: response.headers)
        bytes.writeHeader("content-length", String(response.body.readableBytes))
        bytes.writeStaticString("connection: close\r\n\r\n")
        bytes.writeImmutableBuffer(response.body)
        let channel = context.channel
        context.writeAndFlush(wrapOutboundOut(bytes)).whenComplete { _ in channel.close(mode: .output, promise: nil) }
        resumeReadingIfPossible()
    }

    /// Ends the active response. Then either closes the connection or continues with the next request.
    func finishResponse() {
        guard let finished = active, let context else { return }
        active = nil
        finished.writer.finish()
        guard phase != .closed else { return }
        // The service has responded before the streamed request body was complete.
        if incoming?.isServedEarly == true { return closeAfterResponse(context) }
        guard finished.keepAlive && finished.framing != .untilClose && !finished.closesConnection else {
            return closeAfterResponse(context)
        }
        if queue.isEmpty {
            if incoming != nil { enter(.body) } else { enter(hasPartialRequest ? .head : .idle) }
        }
        serveNext()
        resumeReadingIfPossible()
    }

    /// Ends the connection after its last response, and gives the client time to read it. The rest of a request that is
    /// still arriving is discarded.
    private func closeAfterResponse(_ context: ChannelHandlerContext) {
        queue = []
        dropIncoming(.closed("the request is answered"))
        enter(.lingering)
        let channel = context.channel
        context.writeAndFlush(wrapOutboundOut(ByteBuffer())).whenComplete { _ in
            channel.close(mode: .output, promise: nil)
        }
        resumeReadingIfPossible()
    }

    private func resumeReadingIfPossible() {
        guard isReadDeferred, mayRead, let context else { return }
        isReadDeferred = false
        context.read()
    }
}

/// Sits before the decoder and tells the handler that bytes of a request head began to arrive.
final class HTTP1ReadObserver: ChannelInboundHandler, RemovableChannelHandler {
    typealias InboundIn = ByteBuffer
    private weak var handler: HTTP1ServerHandler?

    init(handler: HTTP1ServerHandler) { self.handler = handler }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        handler?.bytesArrived()
        context.fireChannelRead(data)
    }
}

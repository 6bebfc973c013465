// The handler of one HTTP/1.1 server connection. It serves requests one at a time and in order, and is confined to the
// event loop. It stops reading while a pipelined request waits, and closes a connection whose framing is in doubt.
import NIOCore
import NIOHTTP1

final class HTTP1ServerHandler: ChannelDuplexHandler, RemovableChannelHandler {
    typealias InboundIn = HTTPServerRequestPart
    typealias InboundOut = ByteBuffer
    typealias OutboundIn = ByteBuffer
    typealias OutboundOut = ByteBuffer

    /// A request whose body is still arriving.
    struct Incoming {
        var head: HTTPRequestHead
        /// The request's body; nil if it has none.
        var body: IncomingBody?
        var request: HTTPRequest?
        var isRefused = false
        /// The service has the request already and reads its body while it arrives.
        var isServed = false
    }

    /// A pipelined request, or an error response, that waits until the earlier responses have been sent.
    enum Ready {
        case request(HTTPRequest, IncomingBody?, keepAlive: Bool, http10: Bool)
        case refusal(HTTPAnswer)
    }

    /// The request that is being answered.
    struct Active {
        let writer: HTTPResponseWriter
        let keepAlive: Bool
        let http10: Bool
        let isHead: Bool
        var framing: Framing?
        /// Whether the response announced that the connection closes after it.
        var isLast = false
    }

    enum Framing { case length, chunked, untilClose }

    enum Phase { case idle, head, body, serving, lingering, takenOver, closed }

    /// How long a rejected client has to read the error response.
    static let lingerTime = TimeAmount.seconds(2)
    /// How long a stopping server still accepts a request on a kept-alive connection, so that one in transit is not
    /// lost.
    static let farewellTime = TimeAmount.milliseconds(500)

    let connection: ServerConnection
    var phase = Phase.idle
    var incoming: Incoming?
    var ready: [Ready] = []
    var active: Active?
    var context: ChannelHandlerContext?
    private var timer: PhaseTimer?
    /// The timer that runs while the client is slow to read its response.
    private var stallTimer: PhaseTimer?
    /// The number of completed socket writes. `writesSeen` is that number when the stall timer was last started.
    var writesDone = 0
    private var writesSeen = 0
    private var hasUnservedBytes = false
    private var hasHeldRead = false
    private var isReading = false
    private var needsFlush = false

    init(connection: ServerConnection) { self.connection = connection }

    /// Whether the connection must close after the next response.
    var isStopping: Bool { connection.isEnding || connection.shared.stopping.isSet }

    var configuration: HTTPServerConfiguration { connection.shared.configuration }

    func handlerAdded(context: ChannelHandlerContext) {
        self.context = context
        timer = PhaseTimer(eventLoop: context.eventLoop) { [weak self] in self?.expired() }
        timer?.start(isStopping ? Self.lingerTime : configuration.headerTimeout)
    }

    func handlerRemoved(context: ChannelHandlerContext) {
        timer?.stop()
        stallTimer?.stop()
        self.context = nil
    }

    func channelInactive(context: ChannelHandlerContext) {
        closed()
        context.fireChannelInactive()
    }

    func closed() {
        guard phase != .closed && phase != .takenOver else { return }
        phase = .closed
        timer?.stop()
        stallTimer?.stop()
        ready = []
        dropIncoming(.closed("the client went away"))
        let writer = active?.writer
        active = nil
        writer?.finish()
    }

    /// Called by `HTTP1Guard` before the decoder gets the bytes: an idle connection begins a request head.
    func bytesArrived() {
        hasUnservedBytes = true
        if phase == .idle { enter(.head) }
    }

    private func enter(_ next: Phase) {
        phase = next
        switch next {
        case .idle: timer?.start(isStopping ? Self.farewellTime : configuration.idleTimeout)
        case .head: timer?.start(configuration.headerTimeout)
        case .body: timer?.start(configuration.bodyTimeout)
        case .lingering: timer?.start(Self.lingerTime)
        case .serving: timer?.pause()
        case .takenOver, .closed: timer?.stop()
        }
    }

    private func expired() {
        guard let context else { return }
        switch phase {
        case .body where active == nil:
            incoming?.body?.refused(.bodyTimedOut)
            refuse(configuration.answer(to: .bodyTimedOut))
        case .serving, .takenOver: break
        default: context.close(promise: nil)
        }
    }

    func read(context: ChannelHandlerContext) {
        if mayRead { context.read() } else { hasHeldRead = true }
    }

    private var mayRead: Bool { phase == .takenOver || (ready.isEmpty && incoming?.body?.hasRoom ?? true) }

    /// Drops the request that is arriving. A service that is reading its body gets `error`.
    private func dropIncoming(_ error: HTTPClientError) {
        let body = incoming?.body
        incoming = nil
        body?.finish(.failure(error))
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        guard phase != .takenOver else { return context.fireChannelRead(data) }
        guard phase != .lingering && phase != .closed else { return }
        isReading = true
        switch unwrapInboundIn(data) {
        case .head(let head): begin(head)
        case .body(let bytes): append(bytes)
        case .end: complete()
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
            releaseRead()
        } else {
            if stallTimer == nil {
                stallTimer = PhaseTimer(eventLoop: context.eventLoop) { [weak self] in self?.stalled() }
            }
            writesSeen = writesDone
            stallTimer?.start(configuration.writeTimeout)
        }
        context.fireChannelWritabilityChanged()
    }

    private func stalled() {
        guard writesSeen != writesDone else {
            context?.close(promise: nil)
            return
        }
        writesSeen = writesDone
        stallTimer?.start(configuration.writeTimeout)
    }

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        if event is ServerStopping {
            connection.isEnding = true
            if phase == .idle { timer?.start(Self.farewellTime) }
        }
        context.fireUserInboundEventTriggered(event)
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        guard phase != .takenOver else { return context.fireErrorCaught(error) }
        guard let fault = (error as? HTTPParserError).flatMap({ RequestFault($0) }) else {
            return context.close(promise: nil)
        }
        refuseInTurn(fault)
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
    private func begin(_ head: HTTPRequestHead) {
        incoming = Incoming(head: head)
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
        let expects =
            active == nil && ready.isEmpty && head.headers.first(name: "expect")?.lowercased() == "100-continue"
        body.onDecision = { [weak self, weak body] in
            guard let self, let body else { return }
            if expects { self.answerExpectation(body) }
            self.serveEarly(body)
            self.serveNext()
            self.releaseRead()
        }
        body.consider(request, context.eventLoop)
    }

    /// Answers a client that waits for `100 Continue`, either with that or with the error response.
    private func answerExpectation(_ body: IncomingBody) {
        guard incoming?.body === body else { return }
        if let refusal = body.refusal {
            incoming?.isRefused = true
            ready.append(.refusal(refusal))
        } else {
            context?.writeAndFlush(
                wrapOutboundOut(ByteBuffer(staticString: "HTTP/1.1 100 Continue\r\n\r\n")), promise: nil)
        }
    }

    /// Lets the service begin with a request whose body it reads while it arrives.
    private func serveEarly(_ body: IncomingBody) {
        guard body.isStreamed, let waiting = incoming, waiting.body === body, !waiting.isRefused,
            let request = waiting.request
        else { return }
        if let refusal = body.refusal {
            incoming?.isRefused = true
            return ready.append(.refusal(refusal))
        }
        incoming?.isServed = true
        ready.append(queued(request, waiting))
    }

    private func queued(_ request: HTTPRequest, _ incoming: Incoming) -> Ready {
        let stopsDecoder = request.isUpgrade != nil || incoming.head.method == .CONNECT
        return .request(
            request, incoming.body, keepAlive: incoming.head.isKeepAlive && !stopsDecoder,
            http10: incoming.head.version.minor == 0)
    }

    private func refuseIncoming(_ fault: RequestFault) {
        incoming?.isRefused = true
        incoming?.body?.refused(fault)
        refuseInTurn(fault)
    }

    private func append(_ bytes: ByteBuffer) {
        guard incoming?.isRefused == false, let fault = incoming?.body?.append(bytes) else { return }
        refuseIncoming(fault)
    }

    private func complete() {
        hasUnservedBytes = false
        guard let incoming, !incoming.isRefused else { return }
        self.incoming = nil
        incoming.body?.finish(.success(()))
        if incoming.isServed { return }
        guard let request = incoming.request ?? makeRequest(incoming.head) else { return refuseInTurn(.badTarget) }
        ready.append(queued(request, incoming))
        serveNext()
    }

    private func makeRequest(_ head: HTTPRequestHead) -> HTTPRequest? {
        let hosts = head.headers["host"]
        guard hosts.count == 1 || (head.version.minor == 0 && hosts.isEmpty) else { return nil }
        var request = connection.makeRequest(
            method: head.method.rawValue, target: head.uri, headers: head.headers, version: 1)
        if let upgrade = head.headers.first(name: "upgrade"),
            head.headers[canonicalForm: "connection"].contains(where: { $0.lowercased() == "upgrade" })
        {
            request?.isUpgrade = upgrade.lowercased()
        }
        return request
    }

    /// Queues an error response behind the earlier responses. The connection closes after it.
    private func refuseInTurn(_ fault: RequestFault) {
        ready.append(.refusal(configuration.answer(to: fault)))
        serveNext()
    }

    /// Starts the next queued request, once the service has admitted or refused it and the client has read the earlier
    /// responses.
    func serveNext() {
        guard active == nil, ![.closed, .lingering, .takenOver].contains(phase), let next = ready.first, let context,
            context.channel.isWritable
        else { return }
        if case .request(_, let body?, _, _) = next, body.admission == nil { return }
        ready.removeFirst()
        switch next {
        case .refusal(let answer): refuse(answer)
        case .request(var request, let body, let keepAlive, let http10):
            enter(.serving)
            let writer = HTTPResponseWriter(
                eventLoop: context.eventLoop, sink: self, highWatermark: configuration.writeHighWatermarkBytes,
                webSocketKey: webSocketKey(request))
            active = Active(writer: writer, keepAlive: keepAlive, http10: http10, isHead: request.method == "HEAD")
            if let answer = body?.refusal {
                return writer.send(answer)
            }
            let loop = context.eventLoop
            let bound = NIOLoopBound(self, eventLoop: loop)
            body?.complete(&request) { loop.execute { bound.value.releaseRead() } }
            connection.shared.service.respond(to: request, writer)
        }
    }

    private func webSocketKey(_ request: HTTPRequest) -> String? {
        guard request.isUpgrade == "websocket", request.method == "GET", request.header("sec-websocket-version") == "13"
        else { return nil }
        return request.header("sec-websocket-key")
    }

    /// Answers without the service, drops all further input, and closes once the client had time to read.
    private func refuse(_ answer: HTTPAnswer) {
        guard let context else { return }
        ready = []
        dropIncoming(.malformed("the rest of the body was refused"))
        enter(.lingering)
        var bytes = ByteBuffer()
        bytes.writeResponseHead(status: answer.status, headers: answer.headers)
        bytes.writeHeader("content-length", String(answer.body.readableBytes))
        bytes.writeStaticString("connection: close\r\n\r\n")
        bytes.writeImmutableBuffer(answer.body)
        let channel = context.channel
        context.writeAndFlush(wrapOutboundOut(bytes)).whenComplete { _ in channel.close(mode: .output, promise: nil) }
        releaseRead()
    }

    func responseDone() {
        guard let done = active, let context else { return }
        active = nil
        done.writer.finish()
        guard phase != .closed else { return }
        if incoming?.isServed == true { return endAnswered(context) }
        guard done.keepAlive && done.framing != .untilClose && !done.isLast else { return endAnswered(context) }
        if ready.isEmpty { enter(incoming != nil ? .body : hasUnservedBytes ? .head : .idle) }
        serveNext()
        releaseRead()
    }

    /// Ends the connection after its last response, and gives the client time to read it. The rest of a request that is
    /// still arriving is discarded.
    private func endAnswered(_ context: ChannelHandlerContext) {
        ready = []
        dropIncoming(.closed("the request is answered"))
        enter(.lingering)
        let channel = context.channel
        context.writeAndFlush(wrapOutboundOut(ByteBuffer())).whenComplete { _ in
            channel.close(mode: .output, promise: nil)
        }
        releaseRead()
    }

    private func releaseRead() {
        guard hasHeldRead, mayRead, let context else { return }
        hasHeldRead = false
        context.read()
    }
}

/// Sits before the decoder and tells the handler that bytes of a request head began to arrive.
final class HTTP1Guard: ChannelInboundHandler, RemovableChannelHandler {
    typealias InboundIn = ByteBuffer
    private weak var handler: HTTP1ServerHandler?

    init(handler: HTTP1ServerHandler) { self.handler = handler }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        handler?.bytesArrived()
        context.fireChannelRead(data)
    }
}

// One HTTP/1.1 client connection, which carries one call at a time. It keeps reading while idle, to notice when the
// server closes. Its state is confined to its event loop. It is never reused if it is unclear where a message ended.
import NIOCore
import NIOHTTP1

/// The pool's thread-safe handle to the connection. `HTTP1ClientHandler` does the work on the event loop.
package final class HTTP1ClientConnection: ClientConnection {
    let channel: any Channel
    private let handler: NIOLoopBound<HTTP1ClientHandler>

    /// Must be called on the channel's event loop.
    package init(
        channel: any Channel, owner: any ClientConnectionOwner, configuration: HTTPClientConfiguration
    ) throws {
        self.channel = channel
        let newHandler = HTTP1ClientHandler(owner: owner, idleTimeout: configuration.idleTimeout)
        handler = NIOLoopBound(newHandler, eventLoop: channel.eventLoop)
        try HTTP1ClientHandler.addCodec(
            to: channel.pipeline.syncOperations, headerBytesMax: configuration.headerBytesMax)
        try channel.pipeline.syncOperations.addHandler(newHandler)
        newHandler.connection = self
    }

    package func execute(_ call: ClientCall) {
        channel.eventLoop.execute { self.handler.value.execute(call) }
    }

    package func close() { channel.close(promise: nil) }
}

final class HTTP1ClientHandler: ChannelDuplexHandler {
    typealias InboundIn = HTTPClientResponsePart
    typealias OutboundIn = Never
    typealias OutboundOut = HTTPClientRequestPart

    weak var connection: HTTP1ClientConnection?
    /// The pool, which is told when the connection is free or closed, and which may retry a failed call.
    private let owner: any ClientConnectionOwner
    private let idleTimeout: TimeAmount
    private var context: ChannelHandlerContext?
    private var call: ClientCall?
    /// Whether the head of the current call's response has arrived. From then on the call cannot be retried.
    private var hasHead = false
    private var keepAlive = false
    /// Whether the connection was removed from its pool.
    private var isRetired = false
    private var isUploading = false
    /// Whether NIO asked to read the socket while the response body's buffer was full.
    private var isReadDeferred = false
    private var idleTimer: PhaseTimer?
    /// The last parser error, which becomes the reason if the connection closes during a call.
    private var lastError: String?

    init(owner: any ClientConnectionOwner, idleTimeout: TimeAmount) {
        self.owner = owner
        self.idleTimeout = idleTimeout
    }

    static func addCodec(to pipeline: ChannelPipeline.SynchronousOperations, headerBytesMax: Int) throws {
        var limits = NIOHTTPDecoderLimitConfiguration()
        limits.maxHeaderFieldSize = headerBytesMax
        limits.maxHeaderListSize = headerBytesMax
        try pipeline.addHandler(HTTPRequestEncoder())
        try pipeline.addHandler(
            ByteToMessageHandler(HTTPResponseDecoder(leftOverBytesStrategy: .forwardBytes, limitConfiguration: limits)))
    }

    func handlerAdded(context: ChannelHandlerContext) {
        self.context = context
        let channel = context.channel
        idleTimer = PhaseTimer(eventLoop: context.eventLoop) { channel.close(promise: nil) }
        // The call for which the connection was dialled may have gone elsewhere.
        idleTimer?.start(idleTimeout)
    }

    func handlerRemoved(context: ChannelHandlerContext) {
        retire()
        self.context = nil
    }

    func execute(_ call: ClientCall) {
        guard let context, context.channel.isActive, self.call == nil, !isRetired else {
            owner.failed(call, .closed("the pooled connection was closed"), wasSent: false)
            return
        }
        // The call timed out or was cancelled on its way here, so the connection is free again.
        if call.hasFailed, let connection { return owner.released(connection) }
        idleTimer?.pause()
        self.call = call
        hasHead = false
        let handle = connection
        call.body.attach(
            wantsMore: { [weak handle] in handle?.resumeReading() }, cancel: { [weak handle] in handle?.close() })
        writeRequest(call, context)
        readIfNeeded()
    }

    private func writeRequest(_ call: ClientCall, _ context: ChannelHandlerContext) {
        let request = call.request
        var head = HTTPRequestHead(version: .http1_1, method: .init(rawValue: request.method), uri: request.target)
        head.headers = HTTPHeaders(call.headers)
        context.write(wrapOutboundOut(.head(head)), promise: nil)
        if let stream = request.bodyStream { return upload(stream, call, context) }
        if request.body.readableBytes > 0 {
            context.write(wrapOutboundOut(.body(.byteBuffer(request.body))), promise: nil)
        }
        context.writeAndFlush(wrapOutboundOut(.end(nil)), promise: nil)
    }

    private func upload(_ stream: HTTPBodyStream, _ call: ClientCall, _ context: ChannelHandlerContext) {
        context.flush()
        isUploading = true
        let loop = context.eventLoop
        let bound = NIOLoopBound(self, eventLoop: loop)
        call.upload(stream) { piece in
            loop.flatSubmit { bound.value.send(piece, of: call, loop) }
        } onFailure: {
            loop.execute { bound.value.uploadFailed(call) }
        }
    }

    /// Sends one piece of a streamed request body; nil ends the body.
    private func send(_ piece: ByteBuffer?, of call: ClientCall, _ loop: any EventLoop) -> EventLoopFuture<Void> {
        guard let context, self.call === call else { return loop.makeFailedFuture(HTTPClientError.closed("too late")) }
        if piece == nil { isUploading = false }
        return context.writeAndFlush(wrapOutboundOut(piece.map { .body(.byteBuffer($0)) } ?? .end(nil)))
    }

    /// Closes the connection after an upload failed. That is the only way to tell the server that the rest of the body
    /// will not come.
    private func uploadFailed(_ call: ClientCall) {
        if self.call === call { context?.close(promise: nil) }
    }

    func read(context: ChannelHandlerContext) {
        if call?.body.hasRoom ?? true { context.read() } else { isReadDeferred = true }
    }

    func readIfNeeded() {
        guard isReadDeferred, let context, call?.body.hasRoom ?? true else { return }
        isReadDeferred = false
        context.read()
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        switch unwrapInboundIn(data) {
        case .head(let head):
            guard let call else { return context.close(promise: nil) }
            hasHead = true
            keepAlive = head.isKeepAlive
            call.received(status: Int(head.status.code), headers: head.headers, version: 1)
        case .body(let bytes): call?.body.push(bytes)
        case .end: finishResponse(context)
        }
    }

    private func finishResponse(_ context: ChannelHandlerContext) {
        guard let finishedCall = call else { return }
        call = nil
        finishedCall.ended(.success(()))
        guard keepAlive, !isRetired, !isUploading, let connection else { return context.close(promise: nil) }
        idleTimer?.start(idleTimeout)
        owner.released(connection)
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        if error is HTTPParserError, hasHead || call != nil { lastError = "\(error)" }
        if let call, let parserError = error as? HTTPParserError, parserError != .invalidEOFState {
            self.call = nil
            fail(call, .malformed("\(parserError)"))
        }
        context.close(promise: nil)
    }

    func channelInactive(context: ChannelHandlerContext) {
        retire()
        context.fireChannelInactive()
    }

    private func retire() {
        guard !isRetired else { return }
        isRetired = true
        idleTimer?.stop()
        if let connection { owner.retired(connection) }
        guard let call else { return }
        self.call = nil
        fail(call, .closed(lastError ?? "by the server"))
    }

    private func fail(_ call: ClientCall, _ error: HTTPClientError) {
        if hasHead { call.ended(.failure(error)) } else { owner.failed(call, error, wasSent: true) }
    }
}

extension HTTP1ClientConnection {
    func resumeReading() { channel.eventLoop.execute { self.handler.value.readIfNeeded() } }
}

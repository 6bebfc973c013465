// One HTTP/2 client connection, which carries many calls at once. It sends pings while calls are open, to detect a dead
// peer within seconds. It opens no stream after GOAWAY.
import NIOCore
import NIOHPACK
import NIOHTTP1
import NIOHTTP2

/// The pool's thread-safe handle to the connection. `HTTP2ClientHandler` keeps its state on the event loop.
package final class HTTP2ClientConnection: ClientConnection {
    let channel: any Channel
    private let multiplexer: NIOHTTP2Handler.StreamMultiplexer
    private let handler: NIOLoopBound<HTTP2ClientHandler>

    /// Must be called on the channel's event loop.
    package init(
        channel: any Channel, owner: any ClientConnectionOwner, configuration: HTTPClientConfiguration
    ) throws {
        self.channel = channel
        let pipeline = channel.pipeline.syncOperations
        let (http2, stream) = Self.settings(configuration)
        // The trailing closure closes any stream that the server opens (server push).
        multiplexer = try pipeline.configureHTTP2Pipeline(
            mode: .client, connectionConfiguration: http2, streamConfiguration: stream
        ) { pushed in pushed.close() }
        let newHandler = HTTP2ClientHandler(owner: owner, configuration: configuration)
        handler = NIOLoopBound(newHandler, eventLoop: channel.eventLoop)
        try pipeline.addHandler(newHandler)
        newHandler.connection = self
    }

    private static func settings(
        _ configuration: HTTPClientConfiguration
    ) -> (NIOHTTP2Handler.ConnectionConfiguration, NIOHTTP2Handler.StreamConfiguration) {
        var http2 = NIOHTTP2Handler.ConnectionConfiguration()
        http2.initialSettings = [
            HTTP2Setting(parameter: .enablePush, value: 0),
            HTTP2Setting(parameter: .maxHeaderListSize, value: configuration.headerBytesMax),
            HTTP2Setting(parameter: .initialWindowSize, value: 256 << 10)
        ]
        http2.targetWindowSize = 4 << 20
        http2.controlFrameRateLimit.maximumCount = 100_000
        http2.maximumSequentialEmptyDataFrames = 16
        var stream = NIOHTTP2Handler.StreamConfiguration()
        stream.targetWindowSize = 256 << 10
        stream.streamResetFrameRateLimit.maximumCount = 20_000
        return (http2, stream)
    }

    package func execute(_ call: ClientCall) {
        channel.eventLoop.execute { self.open(call) }
    }

    private func open(_ call: ClientCall) {
        let handler = handler.value
        guard handler.reserveStream() else { return handler.returnToPool(call) }
        let opened = channel.eventLoop.makePromise(of: (any Channel).self)
        multiplexer.createStreamChannel(promise: opened) { stream in
            stream.eventLoop.makeCompletedFuture {
                let newHandler = HTTP2ClientStreamHandler(call: call, connection: self)
                try stream.pipeline.syncOperations.addHandler(newHandler)
            }
        }
        opened.futureResult.whenComplete { result in
            switch result {
            case .success(let stream): stream.closeFuture.whenComplete { _ in self.handler.value.releaseStream() }
            case .failure: self.handler.value.returnToPool(call, wasReserved: true)
            }
        }
    }

    /// Called by the stream handler for a call that failed before its response began.
    func failed(_ call: ClientCall, _ error: HTTPClientError, wasSent: Bool) {
        handler.value.owner.failed(call, error, wasSent: wasSent)
    }

    package func close() { channel.close(promise: nil) }
}

/// Handles the connection-level frames (GOAWAY, SETTINGS, PING), and counts the connection's open streams.
final class HTTP2ClientHandler: ChannelInboundHandler {
    typealias InboundIn = HTTP2Frame
    typealias OutboundOut = HTTP2Frame

    weak var connection: HTTP2ClientConnection?
    let owner: any ClientConnectionOwner
    private let configuration: HTTPClientConfiguration
    private var context: ChannelHandlerContext?
    private var openStreams = 0
    /// Whether the connection was removed from its pool. It closes when its last stream ends.
    private var isRetired = false
    private var idleTimer: PhaseTimer?
    private var pingTimer: PhaseTimer?
    private var awaitsPingAck = false
    /// Whether nothing has arrived since the last stream was opened.
    private var isUnanswered: Bool = false

    init(owner: any ClientConnectionOwner, configuration: HTTPClientConfiguration) {
        self.owner = owner
        self.configuration = configuration
    }

    func handlerAdded(context: ChannelHandlerContext) {
        self.context = context
        let channel = context.channel
        idleTimer = PhaseTimer(eventLoop: context.eventLoop) { [weak self] in
            self?.retire()
            channel.close(promise: nil)
        }
        pingTimer = PhaseTimer(eventLoop: context.eventLoop) { [weak self] in self?.pingTimerFired() }
        idleTimer?.start(configuration.idleTimeout)
    }

    func handlerRemoved(context: ChannelHandlerContext) {
        retire()
        stopTimers()
        self.context = nil
    }

    func channelInactive(context: ChannelHandlerContext) {
        retire()
        stopTimers()
        context.fireChannelInactive()
    }

    private func stopTimers() {
        idleTimer?.stop()
        pingTimer?.stop()
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        switch unwrapInboundIn(data).payload {
        case .goAway: retire()
        case .settings(.settings(let settings)):
            if let limit = settings.last(where: { $0.parameter == .maxConcurrentStreams }), let connection {
                owner.updateStreamLimit(connection, streamsMax: limit.value)
            }
        case .ping(_, let ack) where ack:
            awaitsPingAck = false
            if openStreams > 0 { pingTimer?.start(configuration.pingInterval) } else { pingTimer?.pause() }
        default: break
        }
    }

    func channelReadComplete(context: ChannelHandlerContext) {
        isUnanswered = false
        // The answer to a PING waits behind the data that the server has sent before it.
        if awaitsPingAck { pingTimer?.start(configuration.pingTimeout) }
        context.fireChannelReadComplete()
    }

    /// Counts a stream that is about to be opened. Returns false if the connection accepts no more streams.
    func reserveStream() -> Bool {
        guard !isRetired, let context, context.channel.isActive else { return false }
        openStreams += 1
        isUnanswered = true
        idleTimer?.pause()
        if openStreams == 1 && !awaitsPingAck { pingTimer?.start(configuration.pingInterval) }
        return true
    }

    func releaseStream() {
        openStreams -= 1
        if openStreams == 0 {
            // Calls that time out sooner than the ping interval would keep a dead connection for ever.
            if !awaitsPingAck { if isUnanswered && !isRetired { pingTimerFired() } else { pingTimer?.pause() } }
            if isRetired { context?.close(promise: nil) } else { idleTimer?.start(configuration.idleTimeout) }
        }
        if !isRetired, let connection { owner.released(connection) }
    }

    /// Returns an unsent call to the pool. `wasReserved` says that `reserveStream` had succeeded for it.
    func returnToPool(_ call: ClientCall, wasReserved: Bool = false) {
        if wasReserved { releaseStream() }
        owner.failed(call, .closed("the connection takes no more requests"), wasSent: false)
    }

    /// Sends the next PING, or closes the connection if the previous one was not acknowledged. The payload is
    /// arbitrary.
    private func pingTimerFired() {
        guard let context else { return }
        guard !awaitsPingAck else { return closeImmediately(context) }
        awaitsPingAck = true
        let frame = HTTP2Frame(streamID: .rootStream, payload: .ping(HTTP2PingData(withInteger: 7), ack: false))
        context.writeAndFlush(wrapOutboundOut(frame), promise: nil)
        pingTimer?.start(configuration.pingTimeout)
    }

    /// Stops accepting new calls; those in progress continue.
    private func retire() {
        guard !isRetired else { return }
        isRetired = true
        if let connection { owner.retired(connection) }
        if openStreams == 0 { context?.close(promise: nil) }
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        // An error of one stream leaves the connection usable.
        if error is NIOHTTP2Errors.StreamError { return }
        context.close(promise: nil)
    }
}

// One HTTP/2 connection of a gRPC client channel. It sends pings while calls are open, and is retired on GOAWAY. Its
// state is confined to its event loop. The limit on control frames is raised, because some servers ping often.
import NIOCore
import NIOHTTP2
import NIOPosix
import NIOSSL
import NIOTLS
import NetPKI
import Synchronization

/// A live connection.
final class GRPCClientConnection: Sendable {
    let channel: any Channel
    let multiplexer: NIOHTTP2Handler.StreamMultiplexer
    private let queue: NIOLoopBound<GRPCCallQueue>
    private let retired = Atomic<Bool>(false)

    /// Must be called on the connection's event loop.
    init(channel: any Channel, multiplexer: NIOHTTP2Handler.StreamMultiplexer, queue: GRPCCallQueue) {
        self.channel = channel
        self.multiplexer = multiplexer
        self.queue = NIOLoopBound(queue, eventLoop: channel.eventLoop)
    }

    var isUsable: Bool { channel.isActive && !retired.load(ordering: .acquiring) }
    /// Takes the connection out of use for new calls. It closes when its open calls have ended.
    func retire() { retired.store(true, ordering: .releasing) }

    /// Dials; completes on the event loop.
    static func dial(
        _ target: GRPCTarget, _ configuration: GRPCChannelConfiguration, _ loop: any EventLoop
    ) -> EventLoopFuture<GRPCClientConnection> {
        let ready = loop.makePromise(of: GRPCClientConnection.self)
        var bootstrap = ClientBootstrap(group: loop).connectTimeout(configuration.connectTimeout)
        if let resolver = configuration.resolver { bootstrap = bootstrap.resolver(resolver(loop)) }
        // The TLS settings and the server's host name.
        var tls: (ClientTLS, String)?
        if case .tcp(let host, _, let settings) = target {
            bootstrap = bootstrap.channelOption(.tcpOption(.tcp_nodelay), value: 1)
            if let settings { tls = (settings, host) }
        }
        bootstrap = bootstrap.channelInitializer { [tls] channel in
            channel.eventLoop.makeCompletedFuture {
                // Without TLS the handlers are added before the connection is made, because the client sends first; the
                // result is reported afterwards.
                guard let (settings, host) = tls else { return try install(on: channel, configuration) }
                try channel.pipeline.syncOperations.addHandler(try settings.makeHandler(host: host, alpn: ["h2"]))
                try channel.pipeline.syncOperations.addHandler(TLSHandshakeHandler(ready, configuration))
            }
        }
        let isSecure = tls != nil
        connect(bootstrap, target).whenComplete { result in
            switch result {
            case .failure(let error): ready.fail(error)
            case .success(let channel):
                // Takes the connection from the channel that won, because a name with several addresses gets one
                // channel per attempt.
                if !isSecure { ready.completeWith(Result { try installedConnection(on: channel) }) }
                let timeoutTask = loop.scheduleTask(in: configuration.connectTimeout) {
                    ready.fail(GRPCStatus(.unavailable, "TLS handshake timed out"))
                }
                ready.futureResult.whenComplete { result in
                    timeoutTask.cancel()
                    if case .failure = result { channel.close(promise: nil) }
                }
            }
        }
        return ready.futureResult
    }

    private static func connect(_ bootstrap: ClientBootstrap, _ target: GRPCTarget) -> EventLoopFuture<any Channel> {
        switch target {
        case .unix(let path): bootstrap.connect(unixDomainSocketPath: path)
        case .tcp(let host, let port, _): bootstrap.connect(host: host, port: port)
        }
    }

    /// Adds the handlers for HTTP/2, the call queue and pings. `installedConnection` then returns the connection.
    fileprivate static func install(
        on channel: any Channel, _ configuration: GRPCChannelConfiguration
    ) throws {
        let pipeline = channel.pipeline.syncOperations
        let (http2, stream) = grpcHTTP2Settings(
            windowBytes: configuration.windowBytes, controlFramesMax: configuration.controlFramesMax)
        // The closure closes any stream that the server opens.
        let multiplexer = try pipeline.configureHTTP2Pipeline(
            mode: .client, connectionConfiguration: http2, streamConfiguration: stream
        ) { $0.close() }
        let queue = GRPCCallQueue()
        try pipeline.addHandler(queue)
        let connection = GRPCClientConnection(channel: channel, multiplexer: multiplexer, queue: queue)
        try pipeline.addHandler(GRPCPinger(connection: connection, configuration: configuration))
    }

    fileprivate static func installedConnection(on channel: any Channel) throws -> GRPCClientConnection {
        try channel.pipeline.syncOperations.handler(type: GRPCPinger.self).connection
    }

    /// Opens a stream for the call as soon as the server's stream limit allows. If that fails, the call's status says
    /// that the server has not seen the request.
    func open(_ call: GRPCCall, _ makeHandler: @escaping @Sendable () -> GRPCClientStreamHandler) {
        channel.eventLoop.execute { self.queue.value.enqueue(call) { self.openStream($0, makeHandler) } }
    }

    /// Opens the call's stream. The returned future completes when the stream is closed or could not be opened.
    private func openStream(
        _ call: GRPCCall, _ makeHandler: @escaping @Sendable () -> GRPCClientStreamHandler
    ) -> EventLoopFuture<Void> {
        let closed = channel.eventLoop.makePromise(of: Void.self)
        let opened = channel.eventLoop.makePromise(of: (any Channel).self)
        multiplexer.createStreamChannel(promise: opened) { stream in
            stream.eventLoop.makeCompletedFuture { try stream.pipeline.syncOperations.addHandler(makeHandler()) }
        }
        opened.futureResult.whenFailure { error in
            call.ended(.failure(GRPCStatus(.unavailable, "opening a stream: \(error)", mayHaveRun: false)))
            closed.succeed()
        }
        opened.futureResult.whenSuccess { stream in
            self.channel.pipeline.fireUserInboundEventTriggered(GRPCPinger.StreamOpened())
            stream.closeFuture.whenComplete { _ in
                self.channel.pipeline.fireUserInboundEventTriggered(GRPCPinger.StreamClosed())
                closed.succeed()
            }
        }
        return closed.futureResult
    }

    /// Waits for the TLS handshake, and then sets up HTTP/2 and completes `ready`.
    private final class TLSHandshakeHandler: ChannelInboundHandler, RemovableChannelHandler {
        typealias InboundIn = NIOAny
        private let ready: EventLoopPromise<GRPCClientConnection>
        private let configuration: GRPCChannelConfiguration

        init(_ ready: EventLoopPromise<GRPCClientConnection>, _ configuration: GRPCChannelConfiguration) {
            self.ready = ready
            self.configuration = configuration
        }

        func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
            guard case .some(.handshakeCompleted(let negotiated)) = event as? TLSUserEvent else {
                return context.fireUserInboundEventTriggered(event)
            }
            guard negotiated == "h2" else {
                return ready.fail(GRPCStatus(.unavailable, "the server does not speak HTTP/2", mayHaveRun: false))
            }
            do {
                try GRPCClientConnection.install(on: context.channel, configuration)
                ready.succeed(try GRPCClientConnection.installedConnection(on: context.channel))
                context.pipeline.syncOperations.removeHandler(self, promise: nil)
            } catch {
                ready.fail(error)
            }
        }

        func errorCaught(context: ChannelHandlerContext, error: any Error) {
            ready.fail(error)
            context.close(promise: nil)
        }

        func channelInactive(context: ChannelHandlerContext) {
            ready.fail(ChannelError.eof)
            context.fireChannelInactive()
        }
    }
}

/// Builds the NIOHTTP2 settings. `windowBytes` is the flow-control window of one stream. `streamsMax` limits the
/// streams that the peer may open; nil, as for a client, disables server push instead.
func grpcHTTP2Settings(
    windowBytes: Int, controlFramesMax: Int, streamsMax: Int? = nil
) -> (NIOHTTP2Handler.ConnectionConfiguration, NIOHTTP2Handler.StreamConfiguration) {
    var http2 = NIOHTTP2Handler.ConnectionConfiguration()
    http2.initialSettings = [
        HTTP2Setting(parameter: .maxHeaderListSize, value: 64 << 10),
        HTTP2Setting(parameter: .initialWindowSize, value: windowBytes)
    ]
    if let streamsMax {
        http2.initialSettings.append(HTTP2Setting(parameter: .maxConcurrentStreams, value: streamsMax))
    } else {
        http2.initialSettings.append(HTTP2Setting(parameter: .enablePush, value: 0))
    }
    http2.targetWindowSize = max(windowBytes, 1 << 20) * 4
    http2.controlFrameRateLimit.maximumCount = controlFramesMax
    http2.maximumSequentialEmptyDataFrames = 16
    var stream = NIOHTTP2Handler.StreamConfiguration()
    stream.targetWindowSize = windowBytes
    stream.streamResetFrameRateLimit.maximumCount = 20_000
    stream.outboundBufferSizeHighWatermark = 64 << 10
    stream.outboundBufferSizeLowWatermark = 16 << 10
    return (http2, stream)
}

/// Pings while calls are open, and closes the connection when no answer comes.
final class GRPCPinger: ChannelInboundHandler {
    struct StreamOpened: Sendable {}
    struct StreamClosed: Sendable {}

    typealias InboundIn = HTTP2Frame
    typealias OutboundOut = HTTP2Frame

    let connection: GRPCClientConnection
    private let configuration: GRPCChannelConfiguration
    private var openStreams = 0
    private var awaitsPingAck = false
    /// Whether anything has arrived since the timer last fired. The answer to a PING waits behind earlier data.
    private var isHeard = false
    private var timer: Scheduled<Void>?

    init(connection: GRPCClientConnection, configuration: GRPCChannelConfiguration) {
        self.connection = connection
        self.configuration = configuration
    }

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        switch event {
        case is StreamOpened:
            openStreams += 1
            // The kernel reports the end of a Unix socket's peer, and grpc-go hangs up on a client that pings often.
            if case .unixDomainSocket = context.remoteAddress { return }
            if timer == nil, let interval = configuration.pingInterval { schedule(context, interval) }
        case is StreamClosed:
            openStreams -= 1
            if openStreams == 0 && !connection.isUsable { context.close(promise: nil) }
        default: context.fireUserInboundEventTriggered(event)
        }
    }

    private func schedule(_ context: ChannelHandlerContext, _ time: TimeAmount) {
        timer = context.eventLoop.assumeIsolated().scheduleTask(in: time) { [weak self] in self?.timerFired(context) }
    }

    private func timerFired(_ context: ChannelHandlerContext) {
        timer = nil
        let wasHeard = exchange(&isHeard, with: false)
        if awaitsPingAck { return wasHeard ? schedule(context, configuration.pingTimeout) : closeAtOnce(context) }
        guard openStreams > 0 else { return }
        awaitsPingAck = true
        // The payload is arbitrary: any acknowledgement counts.
        let frame = HTTP2Frame(streamID: .rootStream, payload: .ping(HTTP2PingData(withInteger: 7), ack: false))
        context.writeAndFlush(wrapOutboundOut(frame), promise: nil)
        schedule(context, configuration.pingTimeout)
    }

    func channelReadComplete(context: ChannelHandlerContext) {
        isHeard = true
        context.fireChannelReadComplete()
    }

    /// Closes without the TLS closing handshake, which a dead peer would not answer.
    private func closeAtOnce(_ context: ChannelHandlerContext) {
        do {
            try context.pipeline.syncOperations.context(handlerType: NIOSSLClientHandler.self).close(promise: nil)
        } catch {
            context.close(promise: nil)
        }
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        switch unwrapInboundIn(data).payload {
        case .goAway:
            connection.retire()
            if openStreams == 0 { context.close(promise: nil) }
        case .ping(_, let ack) where ack:
            awaitsPingAck = false
            timer?.cancel()
            timer = nil
            if openStreams > 0, let interval = configuration.pingInterval { schedule(context, interval) }
        default: break
        }
    }

    func channelInactive(context: ChannelHandlerContext) {
        connection.retire()
        timer?.cancel()
        context.fireChannelInactive()
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        if error is NIOHTTP2Errors.StreamError { return }
        connection.retire()
        context.close(promise: nil)
    }
}

// Manages a server's HTTP/2 connection as a whole: counts its streams, closes it when idle, sends GOAWAY when the
// server stops and ends it once the last stream is done. It must never lose a request that the client sent before it
// saw GOAWAY, nor an answer that the client has not read yet. Confined to its event loop.
import NIOCore
import NIOHTTP2

/// Fired into each connection's pipeline when the server stops, or when its clients are to use other connections.
struct ServerStopping: Sendable {}

final class HTTP2ServerConnectionHandler: ChannelInboundHandler {
    typealias InboundIn = HTTP2Frame
    typealias OutboundOut = HTTP2Frame

    /// How long the answer to the last PING may take.
    static let drainTime = TimeAmount.seconds(10)
    /// How long a client may leave a connection open that has ended.
    static let lingerTime = TimeAmount.seconds(1)

    private let connection: ServerConnection
    private let idleTimeout: TimeAmount
    private let writeTimeout: TimeAmount
    private var streams: [ObjectIdentifier: HTTP2ServerStreamHandler] = [:]
    /// The timer that runs while streams are open.
    private var sweep: PhaseTimer?
    private var isStopping = false
    /// The client has seen GOAWAY: it opens no more streams.
    private var isDrained = false
    private var isLeaving = false
    private var timer: PhaseTimer?
    private var context: ChannelHandlerContext?

    init(_ connection: ServerConnection) {
        self.connection = connection
        idleTimeout = connection.shared.configuration.idleTimeout
        writeTimeout = connection.shared.configuration.writeTimeout
    }

    func handlerAdded(context: ChannelHandlerContext) {
        self.context = context
        timer = PhaseTimer(eventLoop: context.eventLoop) { [weak self] in self?.stop() }
        // The first request must come soon, as over HTTP/1.1.
        timer?.start(min(idleTimeout, connection.shared.configuration.headerTimeout))
        sweep = PhaseTimer(eventLoop: context.eventLoop) { [weak self] in self?.endStalled() }
        // The server began to stop while this connection was being set up.
        if connection.shared.stopping.isSet {
            context.eventLoop.assumeIsolated().execute { [weak self] in self?.stop() }
        }
    }

    func handlerRemoved(context: ChannelHandlerContext) {
        timer?.stop()
        sweep?.stop()
        self.context = nil
    }

    func channelInactive(context: ChannelHandlerContext) {
        timer?.stop()
        context.fireChannelInactive()
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        if isStopping, case .ping(_, ack: true) = unwrapInboundIn(data).payload { drained() }
    }

    func streamOpened(_ stream: any Channel, _ handler: HTTP2ServerStreamHandler) {
        let id = ObjectIdentifier(stream)
        streams[id] = handler
        timer?.pause()
        if streams.count == 1 { sweep?.start(writeTimeout) }
        stream.closeFuture.assumeIsolated().whenComplete { [weak self] _ in self?.streamClosed(id) }
    }

    /// Ends the streams whose clients read nothing since the last check. Bytes that the connection has already taken
    /// from them stay until it ends: so the connection is closed, too, when all of its answers wait.
    private func endStalled() {
        let stalled = streams.values.filter { !$0.progresses() }
        for stream in stalled { stream.abandon() }
        if !stalled.isEmpty, context?.channel.isWritable == false { context?.close(promise: nil) }
        sweep?.start(writeTimeout)
    }

    private func streamClosed(_ id: ObjectIdentifier) {
        streams[id] = nil
        guard streams.isEmpty else { return }
        sweep?.pause()
        if !isStopping { timer?.start(idleTimeout) } else if isDrained { leave() }
    }

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        if event is ServerStopping { stop() }
        context.fireUserInboundEventTriggered(event)
    }

    /// Closes the connection, so that the client must reconnect. Requests in flight end.
    func sendAway() {
        context?.eventLoop.assumeIsolated().execute { [weak self] in self?.stop() }
    }

    /// Sends GOAWAY for all later streams, then a PING: its answer arrives after everything that the client sent before
    /// it saw GOAWAY.
    private func stop() {
        guard !isStopping, let context else { return }
        isStopping = true
        connection.isEnding = true
        timer?.stop()
        do { try Self.sendGoAway(context) } catch { return context.close(promise: nil) }
        let ping = HTTP2Frame(streamID: .rootStream, payload: .ping(HTTP2PingData(withInteger: 1), ack: false))
        context.writeAndFlush(wrapOutboundOut(ping), promise: nil)
        context.eventLoop.assumeIsolated().scheduleTask(in: Self.drainTime) { [weak self] in self?.drained() }
    }

    /// Writes the frame below NIOHTTP2. That would refuse every later stream as soon as none is open, although the
    /// client may have sent its requests before it saw the frame (RFC 9113 §6.8).
    private static func sendGoAway(_ context: ChannelHandlerContext) throws {
        var frame = ByteBuffer()
        // Eight bytes of content, type 7, no flags, stream 0; then the highest stream and NO_ERROR.
        frame.writeBytes([0, 0, 8, 7, 0, 0, 0, 0, 0])
        frame.writeInteger(UInt32(Int32.max))
        frame.writeInteger(UInt32(0))
        try context.pipeline.syncOperations.context(handlerType: NIOHTTP2Handler.self)
            .writeAndFlush(NIOAny(frame), promise: nil)
    }

    private func drained() {
        isDrained = true
        if streams.isEmpty { leave() }
    }

    /// A connection that is closed while the client still sends is reset, and an answer that the client has not read is
    /// lost. So the server ends its own direction and reads on until the client closes.
    private func leave() {
        guard !isLeaving, let context else { return }
        isLeaving = true
        context.close(mode: .output, promise: nil)
        context.eventLoop.assumeIsolated().scheduleTask(in: Self.lingerTime) { [weak self] in
            if let context = self?.context { closeAtOnce(context) }
        }
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        if error is NIOHTTP2Errors.StreamError { return }
        context.close(promise: nil)
    }
}

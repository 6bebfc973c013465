// The HTTP server's part of one HTTP/2 connection: it runs the timeouts, sends GOAWAY when the server stops, and ends
// the connection once the last stream is done. It must never lose a request that the client sent before it saw GOAWAY,
// nor a response that the client has not read yet. Confined to its event loop.
import NIOCore
import NIOHPACK
import NetConnections
import NetHTTP2

/// Fired into each connection's pipeline when the server stops, or when its clients are to use other connections.
struct ServerStopping: Sendable {}

final class HTTP2ServerConnection: HTTP2Service {
    /// How long to wait for the reply to the PING that follows GOAWAY.
    static let drainTime = TimeAmount.seconds(10)
    /// How long the client gets to close the connection after the server has closed its sending side.
    static let lingerTime = TimeAmount.seconds(1)

    let state: ServerConnectionState
    let eventLoop: any EventLoop
    /// The channel handler that does framing and flow control, and reports its events to this object.
    private var http2: HTTP2Connection?
    private var context: ChannelHandlerContext?
    /// Runs while no stream is open, and ends the connection.
    private var idleTimer: PhaseTimer?
    /// Runs while streams are open, and ends those whose client reads nothing.
    private var stallTimer: PhaseTimer?
    /// Runs until the earliest deadline of a request body. One timer serves all streams, because cancelling a scheduled
    /// task searches all tasks of the event loop.
    private var bodyTimer: PhaseTimer?
    private var isStopping = false
    /// The client has seen GOAWAY: it opens no more streams.
    private var isDrained = false
    private var isClosing = false

    private init(_ state: ServerConnectionState, _ eventLoop: any EventLoop) {
        self.state = state
        self.eventLoop = eventLoop
    }

    /// The channel handler of a new connection.
    static func handler(_ state: ServerConnectionState, on eventLoop: any EventLoop) -> HTTP2Connection {
        let configuration = state.shared.configuration
        let settings = HTTP2ServerSettings(
            streamsMax: configuration.streamsMax, streamWindowBytes: 256 << 10, connectionWindowBytes: 8 << 20,
            headerBytesMax: configuration.headerBytesMax, controlFramesMax: configuration.controlFramesMax,
            batchBytes: 96 << 10)
        return HTTP2Connection(settings, service: HTTP2ServerConnection(state, eventLoop))
    }

    func handle(_ event: HTTP2Event) {
        switch event {
        case .began(let connection, let context):
            (http2, self.context) = (connection, context)
            startTimers()
        case .idle:
            stallTimer?.pause()
            if !isStopping {
                idleTimer?.start(state.shared.configuration.idleTimeout)
            } else if isDrained {
                closeGracefully()
            }
        case .pingAnswered: if isStopping { markDrained() }
        case .user(is ServerStopping): stop()
        case .user(let query as WorkQuery):
            for stream in http2?.streams.values ?? [:].values {
                (stream.handler as? HTTP2ServerStream)?.unfinishedSince.map(query.note)
            }
        case .ended:
            for timer in [idleTimer.take(), stallTimer.take(), bodyTimer.take()] { timer?.stop() }
            (http2, context, state.onDismissal) = (nil, nil, {})
        case .user, .handshakeCompleted, .failed: break
        }
    }

    func open(_ stream: HTTP2Stream, _ fields: HPACKHeaders) {
        idleTimer?.pause()
        if stallTimer?.isRunning == false { stallTimer?.start(state.shared.configuration.writeTimeout) }
        let handler = HTTP2ServerStream(stream, self)
        stream.handler = handler
        handler.begin(fields)
        guard let deadline = handler.bodyDeadline, bodyTimer?.isRunning == false else { return }
        bodyTimer?.start(deadline - .now())
    }

    // MARK: Timeouts

    private func startTimers() {
        let configuration = state.shared.configuration
        idleTimer = PhaseTimer(eventLoop: eventLoop) { [self] in stop() }
        stallTimer = PhaseTimer(eventLoop: eventLoop) { [self] in checkForStalls() }
        bodyTimer = PhaseTimer(eventLoop: eventLoop) { [self] in refuseTimedOutBodies() }
        // The first request must come soon, as over HTTP/1.1.
        idleTimer?.start(min(configuration.idleTimeout, configuration.headerTimeout))
        state.onDismissal = { [self] in scheduleStop() }
        // The server began to stop while this connection was being set up.
        if state.shared.stopping.isSet { scheduleStop() }
    }

    private func checkForStalls() {
        stallTimer?.start(state.shared.configuration.writeTimeout)
        http2?.resetStalledStreams()
    }

    private func refuseTimedOutBodies() {
        let now = NIODeadline.now()
        let handlers = http2?.streams.values.compactMap { $0.handler as? HTTP2ServerStream } ?? []
        for handler in handlers where (handler.bodyDeadline ?? .distantFuture) <= now { handler.refuse(.bodyTimedOut) }
        if let next = handlers.compactMap(\.bodyDeadline).min() { bodyTimer?.start(next - now) }
    }

    // MARK: Stopping

    private func scheduleStop() { eventLoop.assumeIsolated().execute { [self] in stop() } }

    /// Sends GOAWAY, then a PING: its response arrives after everything that the client sent before it saw GOAWAY.
    /// Until then new streams are still served (RFC 9113 §6.8).
    private func stop() {
        guard !isStopping, let http2 else { return }
        isStopping = true
        state.isDraining = true
        idleTimer?.stop()
        http2.sendGoAway()
        http2.sendPing()
        eventLoop.assumeIsolated().scheduleTask(in: Self.drainTime) { [self] in markDrained() }
    }

    private func markDrained() {
        isDrained = true
        if http2?.isBusy == false { closeGracefully() }
    }

    /// Ends the sending direction, and reads on until the client closes. Closing a connection on which the client still
    /// sends would reset it, and the client would lose the responses that it has not read.
    private func closeGracefully() {
        guard !isClosing else { return }
        isClosing = true
        // Deferred, because the connection may be in the middle of a write.
        eventLoop.assumeIsolated().execute { [self] in http2?.close(mode: .output) }
        eventLoop.assumeIsolated().scheduleTask(in: Self.lingerTime) { [self] in
            context?.channel.whenDelivered { [self] in if let context { closeImmediately(context) } }
        }
    }
}

// The server side of one HTTP/2 connection, as a channel handler. It owns the streams and the output buffer: all frames
// of one event-loop iteration go out in one write. `+Input` handles received frames, and `+Output` writes frames.
// Confined to its event loop.
import NIOCore

package final class HTTP2Connection: ChannelDuplexHandler {
    package typealias InboundIn = ByteBuffer
    package typealias OutboundIn = ByteBuffer
    package typealias OutboundOut = ByteBuffer

    let settings: HTTP2ServerSettings
    let service: any HTTP2Service
    package private(set) var streams: [UInt32: HTTP2Stream] = [:]
    /// While this is set, new streams are refused with REFUSED_STREAM.
    package var refusesStreams = false
    /// The sum of `waitingBytes` of all streams.
    package internal(set) var waitingBytes = 0
    /// Whether streams were open since the last `idle` event.
    package private(set) var isBusy = false

    /// The receive buffer, the header decoder and the counters of the receiving side.
    var input: HTTP2InputState
    /// The settings that the client has sent.
    var peer = HTTP2PeerSettings()
    /// The bytes that the client's flow-control window for the whole connection still allows.
    var sendWindow = HTTP2.initialWindowBytes
    var encoder = HTTP2FieldEncoder()
    var output = ByteBuffer()
    /// The senders whose bytes are in `output`.
    var pendingSenders: [(sender: any HTTP2Sender, bytes: Int)] = []
    /// The streams that have waiting bytes and an open window. They take turns, one frame each.
    var sendQueue = CircularBuffer<HTTP2Stream>(initialCapacity: 2)
    /// Whether a paced stream was open since the last `idle` event. Its last bytes may wait after it has closed.
    var hasPacedStream = false
    private(set) var isWritable = true
    /// The size of the last write, as an estimate for the next one.
    private(set) var lastWriteBytes = 0

    private var context: ChannelHandlerContext?
    /// The number of writes that the socket has not taken yet.
    private var unsentWrites = 0
    /// Whether a write waited at the last check for stalled streams, and the socket has taken none since.
    private var isStalling = false
    private var isFlushScheduled = false
    private var isOutputClosed = false
    private var isInputClosed = false
    /// Whether the socket is not being read, because the client does not read its responses.
    private var isReadDeferred = false

    package init(_ settings: HTTP2ServerSettings, service: any HTTP2Service) {
        self.settings = settings
        self.service = service
        input = HTTP2InputState(settings)
    }

    package func handlerAdded(context: ChannelHandlerContext) {
        self.context = context
        isWritable = context.channel.isWritable
        writeSettings()
        service.handle(.began(self, context))
    }

    package func handlerRemoved(context: ChannelHandlerContext) {
        closeStreams()
        self.context = nil
        service.handle(.ended)
    }

    package func channelActive(context: ChannelHandlerContext) {
        flush()
        context.fireChannelActive()
    }

    package func channelInactive(context: ChannelHandlerContext) {
        closeStreams()
        context.fireChannelInactive()
    }

    package func errorCaught(context: ChannelHandlerContext, error: any Error) { close() }

    package func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        service.handle(.user(event))
        context.fireUserInboundEventTriggered(event)
    }

    // MARK: Streams

    func add(_ stream: HTTP2Stream) {
        streams[stream.id] = stream
        isBusy = true
    }

    func remove(_ stream: HTTP2Stream) {
        streams[stream.id] = nil
        // A closed stream normally leaves the queue at its turn. While the client's window is closed no turn comes, so
        // the queue is cleaned once it consists mostly of closed streams.
        if sendQueue.count > 2 * streams.count + 16 { sendQueue.removeAll { $0.connection == nil } }
        if streams.isEmpty { scheduleFlush() }
    }

    private func closeStreams() {
        (isInputClosed, isOutputClosed) = (true, true)
        for stream in streams.values.sorted(by: { $0.id < $1.id }) { stream.close() }
        sendQueue.removeAll()
        dropOutput()
    }

    /// Resets each stream that has sent none of its waiting bytes since the previous call. Closes the connection if the
    /// socket has taken nothing in that time. Paced streams and their connections are spared.
    package func resetStalledStreams() {
        if isStalling && !hasPacedStream { return close() }
        isStalling = unsentWrites > 0
        for stream in Array(streams.values) where stream.waitingBytes > 0 && !stream.isPaced {
            if stream.isStalling { stream.reset(.cancel) } else { stream.isStalling = true }
        }
    }

    // MARK: Reading

    package func read(context: ChannelHandlerContext) {
        if isWritable { context.read() } else { isReadDeferred = true }
    }

    package func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        guard !isInputClosed else { return }
        let bytes = unwrapInboundIn(data)
        settings.onTraffic?(bytes.readableBytes, 0)
        input.bytes.append(bytes)
        // `channelReadComplete` follows, and flushes.
        isFlushScheduled = true
        do {
            while !isInputClosed, try receiveFrame() {}
        } catch {
            let connectionError = error as? HTTP2ConnectionError ?? HTTP2ConnectionError(.internalError, "\(error)")
            service.handle(.failed(connectionError))
            sendGoAway(lastStream: input.lastStream, connectionError.code)
            close()
        }
        input.bytes.releaseIfEmpty()
    }

    package func channelReadComplete(context: ChannelHandlerContext) {
        flush()
        context.fireChannelReadComplete()
    }

    // MARK: Writing

    package func channelWritabilityChanged(context: ChannelHandlerContext) {
        isWritable = context.channel.isWritable
        if isWritable, !sendQueue.isEmpty { scheduleFlush() }
        if isWritable, isReadDeferred {
            isReadDeferred = false
            context.read()
        }
        context.fireChannelWritabilityChanged()
    }

    /// Writes the output after the tasks that the event loop has queued, which may add to it.
    func scheduleFlush() {
        guard !isFlushScheduled, let context else { return }
        isFlushScheduled = true
        context.eventLoop.assumeIsolated().execute { self.flush() }
    }

    private func flush() {
        // Keeps the frames that are written here from scheduling another flush.
        isFlushScheduled = true
        writeWaitingBytes()
        isFlushScheduled = false
        guard let context, !isOutputClosed else { return dropOutput() }
        guard output.readableBytes > 0, context.channel.isActive else { return reportIdle() }
        let bytes = exchange(&output, with: ByteBuffer())
        let senders = exchange(&pendingSenders, with: [])
        lastWriteBytes = bytes.readableBytes
        settings.onTraffic?(0, bytes.readableBytes)
        unsentWrites += 1
        let promise = context.eventLoop.makePromise(of: Void.self)
        promise.futureResult.assumeIsolated().whenComplete { [self] _ in
            unsentWrites -= 1
            isStalling = false
            for (sender, bytes) in senders { sender.accepted(bytes) }
            reportIdle()
        }
        context.writeAndFlush(wrapOutboundOut(bytes), promise: promise)
        if isWritable, sendWindow > 0, !sendQueue.isEmpty { scheduleFlush() }
    }

    private func dropOutput() {
        output = ByteBuffer()
        for (sender, bytes) in exchange(&pendingSenders, with: []) { sender.accepted(bytes) }
    }

    private func reportIdle() {
        guard isBusy, streams.isEmpty, unsentWrites == 0, output.readableBytes == 0 else { return }
        (isBusy, hasPacedStream) = (false, false)
        service.handle(.idle)
    }

    // MARK: Closing

    /// Writes the frames that are ready, and closes the channel or its sending direction.
    package func close(mode: CloseMode = .all) {
        if let context { close(context: context, mode: mode, promise: nil) }
    }

    package func close(context: ChannelHandlerContext, mode: CloseMode, promise: EventLoopPromise<Void>?) {
        if mode != .input {
            flush()
            isOutputClosed = true
        }
        if mode != .output { isInputClosed = true }
        context.close(mode: mode, promise: promise)
    }
}

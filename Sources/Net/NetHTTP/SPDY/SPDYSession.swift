// A SPDY/3.1 client session on an upgraded HTTP connection: streams with headers, data, half-close and reset, as
// containerd's and the kubelet's streaming servers speak it. They have no flow control (their library, spdystream,
// neither sends nor obeys window updates), so back-pressure is the connection's own: pausing one stream pauses all.
// Safe from any thread; callbacks run on the connection's event loop.
import NIOCore
import Synchronization

/// The status codes of RST_STREAM that are sent.
private enum ResetStatus {
    static let refusedStream: UInt32 = 3
    static let cancel: UInt32 = 5
}

/// One stream of a session.
package final class SPDYStream: Sendable {
    private struct State {
        var receive: (@Sendable (ByteBuffer) -> Void)?
        /// Received data that was not yet passed to `receive`.
        var undelivered: [ByteBuffer] = []
        var isInputClosed = false
        var isCut = false
        var isReset = false
        var hasSentEnd = false
        var endCallbacks: [@Sendable () -> Void] = []
    }

    package let id: UInt32
    private let session: SPDYSession
    private let state = Mutex(State())

    init(id: UInt32, session: SPDYSession) {
        self.id = id
        self.session = session
    }

    /// Whether the connection has ended before the peer ended this stream, so that some of its data may be missing.
    package var isCut: Bool { state.withLock { $0.isCut } }

    /// Sends data. With `isLast`, also closes the sending side of the stream.
    package func send(_ bytes: ByteBuffer, isLast: Bool = false) {
        let isOpen = state.withLock { state -> Bool in
            guard !state.hasSentEnd, !state.isReset else { return false }
            state.hasSentEnd = isLast
            return true
        }
        guard isOpen else { return }
        var rest = bytes
        while rest.readableBytes > SPDYSession.dataBytesMax, let part = rest.readSlice(length: SPDYSession.dataBytesMax)
        {
            session.write(.data(stream: id, isLast: false, part))
        }
        session.write(.data(stream: id, isLast: isLast, rest))
    }

    /// Closes the sending side of the stream.
    package func finishSending() { send(ByteBuffer(), isLast: true) }

    /// Aborts the stream and frees its place in the session. It does not trigger `onEnd`.
    package func reset() {
        state.withLock { state in
            state.isReset = true
            (state.receive, state.endCallbacks) = (nil, [])
        }
        session.write(.reset(stream: id, status: ResetStatus.cancel))
        session.removeStream(id)
    }

    /// Receives the peer's data; data that arrived before waits.
    package func onReceive(_ callback: @escaping @Sendable (ByteBuffer) -> Void) {
        state.withLock { $0.receive = callback }
        session.runOnEventLoop { self.deliver() }
    }

    /// Calls `callback` once when the peer closed its side, reset the stream, or the connection is gone.
    package func onEnd(_ callback: @escaping @Sendable () -> Void) {
        state.withLock { $0.endCallbacks.append(callback) }
        session.runOnEventLoop { self.deliver() }
    }

    func received(_ bytes: ByteBuffer, isLast: Bool) {
        state.withLock { state in
            if bytes.readableBytes > 0 && !state.isInputClosed { state.undelivered.append(bytes) }
            if isLast { state.isInputClosed = true }
        }
        deliver()
    }

    /// Ends both directions, because the peer has reset the stream or the connection is gone.
    func ended(withConnection: Bool) {
        state.withLock { state in
            state.isCut = withConnection && !state.isInputClosed
            state.isInputClosed = true
            state.hasSentEnd = true
        }
        deliver()
    }

    private func deliver() {
        while true {
            let next = state.withLock { state -> (@Sendable (ByteBuffer) -> Void, ByteBuffer)? in
                guard let receive = state.receive, !state.undelivered.isEmpty else { return nil }
                return (receive, state.undelivered.removeFirst())
            }
            guard let (receive, bytes) = next else { break }
            receive(bytes)
        }
        let callbacks = state.withLock { state -> [@Sendable () -> Void] in
            guard state.isInputClosed, state.undelivered.isEmpty else { return [] }
            // No callback outlives the input: it usually holds the stream's owner, which holds the stream.
            defer { (state.receive, state.endCallbacks) = (nil, []) }
            return state.endCallbacks
        }
        for callback in callbacks { callback() }
    }
}

/// A SPDY client session. It opens streams and routes incoming frames to them.
package final class SPDYSession: Sendable {
    private struct State {
        var decoder = SPDYDecoder()
        var streams: [UInt32: SPDYStream] = [:]
        /// A client uses odd stream IDs.
        var nextID: UInt32 = 1
        var isClosed = false
        var closeCallbacks: [@Sendable () -> Void] = []
    }

    /// The maximum size of one frame's data.
    static let dataBytesMax = 64 << 10
    static let streamsMax = 256
    private static let streamIDMax: UInt32 = 0x7FFF_FFFF

    private let raw: RawConnection
    private let state = Mutex(State())
    private let coder: NIOLoopBound<SPDYHeaderCoder>

    /// Starts a session on the connection. May be called from any thread. Returns nil if zlib cannot allocate memory.
    package static func start(on raw: RawConnection) async -> SPDYSession? {
        await withCheckedContinuation { continuation in
            raw.eventLoop.execute {
                guard let coder = SPDYHeaderCoder() else { return continuation.resume(returning: nil) }
                let session = SPDYSession(raw, NIOLoopBound(coder, eventLoop: raw.eventLoop))
                raw.onClose { session.closed() }
                raw.onInputClosed { raw.close() }
                raw.onReceive { session.received($0) }
                continuation.resume(returning: session)
            }
        }
    }

    private init(_ raw: RawConnection, _ coder: NIOLoopBound<SPDYHeaderCoder>) {
        self.raw = raw
        self.coder = coder
    }

    /// Opens a stream with these headers (`streamType`, ...). nil when the session is closed or has too many.
    package func open(_ headers: [(String, String)]) -> SPDYStream? {
        let stream = state.withLock { state -> SPDYStream? in
            guard !state.isClosed, state.streams.count < Self.streamsMax, state.nextID < Self.streamIDMax else {
                return nil
            }
            let stream = SPDYStream(id: state.nextID, session: self)
            state.streams[stream.id] = stream
            state.nextID += 2
            return stream
        }
        guard let stream else { return nil }
        if raw.eventLoop.inEventLoop {
            sendSynStream(stream, headers)
        } else {
            raw.eventLoop.execute { self.sendSynStream(stream, headers) }
        }
        return stream
    }

    /// Sends a stream's SYN_STREAM frame. Runs on the event loop, so that header blocks are compressed in the order in
    /// which they are sent.
    private func sendSynStream(_ stream: SPDYStream, _ headers: [(String, String)]) {
        do throws(SPDYHeaderError) {
            write(.synStream(stream: stream.id, isLast: false, block: try coder.value.compress(headers)))
        } catch {
            raw.abort()
        }
    }

    /// Sends GOAWAY and closes once earlier frames are out.
    package func close() {
        write(.goAway(lastStream: 0))
        raw.close()
    }

    /// Calls `callback` exactly once when the connection is closed.
    package func onClose(_ callback: @escaping @Sendable () -> Void) {
        let shouldCallNow = state.withLock { state -> Bool in
            if !state.isClosed { state.closeCallbacks.append(callback) }
            return state.isClosed
        }
        if shouldCallNow { runOnEventLoop(callback) }
    }

    package var eventLoop: any EventLoop { raw.eventLoop }
    package var pendingBytes: Int { raw.pendingBytes }
    package var isWritable: Bool { raw.isWritable }
    package func onWritable(_ callback: @escaping @Sendable () -> Void) { raw.onWritable(callback) }
    package func pauseReading() { raw.pauseReading() }
    package func resumeReading() { raw.resumeReading() }

    func runOnEventLoop(_ callback: @escaping @Sendable () -> Void) { raw.eventLoop.execute(callback) }
    func removeStream(_ id: UInt32) { state.withLock { $0.streams[id] = nil } }

    /// A stream's data goes out after its SYN_STREAM, because both pass the event loop in order.
    func write(_ frame: SPDYFrame) {
        var encoded = ByteBuffer()
        encoded.writeSPDY(frame)
        let bytes = encoded
        if raw.eventLoop.inEventLoop { raw.send(bytes) } else { raw.eventLoop.execute { self.raw.send(bytes) } }
    }

    private func received(_ bytes: ByteBuffer) {
        state.withLock { $0.decoder.feed(bytes) }
        do throws(SPDYFrameError) {
            while let frame = try nextFrame() { handle(frame) }
        } catch {
            raw.abort()
        }
    }

    private func nextFrame() throws(SPDYFrameError) -> SPDYFrame? {
        try state.withLock { state -> Result<SPDYFrame?, SPDYFrameError> in
            do throws(SPDYFrameError) { return .success(try state.decoder.next()) } catch { return .failure(error) }
        }.get()
    }

    private func stream(_ id: UInt32) -> SPDYStream? { state.withLock { $0.streams[id] } }

    private func handle(_ frame: SPDYFrame) {
        switch frame {
        case .data(let id, let isLast, let bytes): stream(id)?.received(bytes, isLast: isLast)
        case .synReply(let id, let isLast, let block), .headers(let id, let isLast, let block):
            discardHeaderBlock(block, stream: id, isLast: isLast)
        case .synStream(let id, _, let block):
            // The peer may not open streams.
            discardHeaderBlock(block, stream: id, isLast: false)
            write(.reset(stream: id, status: ResetStatus.refusedStream))
        case .reset(let id, _):
            stream(id)?.ended(withConnection: false)
            removeStream(id)
        case .ping(let id):
            // The server's pings have even IDs, and are echoed.
            if id % 2 == 0 { write(.ping(id: id)) }
        case .settings, .windowUpdate, .goAway, .other: break
        }
    }

    /// Decompresses and discards a header block. The peer's headers are not needed, but later blocks depend on this
    /// one.
    private func discardHeaderBlock(_ block: ByteBuffer, stream id: UInt32, isLast: Bool) {
        do throws(SPDYHeaderError) {
            _ = try coder.value.decompress(block)
            if isLast { stream(id)?.received(ByteBuffer(), isLast: true) }
        } catch {
            raw.abort()
        }
    }

    private func closed() {
        let (streams, callbacks) = state.withLock { state in
            state.isClosed = true
            defer { (state.streams, state.closeCallbacks) = ([:], []) }
            return (state.streams.sorted { $0.key < $1.key }.map(\.value), state.closeCallbacks)
        }
        for stream in streams { stream.ended(withConnection: true) }
        for callback in callbacks { callback() }
    }
}

// A byte stream that was taken over from HTTP (CONNECT, Upgrade) or dialled: send, receive, half-close, pause. Safe
// from any thread; callbacks run on the connection's event loop. Reading begins when `onReceive` is set. The send
// queue has no limit of its own, so the owner must watch `pendingBytes` or `isWritable`.
import NIOCore
import Synchronization

/// An operation that is queued from any thread and executed by `RawHandler` on the event loop.
enum RawOperation: Sendable {
    case data(ByteBuffer)
    case shutdownOutput
    case close
    case cut
    case abort
    case lastWords(ByteBuffer?)
}

/// One open byte stream.
package final class RawConnection: Sendable {
    private struct State {
        var queue: [RawOperation] = []
        /// Whether a call of `drain` is pending.
        var isScheduled = false
        var isClosed = false
        var isInputClosed = false
        var isCut = false
        var isPaused = false
        var receive: (@Sendable (ByteBuffer) -> Void)?
        /// Received bytes that were not yet passed to `receive`.
        var undelivered: [ByteBuffer] = []
        var inputClosedCallbacks: [@Sendable () -> Void] = []
        var closeCallbacks: [@Sendable () -> Void] = []
        var writableCallbacks: [@Sendable () -> Void] = []
    }

    /// The number of unsent bytes above which `isWritable` is false.
    package static let highWatermarkBytes = 64 << 10

    package let eventLoop: any EventLoop
    package let remoteAddress: String
    private let handler: NIOLoopBound<RawHandler>
    private let state = Mutex(State())
    private let pendingByteCount = Atomic<Int>(0)

    /// Called on the event loop.
    init(eventLoop: any EventLoop, handler: RawHandler, remoteAddress: String) {
        self.eventLoop = eventLoop
        self.handler = NIOLoopBound(handler, eventLoop: eventLoop)
        self.remoteAddress = remoteAddress
    }

    /// Sends bytes in order; flushed once per event-loop tick. After the end it does nothing.
    package func send(_ bytes: ByteBuffer) {
        guard bytes.readableBytes > 0 else { return }
        enqueue(.data(bytes), bytes: bytes.readableBytes)
    }

    /// Half-close: earlier bytes still go out, then the peer reads the end of the stream.
    package func shutdownOutput() { enqueue(.shutdownOutput, bytes: 0) }

    /// Closes once the peer has the earlier bytes, however long it pauses. Further input is dropped.
    package func close() { enqueue(.close, bytes: 0) }

    /// Like `close`, but ends with a reset, because the stream is incomplete.
    package func cut() { enqueue(.cut, bytes: 0) }

    /// Resets the connection now.
    package func abort() { enqueue(.abort, bytes: 0) }

    /// Sets bytes that are sent before this side ends the stream, also when its server stops; nil takes them back.
    func setLastWords(_ bytes: ByteBuffer?) { enqueue(.lastWords(bytes), bytes: 0) }

    /// The bytes that were sent but that the socket has not accepted yet.
    package var pendingBytes: Int { max(0, pendingByteCount.load(ordering: .relaxed)) }
    package var isWritable: Bool { pendingBytes < Self.highWatermarkBytes }
    package var isClosed: Bool { state.withLock { $0.isClosed } }
    /// Whether the input has ended by a failure, so that some of it may be missing.
    package var isCut: Bool { state.withLock { $0.isCut } }

    /// Receives the bytes. Reading starts with this call.
    package func onReceive(_ callback: @escaping @Sendable (ByteBuffer) -> Void) {
        state.withLock { $0.receive = callback }
        runOnEventLoop {
            self.deliver()
            // `closed` has run already, and the callback may hold the connection.
            self.state.withLock { if $0.isClosed { $0.receive = nil } }
        }
    }

    /// Calls `callback` once when the peer half-closed (also before `onClose` when it closed altogether).
    package func onInputClosed(_ callback: @escaping @Sendable () -> Void) {
        state.withLock { $0.inputClosedCallbacks.append(callback) }
        runOnEventLoop { self.deliver() }
    }

    /// Calls `callback` exactly once when the connection is closed.
    package func onClose(_ callback: @escaping @Sendable () -> Void) {
        let shouldCallNow = state.withLock { state -> Bool in
            if !state.isClosed { state.closeCallbacks.append(callback) }
            return state.isClosed
        }
        if shouldCallNow { eventLoop.execute(callback) }
    }

    /// Calls `callback` once, as soon as the connection is writable or closed.
    package func onWritable(_ callback: @escaping @Sendable () -> Void) {
        state.withLock { $0.writableCallbacks.append(callback) }
        eventLoop.execute { self.notifyWriters() }
    }

    /// Stops reading; at most one read that is in progress still arrives.
    package func pauseReading() { state.withLock { $0.isPaused = true } }

    package func resumeReading() {
        state.withLock { $0.isPaused = false }
        runOnEventLoop { self.deliver() }
    }

    private func runOnEventLoop(_ callback: @escaping @Sendable () -> Void) { eventLoop.execute(callback) }

    private func enqueue(_ operation: RawOperation, bytes: Int) {
        let needsTask = state.withLock { state -> Bool in
            guard !state.isClosed else { return false }
            pendingByteCount.wrappingAdd(bytes, ordering: .relaxed)
            state.queue.append(operation)
            defer { state.isScheduled = true }
            return !state.isScheduled
        }
        if needsTask { eventLoop.execute { self.drain() } }
    }

    private func drain() {
        let batch = state.withLock { state -> [RawOperation] in
            state.isScheduled = false
            defer { state.queue = [] }
            return state.queue
        }
        handler.value.perform(batch)
    }
}

// Called by the handler, on the event loop.
extension RawConnection {
    /// Whether the owner can take bytes now.
    var wantsInput: Bool { state.withLock { $0.receive != nil && !$0.isPaused && !$0.isInputClosed } }

    func received(_ bytes: ByteBuffer) {
        state.withLock { $0.undelivered.append(bytes) }
        deliver()
    }

    func inputClosed() {
        state.withLock { $0.isInputClosed = true }
        deliver()
    }

    /// A failure after the end of the input takes nothing from it.
    func failed() { state.withLock { if !$0.isInputClosed { $0.isCut = true } } }

    /// Delivers waiting bytes while the owner accepts them, then asks for more.
    func deliver() {
        while true {
            let next = state.withLock { state -> (@Sendable (ByteBuffer) -> Void, ByteBuffer)? in
                guard let receive = state.receive, !state.isPaused || state.isClosed, !state.undelivered.isEmpty else {
                    return nil
                }
                return (receive, state.undelivered.removeFirst())
            }
            guard let (receive, bytes) = next else { break }
            receive(bytes)
        }
        reportInputClosed()
        if wantsInput { handler.value.readIfNeeded() }
    }

    private func reportInputClosed() {
        let callbacks = state.withLock { state -> [@Sendable () -> Void] in
            guard state.isInputClosed, state.undelivered.isEmpty else { return [] }
            defer { state.inputClosedCallbacks = [] }
            return state.inputClosedCallbacks
        }
        for callback in callbacks { callback() }
    }

    /// Records that the socket has accepted this many bytes.
    func accepted(_ bytes: Int) {
        pendingByteCount.wrappingSubtract(bytes, ordering: .relaxed)
        notifyWriters()
    }

    private func notifyWriters() {
        let isBelowLowWatermark = pendingBytes <= Self.highWatermarkBytes / 2
        let callbacks = state.withLock { state -> [@Sendable () -> Void] in
            guard isBelowLowWatermark || state.isClosed else { return [] }
            defer { state.writableCallbacks = [] }
            return state.writableCallbacks
        }
        for callback in callbacks { callback() }
    }

    /// The channel is gone. The second call does nothing.
    func closed() {
        let callbacks = state.withLock { state -> [@Sendable () -> Void]? in
            guard !state.isClosed else { return nil }
            state.isClosed = true
            state.isInputClosed = true
            state.isPaused = false
            state.queue = []
            defer { state.closeCallbacks = [] }
            return state.closeCallbacks
        }
        guard let callbacks else { return }
        deliver()
        notifyWriters()
        for callback in callbacks { callback() }
        state.withLock { state in
            state.receive = nil
            state.inputClosedCallbacks = []
        }
    }
}

// The object through which a service responds to a request, from any thread. Operations are queued under a lock and run
// on the event loop, with one wake-up and one flush per batch; on the loop itself they run directly. It counts the
// bytes that the socket has not accepted yet, so that callers can limit what a slow client holds.
import NIOCore
import Synchronization

/// Answers one request. Calls after the end, or after the client went away, do nothing.
package final class HTTPResponseWriter: Sendable {
    private struct State {
        var queue: [ResponseOperation] = []
        /// Whether a call of `drain` is pending.
        var isScheduled = false
        var isFinished = false
        var status: Int?
        var closeCallbacks: [@Sendable () -> Void] = []
        var writableCallbacks: [@Sendable () -> Void] = []
        var sentCallbacks: [@Sendable () -> Void] = []
    }

    package let eventLoop: any EventLoop
    /// The HTTP/1.1 connection or HTTP/2 stream that executes the operations.
    private let sink: NIOLoopBound<any ResponseSink>
    /// The number of pending bytes at which `isWritable` becomes false.
    private let highWatermark: Int
    private let state = Mutex(State())
    private let pendingByteCount = Atomic<Int>(0)
    private let webSocketKey: String?

    /// Must be called on the event loop. `webSocketKey` is set if the request is a valid WebSocket handshake.
    init(eventLoop: any EventLoop, sink: any ResponseSink, highWatermark: Int, webSocketKey: String?) {
        self.webSocketKey = webSocketKey
        self.eventLoop = eventLoop
        self.sink = NIOLoopBound(sink, eventLoop: eventLoop)
        self.highWatermark = highWatermark
    }

    /// Sends a complete response, and sets its `content-length`.
    package func send(status: Int, headers: [(String, String)], body: ByteBuffer) {
        send(HTTPServerResponse(status: status, headers: headers, body: body))
    }

    package func send(_ response: HTTPServerResponse) {
        enqueue(.complete(response), bytes: response.body.readableBytes)
    }

    /// Begins a streamed response (chunked in HTTP/1.1). `isPaced` says that the service writes only while the response
    /// is writable. It then holds little memory, so its client may pause for longer than `writeTimeout`.
    package func sendHead(status: Int, headers: [(String, String)], isPaced: Bool = true) {
        enqueue(.head(status: status, headers: headers, isPaced: isPaced), bytes: 0)
    }

    /// Appends to a streamed response. Writes are flushed once per event-loop tick. A caller that writes to many
    /// responses at once passes a `batch`.
    package func write(_ bytes: ByteBuffer, batch: ResponseBatch? = nil) {
        guard bytes.readableBytes > 0 else { return }
        enqueue(.data(bytes), bytes: bytes.readableBytes, batch: batch)
    }

    /// Ends a streamed response.
    package func end() { enqueue(.end, bytes: 0) }

    /// Aborts: HTTP/2 resets the stream, HTTP/1.1 closes the connection.
    package func reset() { enqueue(.reset, bytes: 0) }

    /// Bytes of the response that the socket has not taken yet.
    package var pendingBytes: Int { max(0, pendingByteCount.load(ordering: .relaxed)) }

    package var isWritable: Bool { pendingBytes < highWatermark }

    /// Calls `callback` once, on the event loop and never from within this call. If the response is writable or
    /// finished, that happens right away. Otherwise it waits until `pendingBytes` is down to half of `highWatermark`,
    /// or the response finishes.
    package func onWritable(_ callback: @escaping @Sendable () -> Void) {
        let shouldCallNow = state.withLock { state -> Bool in
            if state.isFinished || isWritable { return true }
            state.writableCallbacks.append(callback)
            return false
        }
        // A stored callback gets one check now, in case the pending bytes have dropped in the meantime.
        if shouldCallNow { eventLoop.execute(callback) } else { eventLoop.execute { self.notifyWriters() } }
    }

    /// Calls `callback` exactly once: when the client went away or the response is complete. It is released then, so it
    /// may hold the writer. A weak reference would slow down every later retain and release of the writer.
    package func onClose(_ callback: @escaping @Sendable () -> Void) {
        let shouldCallNow = state.withLock { state -> Bool in
            if !state.isFinished { state.closeCallbacks.append(callback) }
            return state.isFinished
        }
        if shouldCallNow { eventLoop.execute(callback) }
    }

    /// Whether the response is complete or the client gone: nothing more can be sent.
    package var isFinished: Bool { state.withLock { $0.isFinished } }

    /// The status of the response; nil if no head was sent.
    package var status: Int? { state.withLock { $0.status } }

    /// Calls `callback` exactly once: when the client has taken the whole response, or is gone.
    package func onSent(_ callback: @escaping @Sendable () -> Void) {
        let shouldCallNow = state.withLock { state -> Bool in
            if state.isFinished && pendingBytes == 0 { return true }
            state.sentCallbacks.append(callback)
            return false
        }
        if shouldCallNow { eventLoop.execute(callback) }
    }

    /// Whether `upgradeToWebSocket` can take the connection over.
    package var isWebSocketHandshake: Bool { webSocketKey != nil }

    /// HTTP/1.1 only: takes the connection over as a WebSocket with this subprotocol (nil: none). A request that cannot
    /// become one is answered with 400.
    package func upgradeToWebSocket(
        protocol name: String?, headers: [(String, String)] = [],
        _ handler: @escaping @Sendable (WebSocketConnection) -> Void
    ) {
        guard let webSocketKey else {
            return send(
                status: 400, headers: [], body: ByteBuffer(string: "the request is not a WebSocket handshake\n"))
        }
        var allHeaders = headers
        allHeaders.append(("upgrade", "websocket"))
        allHeaders.append(("connection", "Upgrade"))
        allHeaders.append(("sec-websocket-accept", WebSocketHandshake.accept(webSocketKey)))
        if let name { allHeaders.append(("sec-websocket-protocol", name)) }
        upgradeToRaw(status: 101, headers: allHeaders) { raw in
            handler(WebSocketConnection(raw, role: .server, selectedProtocol: name))
        }
    }

    /// HTTP/1.1 only: answers with `status` (101, or 200 to CONNECT) and hands the connection over as raw bytes. On
    /// HTTP/2 the request is answered with 400.
    package func upgradeToRaw(
        status: Int, headers: [(String, String)], _ handler: @escaping @Sendable (RawConnection) -> Void
    ) {
        enqueue(.upgrade(status: status, headers: headers, handler), bytes: 0)
    }

    /// The way in which `enqueue` gets an operation executed.
    private enum Dispatch {
        /// The response has already finished.
        case dropped
        /// A task that will run the queue is already scheduled.
        case queued
        /// The operation is queued, and a task to run the queue must be scheduled.
        case needsTask
        /// The caller is on the event loop and nothing is queued, so the operation runs at once.
        case direct
    }

    /// Runs or queues an operation. Its body size, `bytes`, counts as pending until the sink calls `accepted`.
    private func enqueue(_ operation: ResponseOperation, bytes: Int, batch: ResponseBatch? = nil) {
        let dispatch = state.withLock { state -> Dispatch in
            if state.isFinished { return .dropped }
            if let status = operation.status, state.status == nil { state.status = status }
            pendingByteCount.wrappingAdd(bytes, ordering: .relaxed)
            if !state.isScheduled && state.queue.isEmpty && eventLoop.inEventLoop { return .direct }
            state.queue.append(operation)
            if state.isScheduled { return .queued }
            state.isScheduled = true
            return .needsTask
        }
        switch dispatch {
        case .dropped, .queued: break
        case .needsTask: if let batch { batch.add(self) } else { eventLoop.execute { self.drain() } }
        case .direct:
            sink.value.perform(operation, of: self)
            if case .data = operation { sink.value.flushSoon() } else { sink.value.flushNow() }
        }
    }

    /// Runs the queued operations, on the event loop.
    func drain() {
        let batch = state.withLock { state -> [ResponseOperation] in
            state.isScheduled = false
            let batch = state.queue
            state.queue = []
            return batch
        }
        for operation in batch { sink.value.perform(operation, of: self) }
        sink.value.flushNow()
    }

    /// Called by the sink when the socket has accepted this many body bytes, or they were dropped.
    package func accepted(_ bytes: Int) {
        pendingByteCount.wrappingSubtract(bytes, ordering: .relaxed)
        notifyWriters()
    }

    /// Called by the sink for an operation that it skipped because the response has ended.
    func dropped(_ operation: ResponseOperation) { accepted(operation.bodyBytes) }

    /// Runs the `onWritable` and `onSent` callbacks that are due. It waits for half of `highWatermark`, so that a woken
    /// writer has room for more than one write. That never delays `onSent`, which needs 0 pending bytes.
    private func notifyWriters() {
        guard pendingBytes <= highWatermark / 2 else { return }
        let callbacks = state.withLock { state -> [@Sendable () -> Void] in
            let sent = removeSentCallbacks(&state)
            return state.writableCallbacks.isEmpty ? sent : exchange(&state.writableCallbacks, with: []) + sent
        }
        for callback in callbacks { callback() }
    }

    /// Removes and returns the `onSent` callbacks if the response is finished and fully sent.
    private func removeSentCallbacks(_ state: inout State) -> [@Sendable () -> Void] {
        guard state.isFinished, pendingBytes == 0 else { return [] }
        defer { state.sentCallbacks = [] }
        return state.sentCallbacks
    }

    /// Called by the sink, on the event loop, when nothing more can be sent. A second call does nothing.
    func finish() {
        let callbacks = state.withLock { state -> [@Sendable () -> Void] in
            guard !state.isFinished else { return [] }
            state.isFinished = true
            for operation in state.queue { pendingByteCount.wrappingSubtract(operation.bodyBytes, ordering: .relaxed) }
            state.queue = []
            let callbacks = state.writableCallbacks + state.closeCallbacks + removeSentCallbacks(&state)
            state.writableCallbacks = []
            state.closeCallbacks = []
            return callbacks
        }
        for callback in callbacks { callback() }
    }
}

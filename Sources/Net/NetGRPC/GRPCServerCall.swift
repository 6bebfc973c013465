// The server side of one gRPC call, as a service sees it. It is thread-safe, and callbacks run on the stream's event
// loop. Reading begins with `onMessage`. Nothing is sent after the status.
import Protobuf
import NIOCore
import NIOHPACK
import NetPKI
import Synchronization

/// Answers calls. One object serves all connections of a server.
package protocol GRPCService: Sendable {
    /// Called on the event loop when a call's headers have arrived. It must not block. For an unknown path, it should
    /// finish the call with `.unimplemented`.
    func handle(_ call: GRPCServerCall)
}

/// The transport of a call's messages: a stream of a connection, or a caller in this process. Confined to its event
/// loop.
protocol GRPCServerTransport: AnyObject {
    /// Sends messages and the final status, in order.
    func perform(_ operations: [GRPCServerOutgoing])
    /// Tells the transport that the call may want input again (see `wantsInput`). A stream then returns the received
    /// bytes to the client's flow-control window, so that the client can send more.
    func readIfNeeded()
    /// Ends the call at once and drops waiting answers.
    func abort()
}

enum GRPCServerOutgoing: Sendable {
    case message(GRPCServerMessage)
    case finish(GRPCStatus, GRPCMetadata)
}

/// A response message: bytes that several calls may share, followed by one varint field of this call, such as a watch
/// ID. The field is omitted if `value` is 0.
package struct GRPCServerMessage: Sendable {
    var bytes: [UInt8]
    /// The field's protobuf tag.
    var tag: UInt64 = 0
    var value: UInt64 = 0

    package init(bytes: [UInt8], tag: UInt64 = 0, value: UInt64 = 0) {
        self.bytes = bytes
        self.tag = tag
        self.value = value
    }

    var count: Int { value == 0 ? bytes.count : bytes.count + Varint.size(tag) + Varint.size(value) }

    /// The bytes of the message, with this call's own field.
    var serialized: [UInt8] {
        guard value != 0 else { return bytes }
        var buffer = ByteBuffer()
        writeCallField(&buffer)
        return bytes + buffer.readableBytesView
    }

    func write(_ buffer: inout ByteBuffer) {
        buffer.writeBytes(bytes)
        writeCallField(&buffer)
    }

    /// Writes this call's own field.
    func writeCallField(_ buffer: inout ByteBuffer) {
        guard value != 0 else { return }
        Varint.write(tag) { buffer.writeInteger($0) }
        Varint.write(value) { buffer.writeInteger($0) }
    }
}

/// One call on the server.
package final class GRPCServerCall: Sendable {
    private struct State {
        var queue: [GRPCServerOutgoing] = []
        /// Whether a `drain` of `queue` is due.
        var isScheduled = false
        /// The status is queued.
        var isFinished = false
        /// The status was sent, or the client has gone.
        var isClosed = false
        var isInputEnded = false
        var isPaused = false
        /// See `releaseInput`.
        var isInputReleased = false
        /// The request messages that the service has not been given yet.
        var waiting = CircularBuffer<[UInt8]>()
        var messageHandler: (@Sendable ([UInt8]) -> Void)?
        var endCallbacks: [@Sendable () -> Void] = []
        var closeCallbacks: [@Sendable () -> Void] = []
        var writableCallbacks: [@Sendable () -> Void] = []
        var outcome: (@Sendable (GRPCCode) -> Void)?
    }

    /// The number of unsent bytes above which `isWritable` is false.
    package static let highWatermarkBytes = 256 << 10

    /// `/package.Service/Method`.
    package let path: String
    package var metadata: GRPCMetadata {
        fields.filter { !$0.name.hasPrefix(":") }.map { ($0.name, $0.value) }
    }
    /// When the client's deadline ends; nil without one.
    package let deadline: NIODeadline?
    package let clientCertificate: ClientCertificate?
    package var eventLoop: any EventLoop { outbox.eventLoop }
    private let fields: HPACKHeaders
    /// Wakes the event loop once for all calls of a connection that send from other threads.
    private let outbox: GRPCOutbox
    private let stream: NIOLoopBound<any GRPCServerTransport>
    private let state = Mutex(State())
    private let pendingByteCount = Atomic<Int>(0)

    init(
        path: String, fields: HPACKHeaders, deadline: NIODeadline?, clientCertificate: ClientCertificate?,
        outbox: GRPCOutbox, stream: NIOLoopBound<any GRPCServerTransport>
    ) {
        self.path = path
        self.fields = fields
        self.deadline = deadline
        self.clientCertificate = clientCertificate
        self.outbox = outbox
        self.stream = stream
    }

    /// The first value of a metadata field.
    package func metadata(_ name: String) -> String? { name.hasPrefix(":") ? nil : fields.first(name: name) }

    /// Sends one response message.
    package func send(_ message: [UInt8]) {
        enqueue(.message(GRPCServerMessage(bytes: message)), bytes: message.count)
    }

    /// Sends one response message: bytes that other calls may send, too, without a copy, followed by one integer field
    /// of this call.
    package func send(_ shared: [UInt8], field: Int, _ value: Int64) {
        // A protobuf tag is the field number, shifted left by 3 bits for the wire type (0, a varint).
        let message = GRPCServerMessage(
            bytes: shared, tag: UInt64(UInt32(truncatingIfNeeded: field)) << 3, value: UInt64(bitPattern: value))
        enqueue(.message(message), bytes: message.count)
    }

    /// Ends the call with this status (OK by default). Only the first counts.
    package func finish(_ status: GRPCStatus = GRPCStatus(.ok), trailers: GRPCMetadata = []) {
        enqueue(.finish(status, trailers), bytes: 0)
    }

    /// One message and OK.
    package func reply(_ message: [UInt8]) {
        send(message)
        finish()
    }

    /// Ends the call at once and drops waiting answers, for a client that does not read them. It gets the status
    /// `resourceExhausted`.
    package func abort() {
        onLoop { self.stream.value.abort() }
    }

    /// The response bytes that the transport has not sent yet.
    package var pendingBytes: Int { max(0, pendingByteCount.load(ordering: .relaxed)) }
    package var isWritable: Bool { pendingBytes < Self.highWatermarkBytes }
    package var isClosed: Bool { state.withLock { $0.isClosed } }

    /// Receives the request messages in order. Reading starts with this call.
    package func onMessage(_ callback: @escaping @Sendable ([UInt8]) -> Void) {
        state.withLock { $0.messageHandler = callback }
        onLoop { self.deliver() }
    }

    /// Like `onMessage`, with backpressure for calls that answer each message: while the client does not read its
    /// responses, no message is delivered and its flow-control window stays closed.
    package func onMessageWhileWritable(_ callback: @escaping @Sendable ([UInt8]) -> Void) {
        onMessage { message in
            callback(message)
            guard !self.isWritable else { return }
            self.pauseReading()
            self.onWritable { self.resumeReading() }
        }
    }

    /// Calls `callback` once when the client has sent its last message.
    package func onEnd(_ callback: @escaping @Sendable () -> Void) {
        state.withLock { $0.endCallbacks.append(callback) }
        onLoop { self.deliver() }
    }

    /// A unary call: calls `callback` with the one message; anything else is refused.
    package func onUnary(_ callback: @escaping @Sendable ([UInt8]) -> Void) {
        let box = UnaryBox()
        onMessage { message in
            if !box.fill(message) { self.finish(GRPCStatus(.internal, "more than one request message")) }
        }
        onEnd {
            if let message = box.take() {
                callback(message)
            } else {
                self.finish(GRPCStatus(.internal, "no request message"))
            }
        }
    }

    /// Calls `callback` exactly once: when the status was sent or the client went away.
    package func onClose(_ callback: @escaping @Sendable () -> Void) {
        let isAlreadyClosed = state.withLock { state -> Bool in
            if !state.isClosed { state.closeCallbacks.append(callback) }
            return state.isClosed
        }
        if isAlreadyClosed { eventLoop.execute(callback) }
    }

    /// Calls `callback` exactly once, on any thread, with the call's status code, or with `.cancelled` if the client
    /// went away first. Set it as soon as the call begins. `callback` must return quickly.
    package func onOutcome(_ callback: @escaping @Sendable (GRPCCode) -> Void) {
        state.withLock { $0.outcome = callback }
    }

    /// Calls `callback` once, on the event loop, when `pendingBytes` is at most half of `highWatermarkBytes` or the
    /// call is closed. This is stricter than `isWritable`, so that a woken writer has room for more than one message.
    package func onWritable(_ callback: @escaping @Sendable () -> Void) {
        state.withLock { $0.writableCallbacks.append(callback) }
        eventLoop.execute { self.wakeWriters() }
    }

    package func pauseReading() { state.withLock { $0.isPaused = true } }

    package func resumeReading() {
        state.withLock { $0.isPaused = false }
        eventLoop.execute { self.deliver() }
    }

    /// Returns the call's received bytes to the client's flow-control window now. Normally the last bytes of a request
    /// stay counted until its call ends, which bounds the requests in progress on a connection. A call that stays open
    /// for long, such as one that waits for a lock, uses this so that it does not hold up other calls.
    package func releaseInput() {
        state.withLock { $0.isInputReleased = true }
        onLoop { self.stream.value.readIfNeeded() }
    }

    private func onLoop(_ body: @escaping @Sendable () -> Void) {
        if eventLoop.inEventLoop { body() } else { eventLoop.execute(body) }
    }

    private func enqueue(_ outgoing: GRPCServerOutgoing, bytes: Int) {
        var outcome: (@Sendable (GRPCCode) -> Void)?
        let needsScheduling = state.withLock { state -> Bool in
            guard !state.isClosed, !state.isFinished else { return false }
            if case .finish = outgoing {
                state.isFinished = true
                (outcome, state.outcome) = (state.outcome, nil)
            }
            pendingByteCount.wrappingAdd(bytes, ordering: .relaxed)
            state.queue.append(outgoing)
            defer { state.isScheduled = true }
            return !state.isScheduled
        }
        if case .finish(let status, _) = outgoing { outcome?(status.code) }
        guard needsScheduling else { return }
        if eventLoop.inEventLoop { drain() } else { outbox.post(self) }
    }

    /// Passes the queued responses to the transport. Runs on the event loop.
    func drain() {
        let batch = state.withLock { state -> [GRPCServerOutgoing] in
            state.isScheduled = false
            defer { state.queue = [] }
            return state.queue
        }
        stream.value.perform(batch)
    }
}

/// Holds the one request message of a unary call.
private final class UnaryBox: Sendable {
    private let message = Mutex<[UInt8]?>(nil)

    /// Stores the message; returns false if the box already has one.
    func fill(_ bytes: [UInt8]) -> Bool {
        message.withLock { message in
            guard message == nil else { return false }
            message = bytes
            return true
        }
    }

    /// Returns the message, which stays in the box; nil if none has arrived.
    func take() -> [UInt8]? { message.withLock { $0 } }
}

// Called by the stream handler, on the event loop.
extension GRPCServerCall {
    /// Whether received bytes are returned to the client's flow-control window. After the end of the request they are
    /// held until the call ends or `releaseInput` is called, which bounds the requests in progress.
    var wantsInput: Bool {
        state.withLock { $0.messageHandler != nil && !$0.isPaused && (!$0.isInputEnded || $0.isInputReleased) }
    }

    func received(_ message: [UInt8]) {
        state.withLock { $0.waiting.append(message) }
        deliver()
    }

    func inputEnded() {
        state.withLock { $0.isInputEnded = true }
        deliver()
    }

    /// Gives the service the waiting messages, and then the end of the request if that has arrived.
    func deliver() {
        while true {
            let next = state.withLock { state -> (@Sendable ([UInt8]) -> Void, [UInt8])? in
                guard let handler = state.messageHandler, !state.isPaused, !state.waiting.isEmpty else { return nil }
                return (handler, state.waiting.removeFirst())
            }
            guard let (handler, message) = next else { break }
            handler(message)
        }
        let callbacks = state.withLock { state -> [@Sendable () -> Void] in
            guard state.isInputEnded, state.waiting.isEmpty else { return [] }
            defer { state.endCallbacks = [] }
            return state.endCallbacks
        }
        for callback in callbacks { callback() }
        if wantsInput { stream.value.readIfNeeded() }
    }

    /// Reports that the transport has sent this many response bytes.
    package func accepted(_ bytes: Int) {
        pendingByteCount.wrappingSubtract(bytes, ordering: .relaxed)
        wakeWriters()
    }

    private func wakeWriters() {
        let isBelowLowWatermark = pendingBytes <= Self.highWatermarkBytes / 2
        let callbacks = state.withLock { state -> [@Sendable () -> Void] in
            guard isBelowLowWatermark || state.isClosed else { return [] }
            defer { state.writableCallbacks = [] }
            return state.writableCallbacks
        }
        for callback in callbacks { callback() }
    }

    /// Called when the stream is gone or the status was sent. Further calls do nothing.
    func closed() {
        var outcome: (@Sendable (GRPCCode) -> Void)?
        let callbacks = state.withLock { state -> [@Sendable () -> Void] in
            guard !state.isClosed else { return [] }
            state.isClosed = true
            (outcome, state.outcome) = (state.outcome, nil)
            state.queue = []
            state.messageHandler = nil
            state.endCallbacks = []
            defer { state.closeCallbacks = [] }
            return state.closeCallbacks
        }
        outcome?(.cancelled)
        wakeWriters()
        for callback in callbacks { callback() }
    }
}

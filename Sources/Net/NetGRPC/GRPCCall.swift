// The client side of one gRPC call: sends messages, receives messages, and ends with one status. It is thread-safe,
// with one reader. Reading from the connection pauses while too many received messages wait. It never delivers a
// message after the end.
import NIOCore
import Synchronization

/// A streaming call. Cancel it, or read it to the end.
package final class GRPCCall: Sendable {
    /// The result of `next`: a message, nil at the end of a successful call, or the failing status.
    typealias Outcome = Result<[UInt8]?, GRPCStatus>

    private struct State {
        /// The received messages. Those before `readIndex` have been read.
        var messages: [[UInt8]] = []
        var readIndex = 0
        var bufferedBytes = 0
        var end: Result<Void, GRPCStatus>?
        var waiter: CheckedContinuation<Outcome, Never>?
        var transport: (any GRPCClientTransport)?
        /// The outgoing items that wait for the stream to open.
        var outbox: [GRPCOutgoing] = []
        var deadline: Scheduled<Void>?
    }

    let path: String
    let metadata: GRPCMetadata
    let timeout: TimeAmount?
    /// Reading from the stream pauses while this many received bytes are unread.
    private let bytesMax: Int
    private let state = Mutex(State())

    init(path: String, metadata: GRPCMetadata, timeout: TimeAmount?, bytesMax: Int) {
        self.path = path
        self.metadata = metadata
        self.timeout = timeout
        self.bytesMax = bytesMax
    }

    /// Sends one message.
    package func send(_ message: [UInt8]) { post(.message(message)) }

    /// Signals that no more messages follow.
    package func finishSending() { post(.end) }

    /// Ends the call; `next` throws `.cancelled`.
    package func cancel() { fail(GRPCStatus(.cancelled, "cancelled by the caller")) }

    /// The next response message; nil after OK. Throws the status otherwise.
    package func next() async throws(GRPCStatus) -> [UInt8]? {
        let outcome = await withTaskCancellationHandler {
            await withCheckedContinuation { continuation in
                if let outcome = take(orWait: continuation) { continuation.resume(returning: outcome) }
            }
        } onCancel: {
            self.cancel()
        }
        return try outcome.get()
    }

    /// Returns the next outcome if there is one. Otherwise stores the continuation for later, and returns nil.
    private func take(orWait continuation: CheckedContinuation<Outcome, Never>) -> Outcome? {
        let (outcome, transport) = state.withLock { state -> (Outcome?, (any GRPCClientTransport)?) in
            if state.readIndex < state.messages.count {
                let message = state.messages[state.readIndex]
                state.readIndex += 1
                let wasFull = state.bufferedBytes >= bytesMax
                state.bufferedBytes -= message.count
                if state.readIndex == state.messages.count { (state.messages, state.readIndex) = ([], 0) }
                return (.success(message), wasFull && state.bufferedBytes < bytesMax ? state.transport : nil)
            }
            if let end = state.end { return (end.map { nil }, nil) }
            precondition(state.waiter == nil, "a GRPCCall has one reader")
            state.waiter = continuation
            return (nil, nil)
        }
        transport?.resumeReading()
        return outcome
    }

    private func post(_ outgoing: GRPCOutgoing) {
        let transport = state.withLock { state -> (any GRPCClientTransport)? in
            guard state.end == nil else { return nil }
            if state.transport == nil { state.outbox.append(outgoing) }
            return state.transport
        }
        transport?.send(outgoing)
    }

    /// Stores the timer of the timeout, so that it is cancelled when the call ends.
    func setDeadline(_ task: Scheduled<Void>) {
        let hasEnded = state.withLock { state -> Bool in
            if state.end == nil { state.deadline = task }
            return state.end != nil
        }
        if hasEnded { task.cancel() }
    }
}

enum GRPCOutgoing: Sendable {
    case message([UInt8])
    case end
}

/// The interface through which a call drives its stream. It may be called from any thread.
protocol GRPCClientTransport: Sendable {
    func send(_ outgoing: GRPCOutgoing)
    func resumeReading()
    func cancel()
}

// Called by the connection.
extension GRPCCall {
    var isEnded: Bool { state.withLock { $0.end != nil } }
    var hasBufferSpace: Bool { state.withLock { $0.bufferedBytes < bytesMax } }

    /// Connects the call to its open stream, and sends the queued messages. Meanwhile messages from other threads keep
    /// queueing, so that the end of a request cannot overtake an earlier message.
    func attach(_ transport: any GRPCClientTransport) {
        while true {
            let (batch, isEnded) = state.withLock { state -> ([GRPCOutgoing], Bool) in
                guard state.end == nil else { return ([], true) }
                if state.outbox.isEmpty { state.transport = transport }
                defer { state.outbox = [] }
                return (state.outbox, false)
            }
            if isEnded { return transport.cancel() }
            if batch.isEmpty { return }
            for outgoing in batch { transport.send(outgoing) }
        }
    }

    func received(_ message: [UInt8]) {
        let waiter = state.withLock { state -> CheckedContinuation<Outcome, Never>? in
            guard state.end == nil else { return nil }
            if let waiter = state.waiter {
                state.waiter = nil
                return waiter
            }
            state.messages.append(message)
            state.bufferedBytes += message.count
            return nil
        }
        waiter?.resume(returning: .success(message))
    }

    /// Ends the call because its stream has ended or could not be opened.
    func ended(_ outcome: Result<Void, GRPCStatus>) { _ = end(outcome) }

    /// Ends the call from this side, and resets its stream.
    func fail(_ status: GRPCStatus) { end(.failure(status))?.cancel() }

    /// Ends the call if it has not ended yet, and returns its open stream. A stream that opens later sees that the call
    /// is over.
    private func end(_ outcome: Result<Void, GRPCStatus>) -> (any GRPCClientTransport)? {
        let ended = state.withLock { state -> State? in
            guard state.end == nil else { return nil }
            let previous = state
            state.end = outcome
            (state.transport, state.waiter, state.deadline) = (nil, nil, nil)
            state.outbox = []
            return previous
        }
        ended?.deadline?.cancel()
        ended?.waiter?.resume(returning: outcome.map { nil })
        return ended?.transport
    }
}

// A streamed request or response body: a bounded buffer between the event loop and one reading task. A slow reader
// pauses the socket, and a dropped stream cancels the request. It buffers at most its limit plus one read.
import NIOCore
import Synchronization

/// An asynchronous sequence of body chunks with one reader. Dropping it ends the request.
package final class HTTPBodyStream: AsyncSequence, Sendable {
    package typealias Element = ByteBuffer

    let buffer: BodyBuffer

    init(_ buffer: BodyBuffer) { self.buffer = buffer }

    deinit { buffer.cancel() }

    /// The next chunk; nil at the end of the body.
    package func next() async throws(HTTPClientError) -> ByteBuffer? {
        let buffer = buffer
        let outcome = await withTaskCancellationHandler {
            await withCheckedContinuation { continuation in
                if let available = buffer.next(orWait: continuation) { continuation.resume(returning: available) }
            }
        } onCancel: {
            buffer.cancel()
        }
        return try outcome.get()
    }

    /// Ends the request: HTTP/2 resets the stream, HTTP/1.1 closes the connection.
    package func cancel() { buffer.cancel() }

    /// The whole rest of the body; throws `.tooLarge` above `bytesMax`.
    package func collect(bytesMax: Int) async throws(HTTPClientError) -> ByteBuffer {
        var body = ByteBuffer()
        while let chunk = try await next() {
            guard body.readableBytes + chunk.readableBytes <= bytesMax else { throw .tooLarge(bytesMax) }
            if body.readableBytes == 0 { body = chunk } else { body.writeImmutableBuffer(chunk) }
        }
        return body
    }

    package struct AsyncIterator: AsyncIteratorProtocol {
        let stream: HTTPBodyStream

        package mutating func next() async throws -> ByteBuffer? { try await stream.next() }
    }

    package func makeAsyncIterator() -> AsyncIterator { AsyncIterator(stream: self) }
}

/// The buffer behind an `HTTPBodyStream`. The connection pushes chunks into it, and the reader takes them.
final class BodyBuffer: Sendable {
    typealias Outcome = Result<ByteBuffer?, HTTPClientError>

    private struct State {
        var chunks: [ByteBuffer] = []
        /// The index of the first unread chunk.
        var readIndex = 0
        var bufferedBytes = 0
        /// How the body ended; nil while more may come.
        var end: Result<Void, HTTPClientError>?
        var waiter: CheckedContinuation<Outcome, Never>?
        var wantsMore: (@Sendable () -> Void)?
        var cancel: (@Sendable () -> Void)?
    }

    private let bytesMax: Int
    private let state = Mutex(State())

    init(bytesMax: Int) { self.bytesMax = bytesMax }

    /// Registers the connection's callbacks: `wantsMore` resumes reading, and `cancel` aborts the request. Calls
    /// `cancel` at once if the body has already ended.
    func attach(wantsMore: @escaping @Sendable () -> Void, cancel: @escaping @Sendable () -> Void) {
        let hasEnded = state.withLock { state -> Bool in
            guard state.end == nil else { return true }
            state.wantsMore = wantsMore
            state.cancel = cancel
            return false
        }
        if hasEnded { cancel() }
    }

    /// Whether the connection may read on.
    var hasRoom: Bool { state.withLock { $0.bufferedBytes < bytesMax || $0.end != nil } }

    func push(_ bytes: ByteBuffer) {
        guard bytes.readableBytes > 0 else { return }
        let waiter = state.withLock { state -> CheckedContinuation<Outcome, Never>? in
            guard state.end == nil else { return nil }
            if let waiter = state.waiter {
                state.waiter = nil
                return waiter
            }
            state.chunks.append(bytes)
            state.bufferedBytes += bytes.readableBytes
            return nil
        }
        waiter?.resume(returning: .success(bytes))
    }

    func finish(_ outcome: Result<Void, HTTPClientError>) {
        let waiter = state.withLock { state -> CheckedContinuation<Outcome, Never>? in
            guard state.end == nil else { return nil }
            state.end = outcome
            state.wantsMore = nil
            state.cancel = nil
            defer { state.waiter = nil }
            return state.waiter
        }
        waiter?.resume(returning: outcome.map { nil })
    }

    /// Returns the next chunk or the end of the body. If neither is there yet, returns nil and resumes `continuation`
    /// later.
    func next(orWait continuation: CheckedContinuation<Outcome, Never>) -> Outcome? {
        let (outcome, resumeReading) = state.withLock { state -> (Outcome?, (@Sendable () -> Void)?) in
            if state.readIndex < state.chunks.count {
                let chunk = state.chunks[state.readIndex]
                state.readIndex += 1
                let wasFull = state.bufferedBytes >= bytesMax
                state.bufferedBytes -= chunk.readableBytes
                // Free the chunks that were read, also if a slow reader never empties the array.
                if state.readIndex * 2 >= state.chunks.count {
                    state.chunks.removeFirst(state.readIndex)
                    state.readIndex = 0
                }
                let hasRoomAgain = wasFull && state.bufferedBytes < bytesMax
                return (.success(chunk), hasRoomAgain ? state.wantsMore : nil)
            }
            if let end = state.end { return (end.map { nil }, nil) }
            precondition(state.waiter == nil, "an HTTPBodyStream has one reader")
            state.waiter = continuation
            return (nil, nil)
        }
        resumeReading?()
        return outcome
    }

    func cancel(_ reason: HTTPClientError = .closed("cancelled by the caller")) {
        let cancel = state.withLock { $0.cancel }
        finish(.failure(reason))
        cancel?()
    }
}

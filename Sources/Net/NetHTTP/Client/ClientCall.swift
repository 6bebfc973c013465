// One HTTP client request in flight: its deadline, its outcome, and whether it may be retried. The caller's task, the
// pool and the connection's event loop share it. It resumes the caller exactly once.
import NIOCore
import NIOHTTP1
import Synchronization

package final class ClientCall: Sendable {
    typealias Outcome = Result<HTTPClientStream, HTTPClientError>

    private struct State {
        var continuation: CheckedContinuation<Outcome, Never>?
        var outcome: Outcome?
        var deadline: Scheduled<Void>?
        var attempts = 0
        var hasUploadBegun = false
        var hasFailed = false
    }

    let request: HTTPClientRequest
    /// The headers to send: those of `request` plus the client's defaults.
    let headers: [(String, String)]
    /// The buffer for the response body.
    let body: BodyBuffer
    /// Whether the deadline also covers the response body, and not only the head.
    private let deadlineCoversBody: Bool
    /// Whether the call ends when it gets a connection, without a request.
    let onlyConnects: Bool
    private let state = Mutex(State())

    static let attemptsMax = 3

    package init(
        _ request: HTTPClientRequest, headers: [(String, String)], bufferBytesMax: Int, deadlineCoversBody: Bool,
        onlyConnects: Bool = false
    ) {
        self.onlyConnects = onlyConnects
        self.request = request
        self.headers = headers
        self.deadlineCoversBody = deadlineCoversBody
        body = BodyBuffer(bytesMax: bufferBytesMax)
    }

    /// Whether the call failed before its response began.
    var hasFailed: Bool { state.withLock { $0.hasFailed } }

    /// Registers the caller, which is resumed with the response head or an error.
    func wait(_ continuation: CheckedContinuation<Outcome, Never>) {
        let existingOutcome = state.withLock { state -> Outcome? in
            if state.outcome == nil { state.continuation = continuation }
            return state.outcome
        }
        if let existingOutcome { continuation.resume(returning: existingOutcome) }
    }

    /// Stores the scheduled timeout, so that it can be cancelled when the call ends.
    func setDeadline(_ task: Scheduled<Void>) {
        let hasAlreadyFailed = state.withLock { state -> Bool in
            if !state.hasFailed { state.deadline = task }
            return state.hasFailed
        }
        if hasAlreadyFailed { task.cancel() }
    }

    func received(status: Int, headers: HTTPHeaders, version: Int) {
        let stream = HTTPClientStream(status: status, headers: headers, version: version, body: HTTPBodyStream(body))
        resumeCaller(.success(stream), cancelsDeadline: !deadlineCoversBody)
    }

    /// Records that the response body is complete, or that the request failed.
    func ended(_ outcome: Result<Void, HTTPClientError>) {
        body.finish(outcome)
        if case .failure(let error) = outcome { resumeCaller(.failure(error), cancelsDeadline: true) }
        cancelDeadline()
    }

    /// Aborts the call: the caller's task was cancelled, the deadline passed, or the client was shut down.
    func fail(_ error: HTTPClientError) {
        resumeCaller(.failure(error), cancelsDeadline: true)
        body.cancel(error)
        cancelDeadline()
    }

    /// True when another attempt may be made after a failure before the response head.
    /// `wasSent` is false if the server cannot have seen the request.
    func mayRetry(wasSent: Bool) -> Bool {
        let isIdempotent = request.method == "GET" || request.method == "HEAD"
        return state.withLock { state in
            guard state.outcome == nil, !state.hasFailed, !state.hasUploadBegun, state.attempts < Self.attemptsMax
            else {
                return false
            }
            return !wasSent || isIdempotent
        }
    }

    /// Sends the streamed body piece by piece; the next piece is taken when the connection has accepted the last one.
    /// `send` gets nil at the end; `onFailure` is called when the body does not arrive whole.
    func upload(
        _ stream: HTTPBodyStream, send: @escaping @Sendable (ByteBuffer?) -> EventLoopFuture<Void>,
        onFailure: @escaping @Sendable () -> Void
    ) {
        state.withLock { $0.hasUploadBegun = true }
        Task {
            do {
                while let piece = try await stream.next() { try await send(piece).get() }
                try await send(nil).get()
            } catch {
                onFailure()
            }
        }
    }

    func countAttempt() { state.withLock { $0.attempts += 1 } }

    /// Resumes the caller with the response head or an error. Only the first call counts.
    private func resumeCaller(_ outcome: Outcome, cancelsDeadline: Bool) {
        let continuation = state.withLock { state -> CheckedContinuation<Outcome, Never>? in
            guard state.outcome == nil else { return nil }
            state.outcome = outcome
            if case .failure = outcome { state.hasFailed = true }
            defer { state.continuation = nil }
            return state.continuation
        }
        if cancelsDeadline { cancelDeadline() }
        continuation?.resume(returning: outcome)
        // Drops this reference to the stream, so that the request is cancelled if the caller drops the body.
        if case .success = outcome { state.withLock { $0.outcome = .failure(.closed("already answered")) } }
    }

    private func cancelDeadline() {
        let task = state.withLock { state -> Scheduled<Void>? in
            defer { state.deadline = nil }
            return state.deadline
        }
        task?.cancel()
    }
}

// The API as the test's own commands see it. Their requests wait while a planned fault strikes masters, because a
// `kubectl create` that fails with its master says nothing about the operator.
import API
import NetHTTP
import Synchronization

final class Shelter: HTTPService {
    private let upstream: Upstream
    private let state: Mutex<(closings: Int, requests: Int)> = Mutex((0, 0))
    private let lastFailure: Mutex<String?> = Mutex(nil)

    init(_ upstream: Upstream) { self.upstream = upstream }

    /// The last write that the masters have left without a clear answer.
    var failure: String? { lastFailure.withLock { $0 } }

    /// Holds new requests back, and returns when those under way have their answers, or after 5 s. A request may wait
    /// for a webhook of the operator, whose write waits for this.
    func close() async throws {
        state.withLock { $0.closings += 1 }
        _ = try await poll(milliseconds: 5000) { state.withLock { $0.requests == 0 } }
    }

    func open() { state.withLock { $0.closings -= 1 } }

    func respond(to request: HTTPRequest, _ response: HTTPResponseWriter) {
        Task {
            do {
                while !enter() {
                    if response.isFinished { return }
                    try await Task.sleep(for: .milliseconds(50))
                }
                defer { state.withLock { $0.requests -= 1 } }
                try await serve(request, response)
            } catch {
                let isSafe = request.method == "GET" || (error as? HTTPClientError)?.isSafeToRepeat == true
                if !isSafe { lastFailure.withLock { $0 = "\(APICall(request)): no master answered" } }
                response.refuse(
                    Status.serviceUnavailable("no master answers: \(error)", retryAfterSeconds: isSafe ? 1 : nil))
            }
        }
    }

    private func enter() -> Bool {
        state.withLock { state in
            if state.closings == 0 { state.requests += 1 }
            return state.closings == 0
        }
    }

    /// A watch whose master fails ends in order, so that its client resumes it.
    private func serve(_ request: HTTPRequest, _ response: HTTPResponseWriter) async throws {
        guard APICall(request).verb == .watch, request.upgradeProtocol == nil else {
            let (call, status) = (APICall(request), try await upstream.relay(request, response))
            if call.isWrite, status == 504 { lastFailure.withLock { $0 = "\(call): \(status)" } }
            return
        }
        let stream = try await upstream.open(request, response)
        Task {
            defer { response.end() }
            guard stream.status == 200 else { return try await response.finish(with: stream) }
            var frames = WatchFrames(stream.watchEncoding)
            for try await chunk in stream.body {
                if let events = frames.take(chunk) { response.write(events) }
                await response.waitUntilWritable()
            }
        }
    }
}

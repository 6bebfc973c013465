// Runs a file operation on a user-supplied path on its own thread, with a timeout. A dead network file system can block
// a thread in the kernel forever, and the worker's other threads must never be affected.
import CLinux
import Glibc
import Synchronization
import System

package enum TimedFileOperation {
    /// The limit on concurrent operations, including hung ones. Beyond it, new operations fail with EAGAIN.
    static let threadsMax = 64
    package static let secondsMax: Int64 = 110

    private static let running = Atomic<Int>(0)

    /// Runs `body` on a new thread and returns its result. Throws ETIMEDOUT after `seconds`; the thread then keeps
    /// running, and its result is discarded. `operation` and `path` are used only in error messages.
    package static func run<Value: Sendable>(
        _ operation: String, _ path: String, seconds: Int64 = secondsMax, _ body: @escaping @Sendable () throws -> Value
    ) async throws -> Value {
        guard running.add(1, ordering: .relaxed).newValue <= threadsMax else {
            running.subtract(1, ordering: .relaxed)
            throw FileError(operation, path, EAGAIN)
        }
        let firstResult = FirstResult<Value>()
        let timer = Task {
            do { try await Task.sleep(for: .seconds(seconds)) } catch { return }
            firstResult.complete(.failure(FileError(operation, path, ETIMEDOUT)))
        }
        defer { timer.cancel() }
        return try await withCheckedThrowingContinuation { continuation in
            firstResult.wait(continuation)
            let isStarted = startThread {
                let result = Result { try body() }
                running.subtract(1, ordering: .relaxed)
                firstResult.complete(result)
            }
            guard !isStarted else { return }
            running.subtract(1, ordering: .relaxed)
            firstResult.complete(.failure(FileError(operation, path, EAGAIN)))
        }
    }

    private final class Work {
        let body: () -> Void
        init(_ body: @escaping () -> Void) { self.body = body }
    }

    private static func startThread(_ body: @escaping @Sendable () -> Void) -> Bool {
        let work = Unmanaged.passRetained(Work(body))
        let code = tern_start_thread(
            { raw in
                if let raw { Unmanaged<Work>.fromOpaque(raw).takeRetainedValue().body() }
            }, work.toOpaque())
        if code != 0 { work.release() }
        return code == 0
    }

    /// Delivers the first result to the waiter exactly once, even if the result arrives before the waiter does.
    private final class FirstResult<Value: Sendable>: Sendable {
        private struct State {
            var waiter: CheckedContinuation<Value, any Error>?
            var first: Result<Value, any Error>?
        }
        private let state = Mutex(State())

        func wait(_ continuation: CheckedContinuation<Value, any Error>) {
            let first = state.withLock { state in
                if state.first == nil { state.waiter = continuation }
                return state.first
            }
            if let first { continuation.resume(with: first) }
        }

        func complete(_ result: Result<Value, any Error>) {
            let waiting = state.withLock { state in
                defer { state.waiter = nil }
                if state.first == nil { state.first = result }
                return state.waiter
            }
            waiting?.resume(with: result)
        }
    }
}

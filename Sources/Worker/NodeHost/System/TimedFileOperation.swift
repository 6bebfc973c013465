// Runs a file operation on a user-supplied path on its own thread, with a timeout. A dead network file system can block
// a thread in the kernel forever, and the worker's other threads must never be affected. No operation starts
// beside an equal one that has timed out and not ended, so a dead server holds a bounded number of threads.
import Glibc
import Synchronization
import System

package enum TimedFileOperation {
    /// The limit on concurrent operations, including hung ones. Beyond it, new operations fail with EAGAIN. It leaves
    /// room although every pod of a full node waits for several dead paths.
    static let threadsMax = 2048
    package static let secondsMax: Int64 = 110

    /// What makes two operations equal.
    private struct Key: Hashable {
        var operation: String
        var path: String
        var scope: String
    }

    /// The operations whose thread has not ended.
    private struct Attempts {
        private var running: [UInt64: (key: Key, isOverdue: Bool)] = [:]
        private var nextID: UInt64 = 0

        mutating func begin(_ key: Key) -> Result<UInt64, FileError> {
            if running.values.contains(where: { $0.isOverdue && $0.key == key }) {
                return .failure(FileError(key.operation, key.path, EALREADY))
            }
            guard running.count < TimedFileOperation.threadsMax else {
                return .failure(FileError(key.operation, key.path, EAGAIN))
            }
            nextID += 1
            running[nextID] = (key, false)
            return .success(nextID)
        }

        mutating func markOverdue(_ id: UInt64) { running[id]?.isOverdue = true }
        mutating func end(_ id: UInt64) { running[id] = nil }
    }
    private static let attempts = Mutex(Attempts())

    /// Runs `body` on a new thread and returns its result. Throws ETIMEDOUT after `seconds`; the thread then keeps
    /// running, and its result is discarded. Until it ends, calls with the same `operation`, `path` and `scope` throw
    /// EALREADY. Errors name the first two; give a `scope` where those could be equal for unrelated work.
    package static func run<Value: Sendable>(
        _ operation: String, _ path: String, scope: String = "", seconds: Int64 = secondsMax,
        _ body: @escaping @Sendable () throws -> Value
    ) async throws -> Value {
        let key = Key(operation: operation, path: path, scope: scope)
        let id: UInt64 = try attempts.withLock { $0.begin(key) }.get()
        let firstResult = FirstResult<Value>()
        let timer = Task {
            do { try await Task.sleep(for: .seconds(seconds)) } catch { return }
            attempts.withLock { $0.markOverdue(id) }
            firstResult.complete(.failure(FileError(operation, path, ETIMEDOUT)))
        }
        defer { timer.cancel() }
        return try await withCheckedThrowingContinuation { continuation in
            firstResult.wait(continuation)
            let failure = OwnThread.start {
                let result = Result { try body() }
                attempts.withLock { $0.end(id) }
                firstResult.complete(result)
            }
            guard failure != 0 else { return }
            attempts.withLock { $0.end(id) }
            firstResult.complete(.failure(FileError(operation, path, EAGAIN)))
        }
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

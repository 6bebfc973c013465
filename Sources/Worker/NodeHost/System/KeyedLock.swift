// An async lock for each key. Tasks with the same key run one at a time, in order of arrival; tasks with different keys
// run concurrently.
import Synchronization

package final class KeyedLock: Sendable {
    /// The waiting tasks for each key that is currently locked.
    private let waiting = Mutex<[String: [CheckedContinuation<Void, Never>]]>([:])

    package init() {}

    /// Runs `body` when all earlier work on `key` has ended.
    package func withLock<Value: Sendable>(
        _ key: String, _ body: @Sendable () async throws -> Value
    ) async throws -> Value {
        await acquire(key)
        defer { release(key) }
        return try await body()
    }

    private func acquire(_ key: String) async {
        await withCheckedContinuation { continuation in
            let isAcquired = waiting.withLock { waiting in
                guard waiting[key] != nil else {
                    waiting[key] = []
                    return true
                }
                waiting[key]?.append(continuation)
                return false
            }
            if isAcquired { continuation.resume() }
        }
    }

    private func release(_ key: String) {
        let next = waiting.withLock { waiting -> CheckedContinuation<Void, Never>? in
            guard var rest = waiting[key], !rest.isEmpty else {
                waiting[key] = nil
                return nil
            }
            let next = rest.removeFirst()
            waiting[key] = rest
            return next
        }
        next?.resume()
    }
}

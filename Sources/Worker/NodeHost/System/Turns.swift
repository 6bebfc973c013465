// Runs tasks with the same key one at a time, in order of arrival. Tasks with different keys run concurrently.
import Synchronization

package final class Turns: Sendable {
    /// The waiting tasks for each key that is currently locked.
    private let waiting = Mutex<[String: [CheckedContinuation<Void, Never>]]>([:])

    package init() {}

    /// Runs `body` when all earlier work on `key` has ended.
    package func pass<Value: Sendable>(
        _ key: String, _ body: @Sendable () async throws -> Value
    ) async throws -> Value {
        await begin(key)
        defer { end(key) }
        return try await body()
    }

    private func begin(_ key: String) async {
        await withCheckedContinuation { continuation in
            let isNow = waiting.withLock { waiting in
                guard waiting[key] != nil else {
                    waiting[key] = []
                    return true
                }
                waiting[key]?.append(continuation)
                return false
            }
            if isNow { continuation.resume() }
        }
    }

    private func end(_ key: String) {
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

// An async counting semaphore. Work that finds no free permit waits, in order of arrival.
import Synchronization

package final class AsyncSemaphore: Sendable {
    private struct State {
        var free: Int
        var waiting: [CheckedContinuation<Void, Never>] = []
    }
    private let state: Mutex<State>

    package init(_ count: Int) { state = Mutex(State(free: count)) }

    /// Waits for a free permit, and holds it while `body` runs.
    package func withPermit<Value: Sendable>(_ body: @Sendable () async -> Value) async -> Value {
        await acquire()
        defer { release() }
        return await body()
    }

    /// Waits for a free permit, which the caller must `release`.
    package func acquire() async {
        await withCheckedContinuation { continuation in
            let isAcquired = state.withLock { state in
                guard state.free == 0 else {
                    state.free -= 1
                    return true
                }
                state.waiting.append(continuation)
                return false
            }
            if isAcquired { continuation.resume() }
        }
    }

    package func release() {
        let next = state.withLock { state -> CheckedContinuation<Void, Never>? in
            guard !state.waiting.isEmpty else {
                state.free += 1
                return nil
            }
            return state.waiting.removeFirst()
        }
        next?.resume()
    }
}

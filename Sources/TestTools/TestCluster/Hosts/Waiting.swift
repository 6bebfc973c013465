// Waits with a limit. Each of them ends with an error when its task is cancelled.
import NIOPosix
import Polling

/// Returns whether the condition held in time.
func poll(milliseconds: Int, until isDone: () async throws -> Bool) async throws -> Bool {
    try await Wait(.milliseconds(milliseconds), every: .milliseconds(50)).until(isDone)
}

/// Repeats a step that a working cluster allows. After two minutes it throws `failure` with the last error.
func insist<Value>(_ failure: String, _ step: () async throws -> Value) async throws -> Value {
    do { return try await Wait(seconds: 120, every: .milliseconds(100)).insist(step) } catch {
        throw error is CancellationError ? error : TestObstacle("\(failure): \(error)")
    }
}

/// Runs a step that blocks, so that it does not hold up the proxies of other rounds. It also runs in a cancelled task.
func onThread<Value: Sendable>(_ step: @escaping @Sendable () -> Value) async -> Value {
    await withCheckedContinuation { continuation in
        NIOThreadPool.singleton.submit { _ in continuation.resume(returning: step()) }
    }
}

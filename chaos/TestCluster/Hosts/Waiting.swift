// Waits with a limit. Each of them ends with an error when its task is cancelled.

/// Returns whether the condition held in time.
func poll(milliseconds: Int, until isDone: () async throws -> Bool) async throws -> Bool {
    let deadline = ContinuousClock.now + .milliseconds(milliseconds)
    while try await !isDone() {
        guard .now < deadline else { return false }
        try await Task.sleep(for: .milliseconds(50))
    }
    return true
}

/// Repeats a step that a working cluster allows. After two minutes it throws `failure` with the last error.
func insist<Value>(_ failure: String, _ step: () async throws -> Value) async throws -> Value {
    let deadline = ContinuousClock.now + .seconds(120)
    while true {
        do { return try await step() } catch {
            guard .now < deadline else { throw TestObstacle("\(failure): \(error)") }
        }
        try await Task.sleep(for: .milliseconds(100))
    }
}

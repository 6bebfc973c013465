// The one wait. No test here depends on how long a wait takes.
import Polling
import Program
import Testing

@Suite struct WaitTests {
    private let patient = Wait(seconds: 3600, every: .milliseconds(1))

    @Test func `a wait without time makes one attempt`() async throws {
        var attempts = 0
        let held = try await Wait(.zero).until {
            attempts += 1
            return false
        }
        #expect(!held && attempts == 1)
        #expect(Wait(.zero).blocking { true } && !Wait(.zero).blocking { false })
    }

    @Test func `a wait returns the first value, and passes over errors only if told so`() async throws {
        var attempts = 0
        let value = try await patient.insist(while: { "\($0)" == "not yet" }) {
            attempts += 1
            guard attempts == 3 else { throw CommandFailure("not yet") }
            return attempts
        }
        #expect(value == 3)
        await #expect(throws: CommandFailure.self) {
            try await patient.insist(while: { _ in false }) { throw CommandFailure("no") }
        }
        await #expect(throws: CommandFailure.self) { try await patient.until { throw CommandFailure("no") } }
    }

    @Test func `a cancelled wait ends`() async {
        let task = Task { [patient] in try await patient.insist { throw CommandFailure("never") } }
        task.cancel()
        await #expect(throws: CancellationError.self) { try await task.value }
    }
}

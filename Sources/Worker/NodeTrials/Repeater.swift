// Repeats a step that blocks on a thread of its own, so that it delays no other part of the worker.
import Glibc
import NodeHost
import NodeSetup
import Polling
import Synchronization

package enum Repeater {
    private final class Switch: Sendable { let isOn = Atomic(true) }

    /// Runs until the task is cancelled, and does not wait for the last step. Only the thread sees the state that
    /// `begin` returns. `step` returns the time from its own start to the start of the next step.
    package static func run<State>(
        _ begin: @escaping @Sendable () -> State, step: @escaping @Sendable (inout State) -> Duration
    ) async throws(WorkerError) {
        let running = Switch()
        defer { running.isOn.store(false, ordering: .relaxed) }
        let failure = OwnThread.start {
            var state = begin()
            while running.isOn.load(ordering: .relaxed) {
                let began = ContinuousClock.now
                let next = began + step(&state)
                usleep(UInt32(max(0, (next - .now) / .microseconds(1))))
            }
        }
        guard failure == 0 else { throw WorkerError("no thread: \(String(cString: strerror(failure)))") }
        await Wait.untilCancelled()
    }
}

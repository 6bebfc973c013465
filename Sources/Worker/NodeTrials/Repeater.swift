// Repeats a step that blocks on a thread of its own, so that it delays no other part of the worker.
import CLinux
import Glibc
import NodeSetup
import Polling
import Synchronization

package enum Repeater {
    private final class Switch: Sendable { let isOn = Atomic(true) }

    private final class Work {
        let body: () -> Void
        init(_ body: @escaping () -> Void) { self.body = body }
    }

    /// Runs until the task is cancelled, and does not wait for the last step. Only the thread sees the state that
    /// `begin` returns. `step` returns the time from its own start to the start of the next step.
    package static func run<State>(
        _ begin: @escaping @Sendable () -> State, step: @escaping @Sendable (inout State) -> Duration
    ) async throws(WorkerError) {
        let running = Switch()
        defer { running.isOn.store(false, ordering: .relaxed) }
        try startThread {
            var state = begin()
            while running.isOn.load(ordering: .relaxed) {
                let began = ContinuousClock.now
                let next = began + step(&state)
                usleep(UInt32(max(0, (next - .now) / .microseconds(1))))
            }
        }
        await Wait.untilCancelled()
    }

    private static func startThread(_ body: @escaping () -> Void) throws(WorkerError) {
        let work = Unmanaged.passRetained(Work(body))
        let code = tern_start_thread(
            { raw in
                if let raw { Unmanaged<Work>.fromOpaque(raw).takeRetainedValue().body() }
            }, work.toOpaque())
        guard code != 0 else { return }
        work.release()
        throw WorkerError("no thread: \(String(cString: strerror(code)))")
    }
}

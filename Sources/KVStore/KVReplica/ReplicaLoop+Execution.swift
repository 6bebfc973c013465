// Runs expensive commands on a separate thread. They can take seconds, and the event loop must keep responding.
import KVCore
import NIOCore
import System

extension ReplicaLoop {
    /// Executes on another thread, so that other members still hear from this one.
    func execute(_ execution: Execution) {
        let thread = executor ?? WorkerThread("apply")
        executor = thread
        thread.submit { [self] in
            let done = execution.run()
            eventLoop.execute { [self] in
                guard !isEnded else { return }
                let before = core.state
                core.wake(at: Clock.milliseconds())
                core.executed(done)
                pump()
                // The old state's memory is freed there, too.
                thread.submit { withExtendedLifetime(before) {} }
            }
        }
    }

    /// Does not wait for the running execution: its result is no longer needed.
    func endExecution() {
        _ = executor?.end(within: 0)
        executor = nil
    }
}

// Runs expensive commands on a separate thread. They can take seconds, and the event loop must keep responding.
import KVCore
import NIOCore
import System

extension ReplicaLoop {
    /// Runs the command on the `apply` thread, so that the event loop keeps exchanging heartbeats meanwhile.
    func execute(_ execution: Execution) {
        let thread = executor ?? WorkerThread("apply")
        executor = thread
        thread.submit { [self] in
            let result = execution.run()
            eventLoop.execute { [self] in
                guard !isEnded else { return }
                let oldState = core.state
                // Gives the core the current time, in case the loop was idle.
                core.wake(at: Clock.milliseconds())
                core.executed(result)
                processOutputs()
                // Frees the old state on the `apply` thread too, because freeing a large tree takes long.
                thread.submit { withExtendedLifetime(oldState) {} }
            }
        }
    }

    /// Ends the `apply` thread without waiting for a running command, whose result is no longer needed.
    func endExecution() {
        _ = executor?.end(within: 0)
        executor = nil
    }
}

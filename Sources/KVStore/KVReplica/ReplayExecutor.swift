// The thread on which watches replay history from disk. A replay takes one step for each piece of history, and in a
// shared pool it would wait for the whole queue at each step. Here it waits only for one step of each other replay.
// No other work may run on this thread.

/// Runs the tasks of all replays, which may block on the disk.
final class ReplayExecutor: TaskExecutor {
    static let shared: ReplayExecutor = ReplayExecutor()
    private let thread: WorkerThread = WorkerThread("replay")

    func enqueue(_ job: consuming ExecutorJob) {
        let job = UnownedJob(job)
        thread.submit { job.runSynchronously(on: self.asUnownedTaskExecutor()) }
    }
}

// A dedicated event loop that also runs Swift tasks, for latency-critical work. All other tasks share one thread per
// CPU, where a task that computes for long or blocks on the disk delays those behind it.
import Glibc
import NIOCore
import NIOPosix

package final class UrgentLoop: TaskExecutor {
    package let group = MultiThreadedEventLoopGroup(numberOfThreads: 1)
    private let eventLoop: any EventLoop
    /// The thread's niceness. It takes precedence over threads with the usual 0, in this process and others.
    package static let niceness: Int32 = -10

    package init() {
        eventLoop = group.next()
        eventLoop.execute { Self.raiseThreadPriority() }
    }

    /// Raises the priority of the calling thread only (ID 0 on Linux), not of threads that it creates. Without
    /// permission it has no effect.
    package static func raiseThreadPriority(toNiceness niceness: Int32 = niceness) {
        let resetsOnFork: Int32 = 0x4000_0000  // SCHED_RESET_ON_FORK
        var defaultParameters = sched_param()
        guard sched_setscheduler(0, SCHED_OTHER | resetsOnFork, &defaultParameters) == 0 else { return }
        _ = setpriority(__priority_which_t(PRIO_PROCESS.rawValue), 0, niceness)
    }

    package func enqueue(_ job: consuming ExecutorJob) {
        let job = UnownedJob(job)
        eventLoop.execute { [self] in job.runSynchronously(on: asUnownedTaskExecutor()) }
    }

    /// Sleeps for `time`, and throws if the task is cancelled. Uses the loop's timer, because `Task.sleep` would resume
    /// on a shared thread.
    package func pause(for time: TimeAmount) async throws {
        let wakeUp = eventLoop.makePromise(of: Void.self)
        let timer = eventLoop.scheduleTask(in: time) { wakeUp.succeed() }
        try await withTaskCancellationHandler {
            try await wakeUp.futureResult.get()
        } onCancel: {
            timer.cancel()
            wakeUp.fail(CancellationError())
        }
    }
}

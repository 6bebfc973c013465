// Batches the Lease renewals of many nodes, so that they share Raft rounds. A round costs the masters more than the
// renewal itself, and a short delay does a kubelet no harm. A renewal that arrives alone is not delayed.
import NIOCore
import Synchronization

package final class LeaseRenewalBatcher: Sendable {
    /// The longest delay of a renewal.
    package static let interval = TimeAmount.milliseconds(100)

    /// The renewals that wait for the end of the current interval; nil while no interval runs.
    private let waiting = Mutex<[Renewal]?>(nil)

    /// A struct, because Swift would wrap a bare closure again at each access of the lock.
    private struct Renewal {
        let start: @Sendable () -> Void
    }

    private let executor: (any TaskExecutor)?

    /// `executor` is the one that runs the renewals' tasks. A batch is started there too, so that no task runs before
    /// all of them are queued.
    package init(executor: (any TaskExecutor)? = nil) { self.executor = executor }

    /// Calls `start` at once if no interval runs, and starts one. Otherwise it calls `start` when the interval ends.
    package func join(timerOn eventLoop: any EventLoop, _ start: @escaping @Sendable () -> Void) {
        let isFirst = waiting.withLock { waiting in
            // Has no effect while no interval runs.
            waiting?.append(Renewal(start: start))
            guard waiting == nil else { return false }
            waiting = []
            return true
        }
        guard isFirst else { return }
        startInterval(eventLoop)
        start()
    }

    /// The number of renewals that wait.
    package var count: Int { waiting.withLock { $0?.count ?? 0 } }

    private func startInterval(_ eventLoop: any EventLoop) {
        // The future also completes when the event loop shuts down, so no renewal waits forever.
        eventLoop.scheduleTask(in: Self.interval) {}.futureResult.whenComplete { [self] _ in
            let due = waiting.withLock { waiting in
                // Another interval follows only if renewals waited in this one.
                defer { waiting = waiting?.isEmpty == false ? [] : nil }
                return waiting ?? []
            }
            if due.isEmpty { return }
            startInterval(eventLoop)
            Task(executorPreference: executor) { for renewal in due { renewal.start() } }
        }
    }
}

// Batches the Lease renewals of many nodes, so that they share Raft rounds. A round costs the masters more than the
// renewal itself, and a short delay does a kubelet no harm. A renewal that arrives alone is not delayed.
//
// A kubelet times its next renewal from the response. If one batch answered a whole backlog at once, all these nodes
// would come back at once, every 10 s. So batches are small, and follow each other.
import NIOCore
import Synchronization

package final class LeaseRenewalBatcher: Sendable {
    /// The time after which the next batch starts, even if it is not full or the previous one has not finished.
    package static let interval = TimeAmount.milliseconds(100)
    package static let batchSize = 64
    /// At the end of an interval, at least one in this many waiting renewals starts. So a slow disk, which lets few
    /// batches finish, does not limit their rate.
    private static let backlogDivisor = 4

    /// Starts a renewal, which must call `finished` once.
    package typealias Start = @Sendable (_ finished: @escaping @Sendable () -> Void) -> Void

    /// A struct, because Swift would wrap a bare closure again at each access of the lock.
    private struct Renewal {
        let start: Start
    }

    private struct State {
        var isIntervalRunning = false
        var waiting = CircularBuffer<Renewal>()
        /// The number of the latest batch, and how many of its renewals have not finished.
        var batch = 0
        var unfinished = 0

        mutating func takeBatch(of size: Int) -> Batch {
            let renewals = Array(waiting.prefix(size))
            waiting.removeFirst(renewals.count)
            (batch, unfinished) = (batch + 1, renewals.count)
            return (batch, renewals)
        }

        /// The next batch, if it is full and the latest one has finished.
        mutating func takeFullBatch() -> Batch? {
            let size = LeaseRenewalBatcher.batchSize
            return unfinished == 0 && waiting.count >= size ? takeBatch(of: size) : nil
        }
    }

    private typealias Batch = (number: Int, renewals: [Renewal])

    private let state = Mutex(State())
    private let executor: (any TaskExecutor)?

    /// `executor` is the one that runs the renewals' tasks. A batch is started there too, so that no task runs before
    /// all of them are queued.
    package init(executor: (any TaskExecutor)? = nil) { self.executor = executor }

    /// Calls `start` at once if no interval runs, and starts one. Otherwise it calls `start` with the next batch.
    package func join(timerOn eventLoop: any EventLoop, _ start: @escaping Start) {
        let (isFirst, batch) = state.withLock { state -> (Bool, Batch?) in
            defer { state.isIntervalRunning = true }
            guard state.isIntervalRunning else { return (true, nil) }
            state.waiting.append(Renewal(start: start))
            return (false, state.takeFullBatch())
        }
        guard isFirst else { return run(batch) }
        startInterval(eventLoop)
        start {}
    }

    /// The number of renewals that wait.
    package var count: Int { state.withLock { $0.waiting.count } }

    private func startInterval(_ eventLoop: any EventLoop) {
        // The future also completes when the event loop shuts down, so no renewal waits forever.
        eventLoop.scheduleTask(in: Self.interval) {}.futureResult.whenComplete { [self] _ in
            let batch = state.withLock { state in
                // Another interval follows only if renewals waited in this one.
                state.isIntervalRunning = !state.waiting.isEmpty
                let size = max(Self.batchSize, state.waiting.count / Self.backlogDivisor)
                return state.isIntervalRunning ? state.takeBatch(of: size) : nil
            }
            guard let batch else { return }
            startInterval(eventLoop)
            run(batch)
        }
    }

    private func run(_ batch: Batch?) {
        guard let (number, renewals) = batch else { return }
        Task(executorPreference: executor) {
            for renewal in renewals { renewal.start { self.finishRenewal(ofBatch: number) } }
        }
    }

    private func finishRenewal(ofBatch number: Int) {
        let next = state.withLock { state in
            if state.batch == number { state.unfinished -= 1 }
            return state.takeFullBatch()
        }
        run(next)
    }
}

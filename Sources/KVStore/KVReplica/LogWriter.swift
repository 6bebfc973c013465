// The thread that writes the Raft log. Saves that queue up while the disk is busy form the next batch. A snapshot is
// installed before the log is reset to it. On a full disk the write is retried; any other failure ends the process.
import Glibc
import KVCore
import KVDisk
import Raft
import Synchronization
import System

/// The log's thread.
package final class LogWriter: Sendable {
    private enum Step {
        case save(ReplicaSave)
        /// Marks the current state database as corrupt.
        case distrust
        /// Other work on the data directory that must precede the later steps. It reports its own failures.
        case other(@Sendable () -> Void)
    }
    private struct Queue {
        var steps: [Step] = []
        /// Whether `drain` is queued or running on the thread.
        var isScheduled = false
    }
    private let log: LogStore
    private let state: Mutex<StateStore?>
    private let thread = WorkerThread("log", niceness: WorkerThread.urgentNiceness)
    /// The metric for the durations of saves.
    private let syncs: DurationHistogram
    private let queue = Mutex(Queue())
    private let saved: @Sendable (SaveID, _ count: Int, _ seconds: Double) -> Void
    private let failed: @Sendable (DiskError) -> Void
    /// Set by `end` when the remaining work is to be dropped.
    private let isAbandoned = Atomic<Bool>(false)

    /// `state` is nil while the database is being read; `use` provides it later. After each batch, `saved` gets the ID
    /// of its last save, the number of saves and the seconds they took. Both callbacks run on the log's thread.
    package init(
        log: LogStore, state: StateStore?, syncs: DurationHistogram,
        saved: @escaping @Sendable (SaveID, Int, Double) -> Void,
        failed: @escaping @Sendable (DiskError) -> Void
    ) {
        self.log = log
        self.state = Mutex(state)
        self.syncs = syncs
        self.saved = saved
        self.failed = failed
    }

    /// Provides the state database, into which snapshots from the leader are installed.
    func use(_ store: StateStore) { state.withLock { $0 = store } }

    private func requireStateStore() throws(DiskError) -> StateStore {
        guard let store = state.withLock({ $0 }) else { throw .failed("state.sqlite is not open") }
        return store
    }

    package func submit(_ save: ReplicaSave) { add(.save(save)) }

    /// Marks the current state as corrupt, in order with the queued saves. The mark covers the states of all earlier
    /// saves; a snapshot in a later save replaces the corrupt state.
    package func distrustState() { add(.distrust) }

    /// Runs `work` on the log's thread, before all saves, marks and compactions that are submitted later.
    func run(_ work: @escaping @Sendable () -> Void) { add(.other(work)) }

    private func add(_ step: Step) {
        let needsScheduling = queue.withLock { queue in
            queue.steps.append(step)
            defer { queue.isScheduled = true }
            return !queue.isScheduled
        }
        if needsScheduling { thread.submit { [self] in drain() } }
    }

    private func distrust() throws(DiskError) {
        while true {
            do throws(DiskError) { return try requireStateStore().distrust() } catch {
                guard case .full = error, waitForDiskSpace() else { throw error }
            }
        }
    }

    /// Drops the log entries up to `index`. On a full disk this is skipped, and a later compaction drops them.
    func compact(to index: LogIndex) {
        thread.submit { [self] in
            guard !isAbandoned.load(ordering: .relaxed) else { return }
            reportingFailure { () throws(DiskError) in
                try ignoringFullDisk { () throws(DiskError) in try log.compact(to: index) }
            }
        }
    }

    /// Stops the thread and returns whether it has ended. With `isAbandoned`, queued saves are dropped, as in a crash.
    /// A full or hanging disk gets only a few seconds; dropping its saves is safe, because they were not acknowledged.
    package func end(isAbandoned: Bool) -> Bool {
        self.isAbandoned.store(isAbandoned, ordering: .relaxed)
        if thread.end(within: ReplicaLoop.shutdownSeconds) { return true }
        self.isAbandoned.store(true, ordering: .relaxed)
        return thread.end(within: 1)
    }

    private func drain() {
        while let batch = takeSteps() {
            guard !isAbandoned.load(ordering: .relaxed) else { return }
            let startTime = Clock.milliseconds()
            var progress: (last: SaveID, count: Int)?
            guard reportingFailure({ () throws(DiskError) in progress = try perform(batch) }) else { return }
            if let progress { saved(progress.last, progress.count, Double(Clock.milliseconds() - startTime) / 1000) }
        }
        // Nothing waits now, so there is time to preallocate the log's next segment file.
        reportingFailure { () throws(DiskError) in try ignoringFullDisk { () throws(DiskError) in try log.prepare() } }
    }

    /// Runs `body` and ignores a disk-full error. Use it only for work that can be repeated later.
    private func ignoringFullDisk(_ body: () throws(DiskError) -> Void) throws(DiskError) {
        do throws(DiskError) { try body() } catch {
            guard case .full = error else { throw error }
        }
    }

    private func takeSteps() -> [Step]? {
        queue.withLock { queue in
            defer { queue.steps = [] }
            queue.isScheduled = !queue.steps.isEmpty
            return queue.steps.isEmpty ? nil : queue.steps
        }
    }

    /// Carries out the steps in order. Returns the ID of the last save and the number of saves; nil if there was no
    /// save.
    private func perform(_ batch: [Step]) throws(DiskError) -> (last: SaveID, count: Int)? {
        var pendingSaves: [Save] = []
        var progress: (last: SaveID, count: Int)?
        for step in batch {
            guard case .save(let save) = step else {
                if case .other(let work) = step { work() } else { try distrust() }
                continue
            }
            progress = (save.raft.id, (progress?.count ?? 0) + 1)
            // This save carries a snapshot from the leader. The earlier saves are written first, then the snapshot's
            // state, and only then Raft's part of this save (`save.raft`), which resets the log.
            if let machine = save.state, let snapshot = save.raft.snapshot {
                try saveRetrying(pendingSaves)
                pendingSaves = []
                try requireStateStore().install(machine, snapshot.configuration) { waitForDiskSpace() }
            }
            pendingSaves.append(save.raft)
        }
        try saveRetrying(pendingSaves)
        return progress
    }

    /// Writes the saves to the log, and retries while the disk is full. Retrying is safe, because a failed write is
    /// rolled back.
    private func saveRetrying(_ saves: [Save]) throws(DiskError) {
        guard !saves.isEmpty else { return }
        while true {
            do throws(DiskError) {
                let startTime = Clock.seconds()
                try log.save(saves)
                return syncs.observe(Clock.seconds() - startTime)
            } catch {
                guard case .full = error, waitForDiskSpace() else { throw error }
            }
        }
    }

    /// Pauses before a write to a full disk is retried. Returns false if the writer was abandoned.
    private func waitForDiskSpace() -> Bool {
        guard !isAbandoned.load(ordering: .relaxed) else { return false }
        usleep(200_000)  // 200 ms
        return true
    }

    /// Runs `body` and passes its error to `failed`. Returns whether it succeeded.
    @discardableResult
    private func reportingFailure(_ body: () throws(DiskError) -> Void) -> Bool {
        do throws(DiskError) {
            try body()
            return true
        } catch {
            // Errors are not reported once the writer has been abandoned.
            if !isAbandoned.load(ordering: .relaxed) { failed(error) }
            return false
        }
    }
}

extension Clock {
    /// Monotonic milliseconds, including time in suspend: a read lease expires during that time too.
    static func milliseconds() -> Int64 { sinceBoot() / 1_000_000 }
    static func seconds() -> Double { Double(steady()) / 1e9 }
    /// The wall clock: for display, never to decide anything.
    static func unixMilliseconds() -> Int64 { now() / 1_000_000 }
}

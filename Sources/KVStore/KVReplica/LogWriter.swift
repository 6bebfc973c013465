// The thread that writes the Raft log. Saves that queue up while the disk is busy form the next batch. A snapshot is
// installed before the log is reset to it. On a full disk the write is retried; any other failure ends the process.
// While the store's files are lost, all steps are held back, and a failure is no reason to end.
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
        /// The steps of the kind `other` that have not run yet.
        var otherCount: Int = 0
        /// The index up to which the log is to be compacted.
        var compaction: LogIndex?
        /// Another member leads, and so has the history too.
        var followsLeader: Bool = false
        var isHeld: Bool = false
        /// Changes whenever steps may have been taken or put back, which outdates an image.
        var generation: Int = 0
        /// A failed write of the state's thread, which the next check of the files judges.
        var stateFailure: DiskError?
    }
    /// The check of the store's files, and the receiver of its results, which runs on the log's thread.
    private let watch: Mutex<(files: StoreFiles, report: @Sendable (FileReport) -> Void)?> = Mutex(nil)
    private let isCheckDue: Atomic<Bool> = Atomic(false)
    private let log: LogStore
    private let compactsEarly: Bool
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
        log: LogStore, state: StateStore?, syncs: DurationHistogram, compactsEarly: Bool = false,
        saved: @escaping @Sendable (SaveID, Int, Double) -> Void,
        failed: @escaping @Sendable (DiskError) -> Void
    ) {
        (self.log, self.compactsEarly) = (log, compactsEarly)
        self.state = Mutex(state)
        self.syncs = syncs
        self.saved = saved
        self.failed = failed
    }

    /// Provides the state database, into which snapshots from the leader are installed.
    func use(_ store: StateStore) {
        state.withLock { $0 = store }
        thread.submit { [self] in files?.use(store) }
    }

    private func requireStateStore() throws(DiskError) -> StateStore {
        guard let store = state.withLock({ $0 }) else { throw .failed("state.sqlite is not open") }
        return store
    }

    package func submit(_ save: ReplicaSave) { add(.save(save)) }

    func note(followsLeader: Bool) { queue.withLock { $0.followsLeader = followsLeader } }

    /// Marks the current state as corrupt, in order with the queued saves. The mark covers the states of all earlier
    /// saves; a snapshot in a later save replaces the corrupt state.
    package func distrustState() { add(.distrust) }

    /// Runs `work` on the log's thread, before all saves, marks and compactions that are submitted later.
    func run(_ work: @escaping @Sendable () -> Void) {
        add(
            .other { [self] in
                work()
                queue.withLock { $0.otherCount -= 1 }
            })
    }

    private func add(_ step: Step) {
        let needsScheduling = queue.withLock { queue in
            queue.steps.append(step)
            if case .other = step { queue.otherCount += 1 }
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
        queue.withLock { $0.compaction = index }
        thread.submit { [self] in
            guard !isAbandoned.load(ordering: .relaxed), !isHeld else { return }
            reportingFailure { () throws(DiskError) in
                try ignoringFullDisk { () throws(DiskError) in try log.compact(to: index) }
            }
        }
    }

    /// Frees space for waiting saves. The history goes if this member need not keep it, or the leader has it. The
    /// latest compaction runs ahead of the saves, which is safe because it drops only saved entries.
    private func makeRoom() throws(DiskError) {
        if compactsEarly || queue.withLock({ $0.followsLeader }) { try state.withLock { $0 }?.giveUpHistory() }
        guard let index = queue.withLock({ $0.otherCount == 0 ? $0.compaction : nil }) else { return }
        try ignoringFullDisk { () throws(DiskError) in try log.compact(to: index) }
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
            guard reportingFailure({ () throws(DiskError) in progress = try perform(batch) }) else {
                return putBack(batch)
            }
            if let progress { saved(progress.last, progress.count, Double(Clock.milliseconds() - startTime) / 1000) }
        }
        guard !isHeld else { return }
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
        checkFilesIfDue()
        return queue.withLock { queue in
            queue.isScheduled = !queue.steps.isEmpty && !queue.isHeld
            return queue.isScheduled ? exchange(&queue.steps, with: []) : nil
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
        var saves: [Save] = saves
        while !saves.isEmpty {
            do throws(DiskError) {
                let startTime = Clock.seconds()
                try log.save(whatFits: &saves)
                syncs.observe(Clock.seconds() - startTime)
            } catch {
                guard case .full = error, waitForDiskSpace() else { throw error }
                try makeRoom()
            }
        }
    }

    /// Pauses before a write to a full disk is retried. Returns false if the writer was abandoned or is held.
    private func waitForDiskSpace() -> Bool {
        checkFilesIfDue()
        guard !isAbandoned.load(ordering: .relaxed), !isHeld else { return false }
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
            if !isAbandoned.load(ordering: .relaxed) { judge(error, of: .log) }
            return false
        }
    }
}

// MARK: Lost files

extension LogWriter {
    private var files: StoreFiles? { watch.withLock { $0?.files } }
    private var isHeld: Bool { queue.withLock { $0.isHeld } }

    func watch(_ files: StoreFiles, report: @escaping @Sendable (FileReport) -> Void) {
        watch.withLock { $0 = (files, report) }
    }

    /// Call this after the member has written its founding mark.
    func noteFounding() {
        thread.submit { [self] in
            do throws(FileError) { try files?.readFixedFiles() } catch { failed(.failed("\(error)")) }
        }
    }

    /// Checks the files between two batches. A failure of the state's thread ends the process unless files are lost.
    func checkFiles(afterStateFailure failure: DiskError? = nil) {
        if let failure { queue.withLock { $0.stateFailure = failure } }
        if !isCheckDue.exchange(true, ordering: .acquiringAndReleasing) {
            thread.submit { [self] in checkFilesIfDue() }
        }
    }

    private func checkFilesIfDue() {
        guard isCheckDue.exchange(false, ordering: .acquiringAndReleasing), !isAbandoned.load(ordering: .relaxed)
        else { return }
        if let failure = queue.withLock({ $0.stateFailure.take() }) { return judge(failure, of: .state) }
        let trouble: StoreFileTrouble? = files?.findTrouble()
        if trouble != nil || isHeld { publish(FileReport(trouble: trouble)) }
    }

    private func judge(_ failure: DiskError, of part: StoreFiles.Part) {
        guard let files, files.findTrouble() != nil || isHeld else { return failed(failure) }
        files.spoil(part)
        publish(FileReport(trouble: files.findTrouble()))
    }

    /// Holds or releases the steps, and tells the loop.
    private func publish(_ report: FileReport) {
        let isWhole: Bool = report.trouble == nil
        let wasHeld: Bool = queue.withLock { queue in
            if isWhole { queue.generation += 1 }
            return exchange(&queue.isHeld, with: !isWhole)
        }
        if case .unmounted? = report.trouble, !wasHeld { files?.noteUnmounted() }
        watch.withLock { $0?.report }?(report)
        if isWhole { thread.submit { [self] in drain() } }
    }

    /// Keeps a batch that has failed, if the files are to be written again.
    private func putBack(_ batch: [Step]) {
        queue.withLock { queue in
            guard queue.isHeld else { return }
            (queue.steps, queue.isScheduled, queue.generation) = (batch + queue.steps, false, queue.generation + 1)
            // Those of the batch run again, even if they have run already.
            queue.otherCount = queue.steps.count { if case .other = $0 { true } else { false } }
        }
    }

    /// Writes the lost files from an image that covers all saves submitted so far.
    func restoreFiles(_ image: ReplicaImage) {
        let (covered, generation): ([Step], Int?) = queue.withLock { ($0.steps, $0.isHeld ? $0.generation : nil) }
        thread.submit { [self] in
            checkFilesIfDue()
            guard let files, !isAbandoned.load(ordering: .relaxed) else { return }
            let isCurrent: Bool = queue.withLock { $0.generation == generation }
            guard isCurrent, let parts = files.restore(image, isStatePending: covered.contains(where: Self.needsState))
            else { return publish(FileReport(trouble: files.findTrouble(), restore: .failed)) }
            if parts.contains(.log) { finish(covered) }
            publish(FileReport(trouble: nil, restore: .done))
        }
    }

    private static func needsState(_ step: Step) -> Bool {
        switch step {
        case .save(let save): save.state != nil
        case .distrust: true
        case .other: false
        }
    }

    /// Completes the first steps of the queue, whose effects on log and state the new files have.
    private func finish(_ covered: [Step]) {
        queue.withLock { $0.steps.removeFirst(covered.count) }
        for case .other(let work) in covered { work() }
        let ids: [SaveID] = covered.compactMap { if case .save(let save) = $0 { save.raft.id } else { nil } }
        if let last = ids.last { saved(last, ids.count, 0) }
    }
}

extension Clock {
    /// Monotonic milliseconds, including time in suspend: a read lease expires during that time too.
    static func milliseconds() -> Int64 { sinceBoot() / 1_000_000 }
    static func seconds() -> Double { Double(steady()) / 1e9 }
    /// The wall clock: for display, never to decide anything.
    static func unixMilliseconds() -> Int64 { now() / 1_000_000 }
}

// Writes the applied state to `state.sqlite` in batches, on its own thread. From time to time a checkpoint syncs the
// database; only then may earlier log entries be deleted. Between batches, the thread frees space in the database.
import KVCore
import KVDisk
import NIOCore
import Raft
import Synchronization
import System

/// The state's thread. Its own fields are confined to the event loop.
final class StateWriter: @unchecked Sendable {
    /// Within one batch, several writes of a key become one disk write, and neighbouring keys share a page.
    static let batchMilliseconds: Int64 = 2000
    /// A batch is written early once it has this many revisions or bytes, so that its changes are on disk before the
    /// in-memory window of recent changes drops them.
    static let batchRevisionsMax = EventWindow.revisionsMaxDefault / 2
    static let batchBytesMax = EventWindow.bytesMaxDefault / 4
    /// A checkpoint is made early once the Raft log has grown by this many bytes, so that the log can be compacted.
    static let logGrowthBytesMax = 8 << 20
    /// The interval between batches while space is needed, and between attempts on a full disk.
    private static let urgentMilliseconds: Int64 = 200
    /// The pause between two steps that free space, unless the disk is nearly full. It leaves the disk to the log.
    private static let freeingMilliseconds: Int64 = 250
    /// Without writes, the database is checked this often for space to free, because a long read may have ended.
    private static let idleFreeingMilliseconds: Int64 = 10_000
    /// The interval in use: the static one, or less if checkpoints are frequent.
    private let batchMilliseconds: Int64
    private let checkpointMilliseconds: Int64
    private let store: StateStore
    private let eventLoop: any EventLoop
    /// The writing thread. It has a low priority, because its batches take long and no caller waits for them.
    private let thread = WorkerThread("state", niceness: 5)
    private let syncs: DurationHistogram
    private let durable: @Sendable (LogIndex) -> Void
    private let failed: @Sendable (DiskError) -> Void
    private let isEnding = Atomic<Bool>(false)
    private(set) var isBusy = false
    private let isPausedFlag: Atomic<Bool> = Atomic(false)
    /// Nothing is written while the store's files are lost.
    var isPaused: Bool {
        get { isPausedFlag.load(ordering: .relaxed) }
        set { isPausedFlag.store(newValue, ordering: .relaxed) }
    }
    /// Whether some writes have not been synced by a checkpoint yet.
    private var hasUnsyncedWrites = false
    /// The size of the changes that the store was given and has not written yet.
    private(set) var unwrittenBytes: Int = 0
    /// The store has kept changes for which the disk had no room.
    private var hasBacklog: Bool = false
    private var mayFreeSpace: Bool = true
    private var lastFreeing: Int64 = 0
    private var lastWrite: Int64 = 0
    private var lastCheckpoint: Int64
    private var logBytesAtCheckpoint = 0
    /// The wall-clock time of the first revision of each second. These times are stored with the changes.
    private(set) var times: RevisionTimes

    /// `revision` is the one that the store has. `durable` gets the applied index after each checkpoint. Both callbacks
    /// run on the event loop.
    init(
        _ store: StateStore, at revision: Revision, _ eventLoop: any EventLoop, checkpointMilliseconds: Int64,
        syncs: DurationHistogram,
        durable: @escaping @Sendable (LogIndex) -> Void,
        failed: @escaping @Sendable (DiskError) -> Void
    ) {
        self.store = store
        times = RevisionTimes(after: revision)
        self.syncs = syncs
        self.checkpointMilliseconds = checkpointMilliseconds
        batchMilliseconds = min(Self.batchMilliseconds, max(1, checkpointMilliseconds / 4))
        self.eventLoop = eventLoop
        self.durable = durable
        self.failed = failed
        lastCheckpoint = Clock.milliseconds()
    }

    /// Starts the next work when the thread is free. A checkpoint that is due goes first, because under load there is
    /// always something to write. A batch frees as much space as it takes, so the rest of that work can come last.
    func writeIfDue(_ core: inout ReplicaCore, isDiskTight: Bool) {
        times.note(core.state.revision, at: Clock.unixMilliseconds())
        guard !isBusy, !isPaused else { return }
        let now = Clock.milliseconds()
        let isUrgent: Bool = hasUnsyncedWrites && now - lastCheckpoint >= Self.urgentMilliseconds && core.needsSpace
        if hasUnsyncedWrites, isUrgent || isCheckpointDue(now, core.raft.logBytes) {
            (lastCheckpoint, logBytesAtCheckpoint) = (now, core.raft.logBytes)
            checkpoint()
        } else if isBatchDue(now, core), let changes = changes(of: &core) {
            lastWrite = now
            write(changes)
        } else if now - lastFreeing >= freeingPause(isDiskTight) {
            lastFreeing = now
            let needs = SpaceNeeds(isUrgent: isDiskTight, budget: core.limits.budget)
            run { store throws(DiskError) in
                try store.freeSpace(needs)
            } then: { [self] in
                mayFreeSpace = $0
            }
        }
    }

    private func freeingPause(_ isDiskTight: Bool) -> Int64 {
        guard mayFreeSpace else { return isDiskTight ? Self.batchMilliseconds : Self.idleFreeingMilliseconds }
        return isDiskTight ? 0 : Self.freeingMilliseconds
    }

    private func checkpoint() {
        run { [syncs] store throws(DiskError) -> LogIndex? in
            let startTime = Clock.seconds()
            let index = try store.checkpointIfRoom()
            if index != nil { syncs.observe(Clock.seconds() - startTime) }
            return index
        } then: { [self] index in
            // On a full disk the checkpoint is tried again later.
            hasUnsyncedWrites = index == nil
            if let index { durable(index) }
        }
    }

    /// On a full disk the store keeps the changes for the next batch. Meanwhile the replica serves from memory.
    private func write(_ changes: StateChanges) {
        run { store throws(DiskError) -> Bool in
            try store.writeIfRoom(changes)
        } then: { [self] isWritten in
            (hasBacklog, mayFreeSpace) = (!isWritten, true)
            if isWritten { (hasUnsyncedWrites, unwrittenBytes) = (true, 0) }
        }
    }

    /// Whether the checkpoint interval has passed or the log has grown too much. Growth is measured since the last
    /// checkpoint, so that a log that stays large does not trigger a checkpoint each time. A checkpoint writes every
    /// changed page once more, so a store with hardly any writes waits sixty intervals.
    private func isCheckpointDue(_ now: Int64, _ logBytes: Int) -> Bool {
        logBytesAtCheckpoint = min(logBytesAtCheckpoint, logBytes)
        let growth: Int = logBytes - logBytesAtCheckpoint
        let isQuiet: Bool = growth < Self.logGrowthBytesMax / 256
        return now - lastCheckpoint >= checkpointMilliseconds * (isQuiet ? 60 : 1) || growth >= Self.logGrowthBytesMax
    }

    private func isBatchDue(_ now: Int64, _ core: borrowing ReplicaCore) -> Bool {
        let hasWaited: Bool = now - lastWrite >= Self.urgentMilliseconds
        if hasBacklog { return hasWaited }
        guard core.hasUnsavedState else { return false }
        if hasWaited, core.needsSpace { return true }
        return now - lastWrite >= batchMilliseconds || core.state.unsavedRevisions >= Self.batchRevisionsMax
            || core.state.unsavedBytes >= Self.batchBytesMax
    }

    /// Runs `body` on the writing thread, and then `finish` with its result on the event loop.
    private func run<Value: Sendable>(
        _ body: @escaping @Sendable (StateStore) throws(DiskError) -> Value,
        then finish: @escaping @Sendable (Value) -> Void
    ) {
        isBusy = true
        thread.submit { [self] in
            let result: Result<Value, DiskError>
            do throws(DiskError) { result = .success(try body(store)) } catch { result = .failure(error) }
            eventLoop.execute { [self] in
                isBusy = false
                switch result {
                case .success(let value): finish(value)
                case .failure(let error): if !isEnding.load(ordering: .relaxed) { failed(error) }
                }
            }
        }
    }

    /// The changes since the last call, with the times of their revisions.
    func changes(of core: inout ReplicaCore) -> StateChanges? {
        let bytes: Int = core.state.unsavedBytes
        var changes = core.takeStateChanges()
        if changes != nil { unwrittenBytes += bytes }
        changes?.times = times.take()
        return changes
    }

    /// Writes the last changes, then ends the thread. Waits only briefly for a full or hanging disk: unwritten changes
    /// are applied again from the log. Returns whether the thread has ended.
    func end(_ changes: StateChanges?) -> Bool {
        isEnding.store(true, ordering: .relaxed)
        if let changes, !isPaused {
            thread.submit { [store] in
                do throws(DiskError) {
                    try store.write(changes)
                    _ = try store.checkpoint()
                } catch {
                    return
                }
            }
        }
        return thread.end(within: ReplicaLoop.shutdownSeconds)
    }
}

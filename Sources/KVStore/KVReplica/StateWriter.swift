// Writes the applied state to `state.sqlite` in batches, on its own thread. From time to time a checkpoint syncs the
// database; only then may earlier log entries be deleted.
import Glibc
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
    private var isBusy = false
    /// Whether some writes have not been synced by a checkpoint yet.
    private var hasUnsyncedWrites = false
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

    /// Writes the next changes when the thread is free and enough have gathered. A checkpoint that is due goes first:
    /// under load there is always something to write.
    func writeIfDue(_ core: inout ReplicaCore) {
        times.note(core.state.revision, at: Clock.unixMilliseconds())
        guard !isBusy else { return }
        let now = Clock.milliseconds()
        if hasUnsyncedWrites, isCheckpointDue(now, core.raft.logBytes) {
            hasUnsyncedWrites = false
            lastCheckpoint = now
            logBytesAtCheckpoint = core.raft.logBytes
            run(isCheckpoint: true) { [syncs] store throws(DiskError) in
                let startTime = Clock.seconds()
                let index = try store.checkpointIfRoom()
                if index != nil { syncs.observe(Clock.seconds() - startTime) }
                return index
            }
        } else if isBatchDue(now, core), let changes = changes(of: &core) {
            hasUnsyncedWrites = true
            lastWrite = now
            run { [self] store throws(DiskError) in
                try writeRetrying(changes)
                return nil
            }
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
        guard core.hasUnsavedState else { return false }
        return now - lastWrite >= batchMilliseconds || core.state.unsavedRevisions >= Self.batchRevisionsMax
            || core.state.unsavedBytes >= Self.batchBytesMax
    }

    /// Runs `body` on the writing thread. `body` returns the index that has become durable, if any.
    private func run(
        isCheckpoint: Bool = false, _ body: @escaping @Sendable (StateStore) throws(DiskError) -> LogIndex?
    ) {
        isBusy = true
        thread.submit { [self] in
            let result: Result<LogIndex?, DiskError>
            do throws(DiskError) { result = .success(try body(store)) } catch { result = .failure(error) }
            eventLoop.execute { [self] in
                isBusy = false
                switch result {
                case .success(let index):
                    if let index { durable(index) }
                    // The checkpoint was skipped because the disk is full, so it must be tried again later.
                    if isCheckpoint, index == nil { hasUnsyncedWrites = true }
                case .failure(let error): if !isEnding.load(ordering: .relaxed) { failed(error) }
                }
            }
        }
    }

    /// Writes the changes, and retries while the disk is full. Meanwhile the replica keeps serving from memory.
    private func writeRetrying(_ changes: StateChanges) throws(DiskError) {
        try store.write(changes) {
            usleep(100_000)  // 100 ms
            return !isEnding.load(ordering: .relaxed)
        }
    }

    /// The changes since the last call, with the times of their revisions.
    func changes(of core: inout ReplicaCore) -> StateChanges? {
        var changes = core.takeStateChanges()
        changes?.times = times.take()
        return changes
    }

    /// Writes the last changes, then ends the thread. Waits only briefly for a full or hanging disk: unwritten changes
    /// are applied again from the log. If an earlier batch was given up, the store refuses the last changes, since they
    /// would leave a gap. Returns whether the thread has ended.
    func end(_ changes: StateChanges?) -> Bool {
        isEnding.store(true, ordering: .relaxed)
        if let changes {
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

// The twin of a replica's storage: log and state as shipped, on twins of their files (`LogTwin`, `StateDisk`). The
// state follows on its own and is synced by checkpoints. A crash may happen between any two steps; a power cut also
// removes unsynced data.

import KVCore
import KVDisk
import Raft

/// Places where a crash can end a host's durable work.
package enum CrashPoint: Int, CaseIterable, Sendable {
    case beforeSave, afterInstall, afterLowering, tornHead, tornSave, beforeMark, afterSave
    case beforeState, insideState, beforeCheckpoint, insideCheckpoint, afterCheckpoint, insideInstall, insideStart
    case beforeCompaction, tornCompaction, afterCompaction, afterApply
    case beforeVerdict, insideVerdict, afterVerdict
}

/// The data that survives a crash, and the writes on their way.
struct Disk {
    enum LogOperation {
        case save(ReplicaSave)
        case compact(to: LogIndex)
        /// The state is wrong: its database is to be marked.
        case distrust
    }
    enum StateOperation {
        case write(StateChanges)
        case checkpoint
    }
    enum LogResult {
        /// The last completed save; nil after other work.
        case done(SaveID?)
        /// To be tried again.
        case full
        /// The process has ended, at a crash point or by an error of the disk.
        case crashed, failed
        /// The work failed without any fault of the simulation.
        case broken(String)
    }
    private var twin: LogTwin
    /// The durable log of the present life, or of the last one.
    private var log: LogStore
    /// The log as it was opened, while the state is still to be read.
    private var openedLog: LogStore.Contents?
    /// The log ended below its mark when it was read.
    private(set) var isDamageKnown = false
    /// Its mark was lost: the log may lack entries, so the host must catch up like one that lost its disk.
    private(set) var mayHaveLostItsDisk = false
    /// The end of the log before it was damaged, whether or not its owner knows of the damage.
    private(set) var lost: LogIndex?
    /// The end of the log before the directory was emptied: acknowledgements up to there may still be under way.
    var emptied = LogIndex.zero
    /// The file with the lineage of the compacted log.
    var lineage = Lineage()
    private var state: StateDisk
    private(set) var logQueue: [LogOperation] = []
    private(set) var stateQueue: [StateOperation] = []
    let planted: PlantedBug?
    /// The commit index of a torn save, for `PlantedBug.commitsTornEntries`.
    private var tornCommit = LogIndex.zero

    init(configuration: Configuration, seed: UInt64, planted: PlantedBug?) {
        state = StateDisk(configuration, seed: mix64(seed), planted: planted)
        twin = LogTwin(seed: seed, planted: planted)
        log = Disk.open(twin).log
        self.planted = planted
    }

    private static func open(_ twin: LogTwin) -> (log: LogStore, found: LogStore.Contents) {
        do throws(DiskError) { return try LogStore.open(twin) } catch {
            preconditionFailure("a log that cannot be opened: \(error)")
        }
    }

    var last: LogIndex { log.last.index }
    /// The last entry of the log, or of the state if that is ahead.
    var lastID: EntryID { state.applied.index > log.last.index ? state.applied : lastOfLog }
    private var lastOfLog: EntryID {
        EntryID(index: log.last.index, term: log.term(at: log.last.index) ?? log.base.term)
    }
    var logCounts: LogTwin.Counts { twin.counts }
    var hardState: HardState { log.hardState }
    /// The state can be rebuilt from the log.
    var isLogWhole: Bool { log.base.index == .zero }
    var isStateRotten: Bool { state.isRotten }
    /// The database has a durable mark that its state is wrong.
    var isStateCondemned: Bool { state.isCondemned }
    var stateCounts: FileTwin.Counts { state.counts }
    var remadeStates: Int { state.remakings }
    var statesSetAside: Int { state.setAsides }
    var condemnedRemakings: Int { state.condemnedRemakings }

    /// The entry is durable, in the log or as part of the state. Entries that damage removed count: the owner may have
    /// acknowledged them before, and remembers that until they are fetched again.
    func holds(_ id: EntryID) -> Bool {
        if let lost, id.index <= lost { return true }
        if id.index <= emptied { return true }
        if id.index <= log.base.index || id.index <= state.applied.index { return true }
        return log.term(at: id.index) == id.term
    }

    /// `busy`: the number of saves that are being written. A verdict on the state is written before all waiting saves.
    mutating func begin(_ operation: LogOperation, busy: Int) {
        guard case .distrust = operation else { return logQueue.append(operation) }
        logQueue.insert(operation, at: busy == 0 ? 0 : min(logQueue.count, max(1, batch(busy).count)))
    }

    mutating func begin(_ operation: StateOperation) { stateQueue.append(operation) }
}

// MARK: Steps

extension Disk {
    /// Does the oldest work on the log: a compaction, or one batch of up to `countMax` saves.
    mutating func finishLog(countMax: Int, crash: CrashPoint?, trouble: LogTwin.Trouble?, isFull: Bool) -> LogResult {
        guard let first = logQueue.first else { return .done(nil) }
        (twin.crash, twin.trouble, twin.isFull) = (crash, trouble, isFull)
        defer { (twin.crash, twin.trouble, twin.isFull) = (nil, nil, false) }
        do throws(DiskError) {
            switch first {
            case .save: return try save(batch(countMax), crash, isFull)
            case .compact(let index): return try compact(to: index, crash)
            case .distrust: return distrust(crash, isFull)
            }
        } catch {
            if case .full = error { return .full }
            return trouble != nil && twin.trouble == nil ? .failed : .crashed
        }
    }

    /// Batches saves as the log's thread does: one that installs a state begins a batch.
    private func batch(_ countMax: Int) -> [ReplicaSave] {
        var batch: [ReplicaSave] = []
        for operation in logQueue.prefix(max(1, countMax)) {
            guard case .save(let save) = operation, batch.isEmpty || save.state == nil else { break }
            batch.append(save)
        }
        return batch
    }

    private mutating func save(
        _ batch: [ReplicaSave], _ crash: CrashPoint?, _ isFull: Bool
    ) throws(DiskError) -> LogResult {
        if crash == .beforeSave { return .crashed }
        if let first = batch.first, let metadata = first.raft.snapshot, let installed = first.state {
            let conditions = StateDisk.Conditions(
                isStruck: crash == .insideInstall, trouble: twin.trouble, isFull: isFull)
            if let end = Disk.end(of: state.install(installed, metadata.configuration, conditions)) { return end }
            if crash == .afterInstall { return .crashed }
        }
        if planted == .commitsTornEntries { tornCommit = batch.last?.raft.hardState.commit ?? .zero }
        try log.save(batch.map(\.raft))
        tornCommit = .zero
        if let index = lost, hardState.commit >= index, !mayHaveLostItsDisk { (lost, isDamageKnown) = (nil, false) }
        logQueue.removeFirst(batch.count)
        if crash == .afterSave { return .crashed }
        do throws(DiskError) { try log.prepare() } catch {
            // The disk is full: a later call does it.
        }
        return .done(batch.last?.raft.id)
    }

    /// On a full disk a compaction waits.
    private mutating func compact(to index: LogIndex, _ crash: CrashPoint?) throws(DiskError) -> LogResult {
        if crash == .beforeCompaction { return .crashed }
        twin.isCompacting = true
        defer { twin.isCompacting = false }
        do throws(DiskError) { try log.compact(to: index) } catch {
            guard case .full = error else { throw error }
        }
        logQueue.removeFirst()
        return crash == .afterCompaction ? .crashed : .done(nil)
    }

    private mutating func distrust(_ crash: CrashPoint?, _ isFull: Bool) -> LogResult {
        if crash == .beforeVerdict { return .crashed }
        let conditions = StateDisk.Conditions(
            isStruck: crash == .insideVerdict, trouble: twin.trouble, isFull: isFull)
        if let end = Disk.end(of: state.distrust(conditions)) { return end }
        logQueue.removeFirst()
        return crash == .afterVerdict ? .crashed : .done(nil)
    }

    /// nil: the work was done.
    private static func end(of ending: StateDisk.Ending) -> LogResult? {
        switch ending {
        case .done: nil
        case .full: .full
        case .crashed: .crashed
        case .failed: .failed
        case .broken(let text): .broken(text)
        }
    }

    /// Does the oldest work on the state. A checkpoint returns its index. `now`: milliseconds of a wall clock.
    mutating func finishState(
        crash: CrashPoint?, trouble: LogTwin.Trouble?, isFull: Bool, now: Int64
    ) -> StateDisk.Ending {
        guard let operation = stateQueue.first else { return .done(nil) }
        var conditions = StateDisk.Conditions(trouble: trouble, isFull: isFull)
        let ending: StateDisk.Ending
        switch operation {
        case .write(let changes):
            if crash == .beforeState { return .crashed }
            conditions.isStruck = crash == .insideState
            ending = state.write(changes, now: now, conditions)
        case .checkpoint:
            if crash == .beforeCheckpoint { return .crashed }
            conditions.isStruck = crash == .insideCheckpoint
            ending = state.checkpoint(conditions)
        }
        guard case .done(let synced) = ending else { return ending }
        stateQueue.removeFirst()
        return synced != nil && crash == .afterCheckpoint ? .crashed : ending
    }

    func history() throws(DiskError) -> [RevisionEvents] { try state.history() }

    /// A part of the stored history; nil when it cannot be read.
    func history(after: Revision, through: Revision) -> [RevisionEvents]? {
        state.history(after: after, through: through)
    }

    var writtenRevision: Revision { state.writtenRevision }

    /// The index that the state keeps in a power cut.
    var stateDurable: LogIndex { state.durable.index }

    /// The applied index of the stored state, synced or not.
    var stateApplied: LogIndex { state.applied.index }
}

// MARK: Trouble

extension Disk {
    /// The process ends. `survivors` of the waiting saves were still done. Returns how many are lost.
    mutating func crash(survivors: Int) -> Int {
        for _ in 0..<min(survivors, logQueue.count) where !logQueue.isEmpty {
            _ = finishLog(countMax: 1, crash: nil, trouble: nil, isFull: false)
        }
        for _ in 0..<min(survivors, stateQueue.count) {
            _ = finishState(crash: nil, trouble: nil, isFull: false, now: 0)
        }
        state.end()
        defer { (logQueue, stateQueue) = ([], []) }
        return logQueue.count
    }

    /// The machine loses power: only a part of the unsynced data survives. Returns whether the mark was torn. The mark
    /// of a damaged log is spared, since only it tells of the damage.
    mutating func losePower() -> Bool {
        state.losePower()
        return twin.losePower(mayTear: !isDamageKnown && lost == nil)
    }

    /// Alters stored bytes. Only where the mark is up to date: an old mark together with damage would be more than a
    /// log can survive. False when there is nothing to alter.
    mutating func rot(_ kind: Report.Counter) -> Bool {
        guard !isDamageKnown, lost == nil, let mark = twin.readMark().flatMap(LogMark.init(decoding:)),
            mark.index == last, mark.term == hardState.term, mark.vote == hardState.vote, twin.rot(kind)
        else { return false }
        // A power cut must not bring back an older mark before a start has synced this one.
        twin.settleMark()
        lost = last
        return true
    }

    mutating func rotState(isUnreadable: Bool) -> Bool { state.rot(isUnreadable: isUnreadable) }
    mutating func noteWrongState() { state.noteWrong() }

    /// A copy of the files, as a process leaves them when it ends.
    struct Copy {
        fileprivate var log: LogTwin.Image
        fileprivate var state: StateDisk.Copy
        fileprivate var lineage: Lineage
        var hardState: HardState
        var last: EntryID
    }

    var copy: Copy { Copy(log: twin.image, state: state.copy, lineage: lineage, hardState: hardState, last: lastID) }

    /// Starts again from a copy: all later data is gone.
    mutating func bringBack(_ copy: Copy) {
        twin.restore(copy.log)
        state.bringBack(copy.state)
        lineage = copy.lineage
        log = Disk.open(twin).log
    }

    /// The term of an entry that is still in the log.
    func term(at index: LogIndex) -> Term? { log.term(at: index) }

    /// The data with which a replica starts; nil when the process ended meanwhile. `isStateLate`: starts without the
    /// state where that is possible, as `ReplicaFolder` does.
    mutating func start(isStruck: Bool, isStateLate: Bool) throws(DiskError) -> ReplicaStart? {
        // As in `ReplicaFolder`: recorded before the new mark replaces the old one.
        let isMarkLost = twin.isMarkUnreadable
        if isMarkLost {
            mayHaveLostItsDisk = true
            twin.replaceMark()
        }
        let opened = try LogStore.open(twin)
        log = opened.log
        if isStateLate, !isMarkLost, let copy = state.copiedMembers,
            var start = try ReplicaStart(opened.log, opened.found, copy)
        {
            openedLog = opened.found
            take(&start.restored)
            return start
        }
        guard let found = try read(opened.found, isStruck: isStruck) else { return nil }
        var start = ReplicaStart(try ReplicaDisk(opened, found))
        take(&start.restored)
        return start
    }

    private mutating func take(_ restored: inout Restored) {
        mistake(&restored)
        restored.lineage = lineage
        restored.mayHaveLostItsDisk = mayHaveLostItsDisk
        isDamageKnown = restored.lostThroughIndex != nil || mayHaveLostItsDisk
    }

    /// Reads the state after the start; nil when the process ended meanwhile.
    mutating func readState(isStruck: Bool) throws(DiskError) -> LoadedState? {
        guard let opened = openedLog else { return nil }
        openedLog = nil
        return try read(opened, isStruck: isStruck)
    }

    private mutating func read(_ log: LogStore.Contents, isStruck: Bool) throws(DiskError) -> LoadedState? {
        do throws(DiskError) { return try state.read(log, isStruck: isStruck) } catch {
            guard isStruck, state.isEnded else { throw error }
            return nil
        }
    }

    private mutating func mistake(_ restored: inout Restored) {
        if planted == .corruptIsShort || (planted == .forgetsDamage && isDamageKnown) {
            restored.lostThroughIndex = nil
        }
        if planted == .commitsTornEntries { restored.hardState.commit = max(restored.hardState.commit, tornCommit) }
        tornCommit = .zero
    }

    /// The disk is empty, and its owner treats that as a loss, as a witness does.
    mutating func expectLoss(upTo index: LogIndex) { (mayHaveLostItsDisk, isDamageKnown, lost) = (true, true, index) }

    /// To be called when the host has caught up and that is durable.
    mutating func forgetNewborn() { (mayHaveLostItsDisk, isDamageKnown, lost) = (false, false, nil) }

    /// The owner has read its log and found nothing missing.
    mutating func forgetLoss() { lost = nil }
}

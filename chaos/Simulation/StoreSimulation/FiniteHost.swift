// One member of a `FiniteCluster`: the shipped core, log, state database and disk monitor on a `Volume`. Its methods do
// the work of the shell's threads, one piece at a time.

import KVCore
import KVDisk
import Raft

final class FiniteHost {
    /// The process, from its start to its end.
    final class Life {
        var core: ReplicaCore
        let log: LogStore
        var monitor: DiskSpaceMonitor = DiskSpaceMonitor(0)
        var lastMeasurement: (time: Int64, changedBytes: Int) = (.min / 2, 0)
        /// The saves that wait for the disk, and the rest of the first one.
        var saves: [ReplicaSave] = []
        var pieces: [Save] = []
        var compaction: LogIndex?
        /// After a full disk, the log's thread pauses until then.
        var retryAt: Int64 = 0
        /// The size of the changes that wait in the store's backlog; nil if there are none.
        var backlogBytes: Int?
        var hasUnsyncedWrites: Bool = false

        init(_ core: ReplicaCore, _ log: LogStore) { (self.core, self.log) = (core, log) }
    }

    let id: PeerID
    let volume: Volume
    let state: StateTwin
    private let log: LogTwin
    private(set) var life: Life?
    /// The state's thread does nothing until then.
    var stalledUntil: Int64 = 0

    init(_ id: PeerID, capacityBytes: Int, segmentBytes: Int, _ sizes: StepSizes, seed: UInt64) {
        self.id = id
        (log, state) = (LogTwin(seed: seed), StateTwin(seed: mix64(seed)))
        (log.segmentBytes, log.sparesMin, state.sizes) = (segmentBytes, 2, sizes)
        volume = Volume(capacityBytes: capacityBytes, log, state.files)
    }

    var databaseBytes: Int { state.files.contents(of: StateTwin.path).count }

    func start(_ configuration: Configuration, _ makeCore: (ReplicaDisk) -> ReplicaCore) throws(DiskError) {
        let disk = try ReplicaDisk(try state.open(), initial: configuration) { [log] in log }
        if let damage = disk.stateDamage { throw .damaged(damage) }
        guard !disk.isStateRebuilt, disk.restored.lostThroughIndex == nil else { throw .damaged("its data are lost") }
        life = Life(makeCore(disk), disk.log)
    }

    func crash(isPowerCut: Bool) {
        life = nil
        state.end()
        guard isPowerCut else { return }
        state.losePower()
        _ = log.losePower(mayTear: false)
    }

    func measureDisk(_ life: Life, now: Int64) {
        let changed: Int = life.core.state.historySizes.totalBytes, last = life.lastMeasurement
        guard now - last.time >= 1000 || changed - last.changedBytes >= life.core.limits.stepBytes / 2 else { return }
        life.lastMeasurement = (now, changed)
        let hasChanged: Bool = life.monitor.update(
            DiskSpace(freeBytes: volume.freeBytes, totalBytes: volume.capacityBytes),
            reusableBytes: state.store?.reusableBytes ?? 0,
            unwrittenBytes: life.core.state.unsavedBytes + (life.backlogBytes ?? 0))
        life.core.diskMeasured(roomBytes: life.monitor.roomBytes, isTight: life.monitor.isTight)
        if hasChanged { life.core.diskSpaceChanged(isLow: life.monitor.isLow) }
    }

    /// Does all work on the log for which the disk has room.
    func writeLog(_ life: Life, now: Int64) throws(DiskError) {
        guard now >= life.retryAt else { return }
        try Self.unlessFull { () throws(DiskError) in
            if let index = life.compaction { try life.log.compact(to: index) }
        }
        try Self.unlessFull { () throws(DiskError) in
            while let save = life.saves.first {
                if life.pieces.isEmpty, let machine = save.state, let snapshot = save.raft.snapshot {
                    try state.store?.install(machine, snapshot.configuration)
                }
                if life.pieces.isEmpty { life.pieces = [save.raft] }
                try life.log.save(whatFits: &life.pieces, pieceBytes: log.segmentBytes / 4)
                life.core.saved(life.saves.removeFirst().raft.id)
            }
            try life.log.prepare()
        }
        if !life.saves.isEmpty { life.retryAt = now + 200 }
        let followsLeader: Bool = ![nil, id].contains(life.core.raft.leader)
        guard !life.pieces.isEmpty, life.core.limits.compactsEarly || followsLeader else { return }
        try state.store?.giveUpHistory()
    }

    enum StateWork: CaseIterable { case write, checkpoint, freeSpace }

    /// `isStruck`: the process may end inside the work, which then throws.
    func perform(_ work: StateWork, _ life: Life, isStruck: Bool) throws(DiskError) {
        switch work {
        case .write:
            let bytes: Int = life.core.state.unsavedBytes + (life.backlogBytes ?? 0)
            guard life.core.hasUnsavedState || life.backlogBytes != nil, let changes = life.core.takeStateChanges()
            else { return }
            let isWritten = try state.perform(isStruck: isStruck) { store throws(DiskError) in
                try store.writeIfRoom(changes)
            }
            life.backlogBytes = isWritten ? nil : bytes
            if isWritten { life.hasUnsyncedWrites = true }
        case .checkpoint:
            guard life.hasUnsyncedWrites else { return }
            let index = try state.perform(isStruck: isStruck) { store throws(DiskError) in try store.checkpointIfRoom()
            }
            life.hasUnsyncedWrites = index == nil
            if let index { life.core.stateDurable(at: index) }
        case .freeSpace:
            let needs = SpaceNeeds(isUrgent: life.monitor.isTight, budget: life.core.limits.budget)
            _ = try state.perform(isStruck: isStruck) { store throws(DiskError) in try store.freeSpace(needs) }
        }
    }

    private static func unlessFull(_ work: () throws(DiskError) -> Void) throws(DiskError) {
        do throws(DiskError) { try work() } catch {
            guard case .full = error else { throw error }
        }
    }
}

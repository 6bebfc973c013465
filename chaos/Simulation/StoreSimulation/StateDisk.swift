// The state of a host on its disk: the database as shipped, on a twin of its files. The process may end inside any
// operation on it.

import KVCore
import KVDisk
import Raft

/// The state of one host on its disk.
struct StateDisk {
    /// The faults during an operation.
    struct Conditions {
        /// The process ends during it.
        var isStruck = false
        var trouble: LogTwin.Trouble?
        var isFull = false
    }
    enum Ending {
        /// A checkpoint returns its index.
        case done(LogIndex?)
        /// To be tried again.
        case full
        /// The process has ended, at a crash point or by an error of the disk.
        case crashed, failed
        /// The operation failed without any fault of the simulation.
        case broken(String)
    }
    private let twin: StateTwin
    private let initial: Configuration
    private let planted: PlantedBug?
    /// The stored state, and the part of it that survives a power cut.
    private var written = StateCounters()
    private var writtenDurably = StateCounters()
    /// The database was altered, or a wrong state was written to it.
    private(set) var isRotten = false
    /// The database has a durable mark that its state is wrong: no start may use it.
    private(set) var isCondemned = false
    private var alteration: Alteration?
    private enum Alteration {
        case bits(place: Int, mask: UInt8)
        case unreadable
    }
    /// How often the state was rebuilt from the log.
    private(set) var remakings = 0
    private(set) var condemnedRemakings = 0
    /// How often an unreadable file was set aside.
    var setAsides: Int { twin.setAsides }

    init(_ initial: Configuration, seed: UInt64, planted: PlantedBug?) {
        twin = StateTwin(seed: seed)
        self.initial = initial
        self.planted = planted
        twin.files.ignoresSyncs = planted == .checkpointsWithoutSync
        twin.files.retriesSyncs = planted == .retriesStateSync
    }

    /// The last stored entry, synced or not.
    var applied: EntryID { written.applied }
    /// The last entry that survives a power cut.
    var durable: EntryID { writtenDurably.applied }
    var counts: FileTwin.Counts { twin.files.counts }
    /// The process has ended inside a step.
    var isEnded: Bool { twin.files.isEnded }
}

// MARK: Calls of a process

extension StateDisk {
    mutating func write(_ changes: StateChanges, now: Int64, _ conditions: Conditions) -> Ending {
        var changes = changes
        changes.times = [RevisionTime(revision: changes.counters.revision, unixMilliseconds: now)]
        if planted == .appliesBeforeEffects, let claim = claim(of: changes) {
            _ = perform(Conditions()) { store throws(DiskError) in
                try store.write(claim)
                return nil
            }
            if conditions.isStruck { return .crashed }
        }
        let ending = perform(conditions) { store throws(DiskError) in
            try store.write(changes)
            return nil
        }
        if case .done = ending, changes.counters.applied.index > written.applied.index { written = changes.counters }
        return ending
    }

    /// A planted bug: the applied index is written separately, before the effects.
    private func claim(of changes: StateChanges) -> StateChanges? {
        let applied = changes.counters.applied
        guard applied.index.previous > written.applied.index else { return nil }
        var claim = StateChanges()
        claim.counters = written
        claim.counters.applied = EntryID(index: applied.index.previous, term: applied.term)
        claim.members = changes.members
        claim.configuration = changes.configuration
        return claim
    }

    mutating func checkpoint(_ conditions: Conditions) -> Ending {
        let ending = perform(conditions) { store throws(DiskError) in try store.checkpoint() }
        if case .done = ending { writtenDurably = written }
        return ending
    }

    mutating func install(
        _ machine: StateMachine, _ configuration: Configuration, _ conditions: Conditions
    ) -> Ending {
        let ending = perform(conditions) { store throws(DiskError) in
            try store.install(machine, configuration)
            return nil
        }
        if case .full = ending { return ending }
        // An interrupted installation may be complete all the same.
        isCondemned = false
        guard case .done = ending else { return ending }
        (written, writtenDurably) = (machine.counters, machine.counters)
        (isRotten, alteration) = (false, nil)
        return ending
    }

    /// The state is wrong: marks it for the next start.
    mutating func distrust(_ conditions: Conditions) -> Ending {
        let ending =
            planted == .forgetsVerdict
            ? .done(nil)
            : perform(conditions) { store throws(DiskError) in
                try store.distrust()
                return nil
            }
        guard case .done = ending else { return ending }
        if planted != .forgetsVerdict { writtenDurably = written }
        isCondemned = true
        return ending
    }

    /// All stored revisions.
    func history() throws(DiskError) -> [RevisionEvents] {
        guard let store = twin.store else { return [] }
        var found: [RevisionEvents] = []
        while true {
            let more = try store.history(after: found.last?.revision ?? .zero, through: written.revision)
            if more.isEmpty { break }
            found += more
        }
        guard let last = found.last, last.revision < written.revision else { return found }
        throw .damaged("the history ends with \(last.revision), the state is at \(written.revision)")
    }

    /// Some stored revisions, as the shell reads them.
    func history(after: Revision, through: Revision) -> [RevisionEvents]? {
        do throws(DiskError) { return try twin.store?.history(after: after, through: through) } catch { return nil }
    }

    var writtenRevision: Revision { twin.store?.writtenRevision ?? .zero }

    private func perform(
        _ conditions: Conditions, _ body: (StateStore) throws(DiskError) -> LogIndex?
    ) -> Ending {
        let files = twin.files
        (files.trouble, files.isFull) = (conditions.trouble, conditions.isFull)
        defer { (files.trouble, files.isFull) = (nil, false) }
        do throws(DiskError) { return .done(try twin.perform(isStruck: conditions.isStruck, body)) } catch {
            if case .full = error, conditions.isFull { return .full }
            if conditions.trouble != nil, files.trouble == nil { return .failed }
            return files.isEnded || isRotten ? .crashed : .broken("\(error)")
        }
    }
}

// MARK: Ends and starts

extension StateDisk {
    func end() { twin.end() }

    /// Only a part of the unsynced data survives.
    mutating func losePower() {
        twin.losePower()
        written = writtenDurably
    }

    /// A copy of the files.
    struct Copy {
        fileprivate var files: [String: [UInt8]]
        fileprivate var members: [UInt8]?
        fileprivate var written: StateCounters
    }

    var copy: Copy { Copy(files: twin.files.contents, members: twin.members.read(), written: written) }

    mutating func bringBack(_ copy: Copy) {
        end()
        twin.files.replace(with: copy.files)
        twin.members.replace(by: copy.members)
        (written, writtenDurably) = (copy.written, copy.written)
    }

    /// Reads the state, at start or while the replica already takes part. Damage that this does not find is undone:
    /// otherwise it would add to the one fault that is allowed. `log`: as it was opened.
    mutating func read(_ log: LogStore.Contents, isStruck: Bool) throws(DiskError) -> LoadedState {
        let found: LoadedState
        do throws(DiskError) { found = try open(log, isStruck: isStruck) } catch {
            // Another state may be installed already.
            isCondemned = false
            throw error
        }
        guard isRotten, found.damage == nil, !found.machine.isFlipped else { return found }
        if let one = alteration {
            guard twin.files.steps == 0 else { return found }
            end()
            switch one {
            case .bits(let place, let mask): twin.files.alter(StateTwin.path, at: place, mask: mask)
            case .unreadable: twin.files.makeReadable(StateTwin.path)
            }
        }
        let isAltered = alteration != nil
        (isRotten, alteration) = (false, nil)
        return isAltered ? try open(log, isStruck: isStruck) : found
    }

    private mutating func open(_ log: LogStore.Contents, isStruck: Bool) throws(DiskError) -> LoadedState {
        if planted == .forgetsUnfolded { twin.forgetUnfolded() }
        let found = try LoadedState(
            try twin.open(isStruck: isStruck), log, initial: initial,
            anew: { [twin] () throws(DiskError) in try twin.openAnew() })
        if twin.files.isEnded { throw .failed("the process has ended") }
        twin.files.stepsLeft = nil
        written = found.machine.counters
        if found.isRebuilt {
            remakings += 1
            if isCondemned { condemnedRemakings += 1 }
            (isRotten, isCondemned, alteration) = (false, false, nil)
        }
        return found
    }

    /// The members, as far as they are known without the database.
    var copiedMembers: MembersCopy? { MembersCopy(twin.members, cluster: nil) }
}

// MARK: Damage

extension StateDisk {
    /// The state in the process's memory is wrong, and it goes on writing it.
    mutating func noteWrong() { isRotten = true }

    /// Alters a bit of a page, or makes the page unreadable, for good. False while the database is empty.
    mutating func rot(isUnreadable: Bool) -> Bool {
        guard applied.index > .zero, !isRotten, case .done = checkpoint(Conditions()) else { return false }
        end()
        // The WAL was moved into the database, so its pages are read from there.
        twin.files.empty(StateTwin.path + "-wal")
        let bytes = twin.files.contents(of: StateTwin.path)
        var place = twin.files.below(bytes.count)
        // Zero bytes are mostly unused.
        for _ in 0..<50 where bytes[place] == 0 { place = twin.files.below(bytes.count) }
        isRotten = true
        if isUnreadable {
            twin.files.makeUnreadable(StateTwin.path, at: place)
            alteration = .unreadable
        } else {
            let mask = UInt8(1) << UInt8(twin.files.below(8))
            twin.files.alter(StateTwin.path, at: place, mask: mask)
            alteration = .bits(place: place, mask: mask)
        }
        // Directories of earlier programs have no copy of the member list.
        if twin.files.below(2) == 0 { twin.members.replace(by: nil) }
        return true
    }
}

extension StateMachine {
    /// It has the record that only `flip` writes.
    var isFlipped: Bool { view.get(StateMachine.flippedKey) != nil }
}

// One simulated process: a replica and its disk. `Life` contains everything that a crash destroys.

import KVCore
import KVDisk
import Raft

/// A machine that runs one replica.
struct Host {
    /// Changes when the disk was wiped: IDs are never used twice.
    private(set) var id: PeerID
    private(set) var settings: RaftSettings
    let limits: ReplicaLimits
    private(set) var initialMembers: [Member]
    private(set) var disk: Disk
    var life: Life?
    /// The members when its last process ended, as far as it knew.
    var membersAtEnd: Configuration?
    /// Counts boots.
    private(set) var lives = 0
    /// Counts its rests: the end of an earlier one is ignored.
    var rest: UInt64 = 0
    var pausedUntil: UInt64 = 0
    var stalledUntil: UInt64 = 0
    var fullUntil: UInt64 = 0
    var slowUntil: UInt64 = 0
    /// Little space is left on its disk.
    var lowUntil: UInt64 = 0
    /// The next write or sync fails.
    var ioError: LogTwin.Trouble?
    /// The next write or sync of its state database fails.
    var stateError: LogTwin.Trouble?
    /// It crashes when its durable work gets to this point.
    var crashPoint: CrashPoint?
    let planted: PlantedBug?
    /// An older copy of its data directory.
    var copy: Disk.Copy?
    /// The last entry that it had before it was started with an older copy, until it has fetched that again.
    var forgot: EntryID?
    /// Its leader has told it of the loss.
    var hasNoticed = false
    /// How fast its clock runs, out of 1000.
    let clockRate: Int64
    /// Some starts change whether it reads by lease.
    private let mayLease: Bool
    /// Its data directory remembers that it ever gave a promise.
    private var hasPromised = false
    /// When its clock jumped last.
    var jumpedAt: UInt64?
    /// It has an empty disk, and does not know yet whether it had data before.
    private(set) var foundingDecision: FoundingDecision?
    private var waiting: (life: Life, start: Start)?
    /// Its data directory was emptied: it must not take part again under its ID.
    var isEmptied = false
    /// The other members refused it: it does not start any more.
    private(set) var isRefused = false
    /// Its data directory is missing for a while, with an empty one in its place.
    var isUnmounted = false
    private var shelved: Disk?
    private var shelvedNumbers: (directory: UInt64, founders: Founders) = (0, [:])
    /// The IDs of its data directory and of those with which it founded the cluster; lost with the directory.
    private var directory: UInt64
    private(set) var founders: Founders = [:]
    private let initial: Configuration
    /// The newest version of entries that its program understands.
    var understands = EntryFormat.oldest

    /// The state in memory. A class, since copying a replica at every access would take most of the run.
    final class Life {
        var core: ReplicaCore
        var waiting: [Waiting] = []
        var lastTicket: UInt64 = 0
        var isLogBusy = false
        /// The shell has reported that little disk space is left.
        var isLow = false
        /// The number of saves that waited when the disk began: they are one batch.
        var batchMax = 1
        var isStateBusy = false
        /// The start of its own monotonic clock.
        var clockBase: Int64
        /// The last revision that its watch of all keys has delivered.
        var watched: Revision
        var watch = WatchID(rawValue: 1)
        /// Clients' watches, by their number here.
        var watchers: [WatchID: Int] = [:]
        var lastWatch: UInt64 = 1
        /// The last revision that a local read has shown.
        var shown = Revision.zero
        /// The value of `statesInstalled` when a bit of its state was flipped.
        var flippedAt: Int?
        /// When a lease was first seen here (only for `PlantedBug.expiresByLocalClock`).
        var leasesSeen: [LeaseID: Int64] = [:]
        var compactSeen = Revision.zero
        /// The last entry that the witness was sent (only for planted bugs).
        var fed = EntryID.zero
        /// Questions of hosts with empty disks, which a majority has to confirm.
        var inquiries: [Ticket: Inquiry] = [:]
        /// The version of entries that was last checked.
        var versionSeen: UInt8 = 0

        init(core: ReplicaCore, clockBase: Int64, watched: Revision) {
            self.core = core
            self.clockBase = clockBase
            self.watched = watched
        }

        /// The host has a wrong state that has not been replaced yet.
        var isFlipped: Bool { flippedAt == core.statesInstalled }
        var raft: RaftCore { core.raft }
    }
    struct Waiting {
        var ticket: Ticket
        var request: Request
    }

    init(id: PeerID, plan: Plan, members: [Member], planted: PlantedBug?, seed: UInt64) {
        self.id = id
        self.planted = planted
        directory = mix64(seed)
        settings = plan.settings
        var limits = plan.limits
        limits.versionWanted = .max
        self.limits = limits
        initialMembers = members
        let voters = members.map(\.id), witness = plan.witness.map { PeerID(UInt64($0) + 1) }
        settings.isWitness = id == witness
        clockRate = plan.leases?.rate(of: id) ?? 1000
        mayLease = plan.leases != nil
        plan.leases?.set(&settings, of: id)
        initial = voters.isEmpty ? .empty : Configuration(voters: voters, witness: witness)
        disk = Disk(configuration: initial, seed: seed, planted: planted)
    }

    var lastIndex: LogIndex? { life?.raft.lastIndex }
    /// It votes, stores no commands, and serves no clients.
    var isWitness: Bool { settings.isWitness }

    struct Start {
        var isLogDamaged: Bool
        /// nil: the state is read later.
        var state: StartState?
    }
    struct StartState {
        var damage: String?
        /// The state is wrong, and the host has not noticed.
        var isWrong: Bool
    }

    /// nil: the process ended before it ran. `isStruck`: it may end so. `isStateLate`: it may take part before its
    /// state is read.
    mutating func boot(seed: UInt64, now: UInt64, isStruck: Bool, isStateLate: Bool) throws(DiskError) -> Start? {
        guard let found = try disk.start(isStruck: isStruck, isStateLate: isStateLate) else { return nil }
        chooseLeases(seed)
        lives += 1
        let (restored, machine) = (found.restored, found.machine)
        let isDamaged = found.state?.damage != nil && planted != .trustsState
        let clock = Int64(seed % 1_000_000)
        let core = ReplicaCore(
            id: id, settings: settings, limits: limits, restored: restored, state: machine,
            initialMembers: initialMembers, seed: seed, now: clock, isStateDamaged: isDamaged,
            isLoadingState: found.state == nil, understands: planted == .guessesVersions ? 9 : understands)
        let life = Life(core: core, clockBase: clock - shown(now), watched: machine.revision)
        if planted == .forgetsPromises { forgetPromises(life, clock) }
        let start = Start(
            isLogDamaged: restored.lostThroughIndex != nil || restored.mayHaveLostItsDisk,
            state: found.state.map { meet($0, isDamaged: isDamaged, life) })
        if mustAsk(restored) {
            foundingDecision = FoundingDecision(
                FoundingQuestion(member: id, directory: directory, joins: hasJoined), members: asked(),
                witness: initial.witness)
            waiting = (life, start)
        } else {
            self.life = life
        }
        return start
    }

    /// The state is read: from now on its changes are watched.
    private func meet(_ found: LoadedState, isDamaged: Bool, _ life: Life) -> StartState {
        let isFlipped = found.machine.isFlipped
        if isDamaged || isFlipped { life.flippedAt = life.core.statesInstalled }
        life.watched = life.core.state.revision
        if !isWitness { life.core.watch(life.watch, .all, after: life.watched) }
        return StartState(damage: isDamaged ? found.damage : nil, isWrong: isFlipped && !isDamaged)
    }

    /// Reads the state after the start; nil when the process ended meanwhile.
    mutating func readState(isStruck: Bool) throws(DiskError) -> StartState? {
        guard let life, let found = try disk.readState(isStruck: isStruck) else { return nil }
        if found.damage == nil {
            life.core.stateLoaded(found.machine, found.configuration)
        } else {
            life.core.stateUnreadable()
        }
        return meet(found, isDamaged: found.damage != nil, life)
    }

    /// It takes part, and does not serve clients yet.
    var isReadingState: Bool { life?.core.isLoadingState == true }

    /// Some starts use other settings; promises given before are kept.
    private mutating func chooseLeases(_ seed: UInt64) {
        guard mayLease else { return }
        if lives > 0, seed % 8 == 0 {
            settings.leaseReads.toggle()
            settings.usesConnectionLossHint = !settings.leaseReads
        }
        if settings.leaseReads { hasPromised = true }
        settings.mayHavePromised = hasPromised && !settings.leaseReads && planted != .forgetsPromises
    }

    func clock(at now: UInt64) -> Int64 { (life?.clockBase ?? 0) + shown(now) }

    /// Milliseconds as its clock counts them.
    func shown(_ microseconds: UInt64) -> Int64 { Int64(microseconds) * clockRate / 1_000_000 }

    /// A new machine that replaces a lost one, with an empty disk and a new ID.
    mutating func replace(by id: PeerID, seed: UInt64, isWitness: Bool) {
        self.id = id
        settings.isWitness = isWitness
        (initialMembers, membersAtEnd) = ([], nil)
        hasPromised = false
        (copy, forgot, hasNoticed) = (nil, nil, false)
        (isEmptied, isRefused) = (false, false)
        (directory, founders) = (mix64(seed), [:])
        disk = Disk(configuration: .empty, seed: seed, planted: planted)
    }

    /// It was added to a running cluster.
    var hasJoined: Bool { initialMembers.isEmpty }
    var isWithoutDisk: Bool { isEmptied || isUnmounted }

    /// The last entry on its disk, also while its data directory is missing: that comes back.
    var keptID: EntryID { shelved?.lastID ?? disk.lastID }

    /// A host that joins may ask any other member.
    private func asked() -> [PeerID] {
        let members = hasJoined ? [id, PeerID(.max)] : initialMembers.map(\.id)
        // A planted bug: only as many as form a majority with itself.
        return planted == .foundsByMajority ? Array(members.filter { $0 != id }.prefix(members.count / 2)) : members
    }

    private mutating func mustAsk(_ restored: Restored) -> Bool {
        if planted == .emptiedVotesAtOnce, isEmptied {
            isEmptied = false
            return false
        }
        return FoundingDecision.mustAsk(restored, isWitness: isWitness, members: initialMembers.count, joins: hasJoined)
    }

    mutating func note(_ answer: FoundingAnswer, by peer: PeerID, asked round: Int) {
        foundingDecision?.note(answer, by: peer, asked: round)
    }

    /// Its answer while it has no data itself.
    var answerWithoutData: FoundingAnswer { hasJoined ? .cannotTell : .nothing(directory: directory) }

    /// The other members have found it new: it takes part.
    mutating func endFoundingCheck() -> Start? {
        founders = foundingDecision?.founders ?? [:]
        defer { (foundingDecision, waiting) = (nil, nil) }
        life = waiting?.life
        return waiting?.start
    }

    /// Another member knows it: its process ends for good.
    mutating func refuse() {
        (foundingDecision, waiting, isRefused) = (nil, nil, true)
        _ = disk.crash(survivors: 0)
    }

    /// Empties its data directory.
    mutating func emptyDisk(seed: UInt64) {
        let lost = disk.lastID
        disk = Disk(configuration: hasJoined ? .empty : initial, seed: seed, planted: planted)
        disk.emptied = lost.index
        (directory, founders) = (mix64(seed), [:])
        (membersAtEnd, copy, hasPromised) = (nil, nil, false)
        guard isWitness else { return }
        disk.expectLoss(upTo: lost.index)
        // Its leader tells it of the loss, too.
        (forgot, hasNoticed) = (lost, true)
    }

    /// It finds an empty directory until `remount`.
    mutating func unmount(seed: UInt64) {
        let (kept, members, promised) = (disk, membersAtEnd, hasPromised)
        let known = (directory, founders)
        emptyDisk(seed: seed)
        (shelved, membersAtEnd, hasPromised) = (kept, members, promised)
        shelvedNumbers = known
    }

    mutating func remount() {
        guard let kept = shelved else { return }
        (foundingDecision, waiting, isRefused) = (nil, nil, false)
        _ = disk.crash(survivors: 0)
        (disk, shelved, isUnmounted) = (kept, nil, false)
        (directory, founders) = shelvedNumbers
    }

    mutating func withDisk<Result>(_ body: (inout Disk) -> Result) -> Result { body(&disk) }
}

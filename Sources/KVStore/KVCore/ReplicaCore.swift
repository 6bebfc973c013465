// The logic of one replica, without I/O: Raft, the state machine, pending proposals and reads, snapshots, watches and
// the leader's background tasks. Inputs are method calls, and `takeOutput` returns all resulting work to the shell (the
// event loop that does the I/O). It is deterministic, so that the simulator can drive the same code: no clock, threads,
// randomness or dictionary order. Results identify their callers by `Ticket`, never by closure.
import Raft

/// Identifies a caller that waits for a result.
package struct Ticket: RawRepresentable, Hashable, Comparable, Sendable {
    package var rawValue: UInt64
    package init(rawValue: UInt64) { self.rawValue = rawValue }
    package static func < (left: Ticket, right: Ticket) -> Bool { left.rawValue < right.rawValue }
}

/// Why a proposal or a read has no outcome.
package enum ReplicaFailure: Error, Hashable, Sendable {
    /// Nothing was appended anywhere.
    case noLeader
    /// The proposal may have been appended.
    case unknownOutcome
    case tooLarge(bytes: Int)
    case overloaded
    case noSpace
    case stopped
}

/// Work for the shell, in any order, except that saves are done in the order of their ids, before `saved` is reported.
/// Messages may be sent at once: those that must wait for a save were held back.
package struct ReplicaOutput: Sendable {
    package var messages: [Envelope] = []
    package var save: ReplicaSave?
    package var outcomes: [(ticket: Ticket, result: Result<Outcome, ReplicaFailure>)] = []
    package var reads: [(ticket: Ticket, failure: ReplicaFailure?)] = []
    package var notices: [WatchNotice] = []
    package var leadership: ActingRole?
    /// `view` has changed since the last output.
    package var hasNewState = false
    package var hasNewMembers = false
    package var alarms: [StateAlarm] = []
    /// The state is wrong: mark its database as invalid until a snapshot is installed.
    package var condemnsState = false
    /// Work for another thread. The shell passes its result to `executed`.
    package var execution: Execution?
    /// The log up to here is no longer needed; removing it may wait.
    package var compactLog: LogIndex?

    package var isEmpty: Bool {
        messages.isEmpty && save == nil && outcomes.isEmpty && reads.isEmpty && notices.isEmpty && leadership == nil
            && !hasNewState && !hasNewMembers && alarms.isEmpty && !condemnsState && execution == nil
            && compactLog == nil
    }
}

/// One durable step. With a state: it is installed and synced first, then the log is reset to `raft.snapshot`.
package struct ReplicaSave: Sendable {
    package var raft: Save
    package var state: StateMachine?

    package init(raft: Save, state: StateMachine? = nil) {
        self.raft = raft
        self.state = state
    }
}

/// Whether the controllers on this machine may act. They act only on the leader.
package enum ActingRole: Hashable, Sendable {
    /// This replica leads, and has applied all entries of its predecessors. Writes of the loops carry the fence.
    case leading(fence: Term)
    case following(leader: PeerID?)
}

/// Limits and timings, in milliseconds of the shell's monotonic clock.
package struct ReplicaLimits: Hashable, Sendable {
    package var tickMilliseconds: Int64 = 10
    package var holdMilliseconds: Int64 = 2000
    /// The timeout of a request while there is a leader.
    package var answerMilliseconds: Int64 = 10_000
    /// The time after which an unanswered forwarded proposal is resent.
    package var resendMilliseconds: Int64 = 1000
    package var proposalBytesMax = 8 << 20
    package var pendingMax = 65_536
    package var stateBytesMax = 2 << 30
    /// The limit of the in-memory window of recent changes.
    package var windowRevisionsMax = EventWindow.revisionsMaxDefault
    package var windowBytesMax = EventWindow.bytesMaxDefault
    package var compaction = CompactionPolicy.age(milliseconds: 300_000)
    package var sessionIdleMilliseconds: Int64 = 3_600_000
    /// The idle time after which a session ends while the session table is full. Must exceed `answerMilliseconds`, or
    /// sessions with waiting proposals could end.
    package var crowdedIdleMilliseconds: Int64 = 60_000
    /// Entries kept behind the durable state for followers that lag.
    package var logTailEntries: UInt64 = 4096
    /// A snapshot is sent in pieces of about this size, one at a time.
    package var snapshotPieceBytes = 256 << 10
    /// Above this log size, only a short tail is kept.
    package var logBytesMax = 64 << 20
    /// Above this log size, the tail is shortened even if a follower that is receiving a snapshot needs more.
    package var logBytesHeldMax = 256 << 20
    /// Above this log size, the leader refuses proposals.
    package var logBytesFullMax = 512 << 20
    /// A command that deletes or visits more keys runs on another thread.
    package var applyKeysMax = 10_000
    /// The limit on the work of one output: applied entries, visited keys, changes and notices together. The next
    /// output continues with the rest.
    package var applyWorkMax = 10_000
    /// Replicas compare their states after every so many entries; must be the same on all of them.
    package var hashEntries: UInt64 = 256
    /// The version of entries up to which this member raises its cluster, once all members understand it.
    package var versionWanted = EntryFormat.oldest
    package init() {}

    /// Limit of a received state: the limit of keys and values, and 1 GiB for history and for writes in flight when
    /// that was reached.
    package var snapshotBytesMax: Int {
        let (sum, isTooMuch) = max(0, stateBytesMax).addingReportingOverflow(1 << 30)
        return isTooMuch ? .max : sum
    }
}

/// Counts of changes applied since the start.
package struct ChangeCounts: Hashable, Sendable {
    package var puts: UInt64 = 0
    package var deletes: UInt64 = 0
    /// The number of transactions with more than one change.
    package var transactions: UInt64 = 0
    package init() {}

    mutating func note(_ events: [KVEvent]) {
        if events.count > 1 { transactions &+= 1 }
        for event in events { if event.kind == .put { puts &+= 1 } else { deletes &+= 1 } }
    }
}

/// One replica.
package struct ReplicaCore: Sendable {
    package let id: PeerID
    package let limits: ReplicaLimits
    package internal(set) var raft: RaftCore
    package internal(set) var state: StateMachine
    var hub = WatchHub()
    /// The last reported value of the shell's monotonic clock.
    private var told: Int64
    /// Milliseconds that this process has run, for all timeouts and for log time.
    var now: Int64
    var lastTick: Int64
    /// The ticks that an idle shell may sleep through; 1 when it is not idle.
    private var ticksToRest = 1
    private var lateness: Lateness
    var output = ReplicaOutput()
    var proposals: ProposalTable
    /// Proposals that other peers forwarded. They are appended once the shell has reported the time.
    var incoming: [(peer: PeerID, list: [ForwardedProposal])] = []
    var reads = ReadTable()
    var duties: LeaderDuties
    var senders: [SnapshotSender] = []
    var holds: [LogHold] = []
    var receiver: SnapshotReceiver?
    /// A received state that was handed to Raft, until its save is done.
    var staged: StateMachine?
    var installing: SaveID?
    var committed = CommittedEntries()
    /// The work done for the current output, counted as for `applyWorkMax`.
    var appliedWork = 0
    var lastTransfer: UInt64
    var agreement = StateAgreement()
    /// How often another state replaced this replica's own.
    package internal(set) var statesInstalled = 0
    /// The index up to which changes were handed to the state database.
    var toldState: LogIndex
    var reported: ActingRole?
    /// The time since which this peer has known no leader; nil while there is one.
    package internal(set) var leaderlessSince: Int64?
    /// Members of the first configuration, until the directory has them.
    let initialMembers: [Member]
    var versions: VersionAgreement
    /// On a witness: the members' addresses as other members reported them, and the log index of that list.
    var toldMembers: (index: LogIndex, members: [Member])?
    var shortage = DiskShortage()
    var troubles = TroubleReports()
    package internal(set) var changes = ChangeCounts()
    /// The state is still being read from disk (`stateRead`).
    package internal(set) var awaitsState: Bool

    /// `seed` must differ from boot to boot. `state` is the one on disk at `restored.snapshot`; if it is damaged,
    /// nothing is served before another one has been fetched. With `awaitsState`, `state` has only the members, and
    /// `stateRead` brings the rest. `understands` is the newest supported version of entries.
    package init(
        id: PeerID, settings: RaftSettings, limits: ReplicaLimits, restored: Restored, state: StateMachine,
        initialMembers: [Member], seed: UInt64, now: Int64, isStateDamaged: Bool = false, awaitsState: Bool = false,
        understands: UInt8 = EntryFormat.newest
    ) {
        self.id = id
        self.limits = limits
        self.state = state
        self.awaitsState = awaitsState
        self.state.window.limit(revisions: limits.windowRevisionsMax, bytes: limits.windowBytesMax)
        self.now = now
        told = now
        lastTick = now
        lateness = Lateness(now: now)
        self.initialMembers = initialMembers.sorted { $0.id < $1.id }
        var settings = settings
        settings.tickUnits = Int(clamping: limits.tickMilliseconds)
        raft = RaftCore(id: id, settings: settings, restored: restored, seed: seed)
        proposals = ProposalTable(seed: seed)
        duties = LeaderDuties(now: now)
        lastTransfer = mix64(seed)
        toldState = state.appliedIndex
        leaderlessSince = now
        output.hasNewMembers = true
        output.hasNewState = true
        versions = VersionAgreement(understands: understands, wanted: limits.versionWanted)
        noteVersion(of: state)
        if awaitsState {
            raft.awaitState()
        } else if isStateDamaged {
            quarantineAtStart()
        } else {
            agreement.isUnseen = state.appliedIndex > .zero
        }
        if raft.configuration.allVoters == [id] { startAlone() }
    }

    /// Campaigns without waiting for the election timeout. For a member that is the only one that can lead.
    private mutating func startAlone() {
        for _ in 0...raft.settings.electionTicksMax where raft.leadership.role == .follower { raft.tick() }
    }

    /// Campaigns without waiting for the election timeout.
    package mutating func campaign() {
        let most = raft.settings.electionTicksMax + raft.settings.patienceTicksMax
        for _ in 0...most where raft.leadership.role != .leader { raft.tick() }
    }

    /// The numbers of `status`, taken in place.
    package struct Numbers: Sendable {
        package var term: Term
        package var leader: PeerID?
        package var role: Leadership.Role
        package var isLearner: Bool
        package var commitIndex: LogIndex
        package var appliedIndex: LogIndex
        package var revision: Revision
        package var compactRevision: Revision
        package var keyCount: Int
        package var stateBytes: Int
        package var leaseCount: Int
        package var refusesGrowth: Bool
        package var entryVersion: UInt8
    }

    package var numbers: Numbers {
        let leadership = raft.leadership
        return Numbers(
            term: raft.term, leader: leadership.leader, role: leadership.role,
            isLearner: leadership.role == .follower && raft.configuration.learners.contains(id),
            commitIndex: raft.commitIndex, appliedIndex: state.appliedIndex, revision: state.revision,
            compactRevision: state.compactRevision, keyCount: state.tree.count, stateBytes: state.stateBytes,
            leaseCount: state.leases.leases.count, refusesGrowth: refusesGrowth, entryVersion: state.clusterVersion)
    }

    package var view: KVView { state.view }
    package var watchCount: Int { hub.count }
    /// The number of committed entries that are not applied yet.
    package var lag: UInt64 { raft.commitIndex.distance(after: state.appliedIndex) }
    /// The number of notices to watchers in the next output.
    package var noticesGathered: Int { output.notices.count }
    /// The members of the last applied configuration: no election can undo it.
    package var committedConfiguration: Configuration {
        raft.configuration(at: state.appliedIndex) ?? raft.configuration
    }
    /// Whether this program is too old for the entries that the cluster writes.
    package var isOutdated: Bool { versions.fault != nil }
    /// Why this replica has stopped.
    package var fault: String? { raft.fault ?? versions.fault }
    package var pendingCount: Int { proposals.count + reads.count }
    package var snapshot: StoreSnapshot { state.snapshot }
    package var clientID: ClientID { proposals.client }

    /// Current members with addresses: from the directory, or as configured until that has them.
    package var members: [Member] {
        var known = state.members
        for member in toldMembers?.members ?? [] { known[member.id] = member }
        let isUnknown = known.isEmpty
        for member in initialMembers
        where known[member.id] == nil && (isUnknown || raft.configuration.contains(member.id)) {
            known[member.id] = member
        }
        return known.values.sorted { $0.id < $1.id }
    }

    /// The limit on the time that one clock report can add. In a longer gap the process was suspended or its clock
    /// jumped, so it could not serve clients.
    package static let silenceMillisecondsMax: Int64 = 1000

    /// Whether a timeout now expires before the granted sleep ends. The shell must then call `rest` again.
    package var restsTooLong: Bool { calmTicks < ticksToRest }

    private var calmTicks: Int {
        guard pendingCount == 0, senders.isEmpty, receiver == nil, !isQuarantined else { return 1 }
        // A long gap between clock reports counts only in part toward the expiry of a promise.
        return raft.settings.leaseReads ? min(raft.restTicks, raft.settings.leaseMarginTicks) : raft.restTicks
    }

    /// An overloaded member extends its election timeout by this multiple of its own scheduling delay. A heartbeat
    /// waits for the CPU several times on its way, and the next delay may be worse.
    private static let patienceFactor: Int64 = 4

    /// The number of missed ticks that are replayed in addition to those of a granted sleep.
    private static let lateTicksMax = 3

    /// Returns how many milliseconds an idle shell may sleep without reporting the time. If input arrives earlier, the
    /// shell calls `wake` first.
    package mutating func rest() -> Int64 {
        ticksToRest = calmTicks
        return max(1, lastTick + Int64(ticksToRest) * limits.tickMilliseconds - now)
    }

    /// Call this before the inputs that end a sleep, so that they get the current time. It fires no timeouts.
    package mutating func wake(at time: Int64) {
        guard ticksToRest > 1 else { return }
        pass(to: time)
        tick(atMost: ticksToRest - 1)
    }

    /// Advances the clock. Call it after the inputs and before `takeOutput`, because appended entries get this time.
    package mutating func advance(to time: Int64) {
        // A lease that holds at this moment may serve the reads that came before it.
        if raft.settings.leaseReads { dispatchReads() }
        tell(time)
        pass(to: time)
        guard tick(atMost: .max) > 0 else { return }
        expireProposals()
        expireReads()
        performDuties()
        tickSnapshots()
        askForState()
        askForComparison()
        tellVersion()
        tellRoom()
        tellTroubles()
    }

    /// Reports only the clock, before a message is received: a promise that the message asks for counts from now.
    package mutating func tell(_ time: Int64) { raft.tell(clock: time) }

    private mutating func pass(to time: Int64) {
        now += min(max(0, time &- told), Self.silenceMillisecondsMax)
        told = time
    }

    /// Replays the ticks of a sleep and a few more. If more are missing, the process was frozen. It then replays only
    /// those few, so that it hears from the other members before it campaigns.
    @discardableResult
    private mutating func tick(atMost most: Int) -> Int {
        lateness.note(planned: lastTick + Int64(ticksToRest) * limits.tickMilliseconds, now: now)
        raft.wait(longerBy: Int(Self.patienceFactor * lateness.milliseconds / limits.tickMilliseconds))
        var due = Int((now - lastTick) / limits.tickMilliseconds)
        if due >= ticksToRest + Self.lateTicksMax {
            raft.skip(ticks: due - Self.lateTicksMax)
            due = Self.lateTicksMax
            lastTick = now - Int64(due) * limits.tickMilliseconds
        }
        let count = min(due, most)
        for _ in 0..<max(0, count) { raft.tick() }
        lastTick += Int64(max(0, count)) * limits.tickMilliseconds
        ticksToRest = max(1, ticksToRest - count)
        return count
    }

    /// A message from another peer, which the transport has identified.
    package mutating func receive(_ message: PeerMessage, from peer: PeerID) {
        guard isHeard(message, from: peer) else { return }
        switch message {
        case .raft(let message):
            guard message.from == peer else { return }
            if case .installSnapshot = message.body { return }
            raft.step(message)
        case .propose(let list): receiveForwarded(list, from: peer)
        case .proposeRefused(let serials): forwardRefused(serials)
        case .snapshotChunk(let chunk): receive(chunk, from: peer)
        case .snapshotAnswer(let transfer, let next): snapshotAnswered(transfer, next, by: peer)
        case .stateReport(let index, let hash): judge(index, hash, from: peer)
        case .stateVerdict(let index, let hash): if peer == raft.leader { receiveVerdict(index, hash) }
        case .stateWanted: sendState(to: peer)
        case .understands(let version): if raft.isLeader { versions.hear(version, from: peer, at: now) }
        case .diskLow(let isLow): hearRoom(isLow, from: peer)
        case .growthRefused(let isRefused): hearRefusal(isRefused, from: peer)
        case .stateTroubles(let news): hear(news, from: peer)
        case .change(let change): if raft.isLeader { _ = request(change) }
        case .directory(let index, let members): receiveDirectory(members, as: index)
        }
    }

    /// A leader knows all members, even those that others do not know yet: it ignores requests from non-members.
    private func isHeard(_ message: PeerMessage, from peer: PeerID) -> Bool {
        if case .raft = message { return true }
        return !raft.isLeader || !raft.isStranger(peer) || raft.configuration.former.contains(peer)
    }

    /// The save with this id, and all before it, are durable.
    package mutating func saved(_ id: SaveID) {
        raft.saved(id)
        if let installing, installing <= id { adoptInstalled() }
    }

    /// A connection was reset and a new one refused: the process at the other end is gone.
    package mutating func connectionLost(to peer: PeerID) { raft.connectionLost(to: peer) }

    /// The transport dropped messages to this peer.
    package mutating func unreachable(_ peer: PeerID) { raft.peerUnreachable(peer) }

    package var hasUnsavedState: Bool { state.appliedIndex > toldState }

    /// The changes that the state database lacks, with the members at that index.
    package mutating func takeStateChanges() -> StateChanges? {
        guard installing == nil, committed.execution == nil, !lacksState,
            let configuration = raft.configuration(at: state.appliedIndex)
        else {
            return nil
        }
        var changes = state.takeChanges()
        changes.configuration = configuration
        toldState = state.appliedIndex
        return changes
    }

    package mutating func watch(_ watch: WatchID, _ range: KeyRange, after: Revision?) {
        output.notices += hub.add(watch, range, after: after, state)
    }

    package mutating func cancel(_ watch: WatchID) { hub.cancel(watch) }
}

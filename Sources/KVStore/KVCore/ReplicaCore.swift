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
    /// There was no leader in time. The proposal was not appended anywhere.
    case noLeader
    /// The proposal may have been appended.
    case unknownOutcome
    case tooLarge(bytes: Int)
    case overloaded
    /// The command may grow the state, and the state is at its size limit or too many disks are nearly full.
    case noSpace
    case stopped
}

/// Work for the shell. It may be done in any order, except that saves must finish in the order of their IDs. Messages
/// may be sent at once, because the core holds back those that depend on a save.
package struct ReplicaOutput: Sendable {
    package var messages: [Envelope] = []
    package var save: ReplicaSave?
    package var outcomes: [(ticket: Ticket, result: Result<Outcome, ReplicaFailure>)] = []
    /// The finished reads. Without a failure, the read may now be served from the current state.
    package var reads: [(ticket: Ticket, failure: ReplicaFailure?)] = []
    package var notices: [WatchNotice] = []
    /// The new role; nil if it has not changed.
    package var leadership: ActingRole?
    /// `view` has changed since the last output.
    package var hasNewState = false
    package var hasNewMembers = false
    package var alarms: [StateAlarm] = []
    /// Whether the state was found to be wrong. The shell marks its database as invalid until a snapshot is installed.
    package var invalidatesStateDatabase = false
    /// The state that was found wrong by its hash. The shell keeps a copy before it marks the database.
    package var divergedState: DivergedState?
    /// A leader with another history, which this replica has begun to dispute.
    package var fork: Fork?
    /// The new lineage of the compacted log. The shell stores it before the save or the compaction of this output.
    package var lineage: Lineage?
    /// Work for another thread. The shell passes its result to `executed`.
    package var execution: Execution?
    /// The index up to which the log on disk is no longer needed. The shell may remove it later.
    package var compactLog: LogIndex?

    package var isEmpty: Bool {
        messages.isEmpty && save == nil && outcomes.isEmpty && reads.isEmpty && notices.isEmpty && leadership == nil
            && !hasNewState && !hasNewMembers && alarms.isEmpty && !invalidatesStateDatabase && execution == nil
            && compactLog == nil && fork == nil
    }
}

/// Data that the shell must make durable. If there is a `state`, it is installed and synced first, and then the log is
/// reset to `raft.snapshot`. It is a class, so that an output does not carry the room for a whole state.
package final class ReplicaSave: Sendable {
    package let raft: Save
    package let state: StateMachine?

    package init(raft: Save, state: StateMachine? = nil) {
        self.raft = raft
        self.state = state
    }
}

/// Whether the controllers on this machine may act. They act only on the leader.
package enum ActingRole: Hashable, Sendable {
    /// This replica leads, and has applied all entries of earlier leaders. The controllers attach `fence` to their
    /// writes, which then have no effect once the term has changed.
    case leading(fence: Term)
    case following(leader: PeerID?)
}

/// Limits and timings, in milliseconds of the shell's monotonic clock.
package struct ReplicaLimits: Hashable, Sendable {
    package var tickMilliseconds: Int64 = 10
    /// The timeout of a request while there is no leader.
    package var holdMilliseconds: Int64 = 2000
    /// The timeout of a request while there is a leader.
    package var requestTimeoutMilliseconds: Int64 = 10_000
    /// The time after which an unanswered forwarded proposal is resent.
    package var resendMilliseconds: Int64 = 1000
    package var proposalBytesMax = 8 << 20
    /// The limit on the proposals that wait for their outcome.
    package var pendingMax = 65_536
    /// Above this size of keys and values, proposals that may grow the state are refused.
    package var stateBytesMax = 2 << 30
    /// The limit of the in-memory window of recent changes.
    package var windowRevisionsMax = EventWindow.revisionsMaxDefault
    package var windowBytesMax = EventWindow.bytesMaxDefault
    package var compaction = CompactionPolicy.age(milliseconds: 300_000)
    /// Whether history is compacted earlier than `compaction` says when it outgrows `budget` or the disk.
    package var compactsEarly: Bool = false
    package var stepBytes: Int = SpaceBudget.stepBytesDefault
    /// The idle time after which a session ends. A session deduplicates the resent proposals of one process.
    package var sessionIdleMilliseconds: Int64 = 3_600_000
    /// The idle time after which a session ends while the session table is full. Must exceed
    /// `requestTimeoutMilliseconds`, or sessions with waiting proposals could end.
    package var sessionIdleWhenFullMilliseconds: Int64 = 60_000
    /// The number of log entries that are kept before the durable state's index, for followers that lag.
    package var logTailEntries: UInt64 = 4096
    /// A snapshot is sent in chunks of about this size.
    package var snapshotChunkBytes = 256 << 10
    /// Above this log size, only a short tail is kept.
    package var logBytesMax = 64 << 20
    /// Above this log size, the tail is shortened even if a follower that is receiving a snapshot needs more.
    package var logBytesHeldMax = 256 << 20
    /// Above this log size, the leader refuses proposals.
    package var logBytesHardMax = 512 << 20
    /// A command that deletes or visits more keys runs on another thread.
    package var applyKeysMax = 10_000
    /// The limit on the work of one output: applied entries, visited keys, changes and notices together. The next
    /// output continues with the rest.
    package var applyWorkMax = 10_000
    /// Replicas compare their states each time this many entries have been applied. It must be the same on all
    /// replicas.
    package var entriesPerStateHash: UInt64 = 256
    /// The entry format version that this member asks the cluster to use, once all members support it.
    package var versionWanted = EntryFormat.oldest
    package init() {}

    /// The size limit of a received snapshot: `stateBytesMax`, plus 1 GiB for history and for the writes that were in
    /// flight when that limit was reached. A lower limit does not count, because the state may be older than it.
    package var snapshotBytesMax: Int {
        let (sum, didOverflow) = max(2 << 30, stateBytesMax).addingReportingOverflow(1 << 30)
        return didOverflow ? .max : sum
    }
}

/// Counts of changes applied since the start.
package struct ChangeCounts: Hashable, Sendable {
    package var puts: UInt64 = 0
    package var deletes: UInt64 = 0
    /// The number of transactions with more than one change.
    package var transactions: UInt64 = 0
    package init() {}

    mutating func record(_ events: [KVEvent]) {
        if events.count > 1 { transactions &+= 1 }
        for event in events { if event.kind == .put { puts &+= 1 } else { deletes &+= 1 } }
    }
}

/// One replica.
package struct ReplicaCore: Sendable {
    package let id: PeerID
    package internal(set) var limits: ReplicaLimits
    package internal(set) var raft: RaftCore
    package internal(set) var state: StateMachine
    var watchHub = WatchHub()
    /// The last reported value of the shell's monotonic clock.
    private var lastClockReport: Int64
    /// Milliseconds that this process has run, for all timeouts and for log time (the replicated clock).
    var now: Int64
    /// The value of `now` at which the last delivered Raft tick was due.
    var lastTick: Int64
    /// The ticks that an idle shell may sleep through; 1 when it is not idle.
    private var plannedSleepTicks = 1
    private var schedulingDelay: SchedulingDelay
    /// The round trip to the nearest member, as the shell measures it. A lost packet delays a heartbeat by about two.
    package var roundTripMilliseconds: Int64 = 0
    var output = ReplicaOutput()
    var proposals: ProposalTable
    /// Proposals that other peers forwarded. They are appended once the shell has reported the time.
    var incomingProposals: [(peer: PeerID, list: [ForwardedProposal])] = []
    var reads = ReadTable()
    var leaderTasks: LeaderTasks
    var snapshotSenders: [SnapshotSender] = []
    /// The log positions that must not be compacted, because followers need them after a snapshot.
    var logHolds: [LogHold] = []
    var snapshotReceiver: SnapshotReceiver?
    /// The last snapshot that has arrived completely, for a sender that has missed the last answer.
    var receivedTransfer: (transfer: UInt64, next: UInt64)?
    var leaderLink: LeaderLink = LeaderLink()
    /// A received state that was handed to Raft, until its save is done.
    var stagedState: StateMachine?
    /// The ID of the save that installs `stagedState`.
    var installSaveID: SaveID?
    var committed = CommittedEntries()
    /// The work done for the current output, counted as for `applyWorkMax`.
    var appliedWork = 0
    /// The ID of the last snapshot transfer that this replica started.
    var lastTransferID: UInt64
    /// Compares state hashes between members. A state that differs is quarantined: not served until it is replaced.
    var stateAgreement = StateAgreement()
    /// The number of snapshots that have replaced this replica's state.
    package internal(set) var statesInstalled = 0
    /// The index up to which changes were handed to the state database.
    var indexHandedToDatabase: LogIndex
    /// The role that was last reported to the shell.
    var reportedRole: ActingRole?
    /// The term of the last disputed leader that was reported to the shell.
    var reportedForkTerm: Term?
    /// The time since which this peer has known no leader; nil while there is one.
    package internal(set) var leaderlessSince: Int64?
    /// The members of the first configuration. Their addresses are used until the member directory lists them.
    let initialMembers: [Member]
    var versionAgreement: VersionAgreement
    /// On a witness: the members' addresses as other members reported them, and the log index of that list.
    var reportedMembers: (index: LogIndex, members: [Member])?
    var diskShortage = DiskShortage()
    var diskRoom: DiskRoom = DiskRoom()
    /// The reports on which members have a wrong state.
    var troubleReports = TroubleReports()
    package internal(set) var changes = ChangeCounts()
    /// True while the state is still being loaded from disk, until `stateLoaded` is called.
    package internal(set) var isLoadingState: Bool

    /// Creates a replica from the data on its disk.
    /// - `seed` must differ from start to start.
    /// - `state` is the state at `restored.snapshot`.
    /// - With `isStateDamaged`, nothing is served until a state has been fetched from the leader.
    /// - With `isLoadingState`, `state` holds only the members, and `stateLoaded` supplies the rest later.
    /// - `understands` is the newest supported entry format version.
    package init(
        id: PeerID, settings: RaftSettings, limits: ReplicaLimits, restored: Restored, state: StateMachine,
        initialMembers: [Member], seed: UInt64, now: Int64, isStateDamaged: Bool = false, isLoadingState: Bool = false,
        understands: UInt8 = EntryFormat.newest
    ) {
        self.id = id
        self.limits = limits
        self.state = state
        self.isLoadingState = isLoadingState
        self.state.window.limit(revisions: limits.windowRevisionsMax, bytes: limits.windowBytesMax)
        self.now = now
        lastClockReport = now
        lastTick = now
        schedulingDelay = SchedulingDelay(now: now)
        self.initialMembers = initialMembers.sorted { $0.id < $1.id }
        var settings = settings
        settings.tickUnits = Int(clamping: limits.tickMilliseconds)
        raft = RaftCore(id: id, settings: settings, restored: restored, seed: seed)
        proposals = ProposalTable(seed: seed)
        leaderTasks = LeaderTasks(now: now)
        lastTransferID = mix64(seed)
        indexHandedToDatabase = state.appliedIndex
        leaderlessSince = now
        output.hasNewMembers = true
        output.hasNewState = true
        versionAgreement = VersionAgreement(understands: understands, wanted: limits.versionWanted)
        checkVersion(of: state)
        if isLoadingState {
            raft.beginLoadingState()
        } else if isStateDamaged {
            quarantineAtStart()
        } else {
            stateAgreement.needsComparison = state.appliedIndex > .zero
        }
        if raft.configuration.allVoters == [id] { campaignAsOnlyVoter() }
    }

    /// Campaigns at once, by delivering the ticks of a whole election timeout. For a member that is the only voter.
    private mutating func campaignAsOnlyVoter() {
        for _ in 0...raft.settings.electionTicksMax where raft.leadership.role == .follower { raft.tick() }
    }

    /// Campaigns without waiting for the election timeout.
    package mutating func campaign() {
        let ticksMax = raft.settings.electionTicksMax + raft.settings.extraTimeoutTicksMax
        for _ in 0...ticksMax where raft.leadership.role != .leader { raft.tick() }
    }

    /// The figures for a status report. They come in one value, because each call from another module copies the core.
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
        package var stateTroubles: StateTroubles
        package var isQuarantined: Bool
        package var lag: UInt64
        package var watchCount: Int
    }

    package var numbers: Numbers {
        let leadership = raft.leadership
        return Numbers(
            term: raft.term, leader: leadership.leader, role: leadership.role,
            isLearner: leadership.role == .follower && raft.configuration.learners.contains(id),
            commitIndex: raft.commitIndex, appliedIndex: state.appliedIndex, revision: state.revision,
            compactRevision: state.compactRevision, keyCount: state.tree.count, stateBytes: state.stateBytes,
            leaseCount: state.leases.leases.count, refusesGrowth: refusesGrowth, entryVersion: state.clusterVersion,
            stateTroubles: stateTroubles, isQuarantined: isQuarantined, lag: lag, watchCount: watchCount)
    }

    package var view: KVView { state.view }
    package var watchCount: Int { watchHub.count }
    /// The number of committed entries that are not applied yet.
    package var lag: UInt64 { raft.commitIndex.distance(after: state.appliedIndex) }
    /// The number of notices to watchers in the next output.
    package var pendingNoticeCount: Int { output.notices.count }
    /// The configuration at the applied index. Unlike the latest configuration, no election can undo it.
    package var committedConfiguration: Configuration {
        raft.configuration(at: state.appliedIndex) ?? raft.configuration
    }
    /// Whether this program is too old for the entries that the cluster writes.
    package var isOutdated: Bool { versionAgreement.fault != nil }
    /// Why this replica has stopped.
    package var fault: String? { raft.fault ?? versionAgreement.fault }
    package var pendingCount: Int { proposals.count + reads.count }
    /// `view` with the recent history, for reads at past revisions. It is unrelated to Raft snapshots.
    package var snapshot: StoreSnapshot { state.snapshot }
    package var clientID: ClientID { proposals.client }

    /// The current members with their addresses. These come from the member directory, or from the initial
    /// configuration for members that the directory does not list yet.
    package var members: [Member] {
        var membersByID = state.members
        for member in reportedMembers?.members ?? [] { membersByID[member.id] = member }
        let isDirectoryEmpty = membersByID.isEmpty
        for member in initialMembers
        where membersByID[member.id] == nil && (isDirectoryEmpty || raft.configuration.contains(member.id)) {
            membersByID[member.id] = member
        }
        return membersByID.values.sorted { $0.id < $1.id }
    }

    /// The limit on the time that one clock report can add. In a longer gap the process was suspended or its clock
    /// jumped, so it could not serve clients.
    package static let clockStepMillisecondsMax: Int64 = 1000

    /// Whether a timeout is now due before the end of the sleep that `rest` granted. The shell must then call `rest`
    /// again.
    package var mustWakeEarlier: Bool { idleTicks < plannedSleepTicks }

    /// The number of ticks for which the shell may sleep; 1 while any work is pending.
    private var idleTicks: Int {
        guard pendingCount == 0, snapshotSenders.isEmpty, snapshotReceiver == nil, !isQuarantined else { return 1 }
        // With lease reads, one clock report takes at most `leaseMarginTicks` off the promise not to campaign or vote,
        // so a longer sleep would prolong that promise.
        return raft.settings.leaseReads
            ? min(raft.ticksUntilNextTimeout, raft.settings.leaseMarginTicks) : raft.ticksUntilNextTimeout
    }

    /// An overloaded member extends its election timeout by this multiple of its own scheduling delay. A heartbeat
    /// waits for the CPU several times on its way, and the next delay may be worse.
    private static let timeoutExtensionFactor: Int64 = 4

    /// The number of missed ticks that are replayed in addition to those of a granted sleep.
    private static let lateTicksMax = 3

    /// Returns how many milliseconds an idle shell may sleep without reporting the time. If input arrives earlier, the
    /// shell calls `wake` first.
    package mutating func rest() -> Int64 {
        plannedSleepTicks = idleTicks
        return max(1, lastTick + Int64(plannedSleepTicks) * limits.tickMilliseconds - now)
    }

    /// Call this before the inputs that end a sleep, so that they get the current time. It fires no timeouts.
    package mutating func wake(at time: Int64) {
        guard plannedSleepTicks > 1 else { return }
        advanceClock(to: time)
        tick(atMost: plannedSleepTicks - 1)
    }

    /// Advances the clock. Call it after the inputs and before `takeOutput`, because appended entries get this time.
    package mutating func advance(to time: Int64) {
        // Pass reads to Raft before the clock is reported, because a lease serves only reads from before the report.
        if raft.settings.leaseReads { dispatchReads() }
        updateClock(time)
        advanceClock(to: time)
        guard tick(atMost: .max) > 0 else { return }
        expireProposals()
        expireReads()
        receiveEarlyReports()
        runLeaderTasks()
        tickSnapshots()
        requestStateIfQuarantined()
        requestComparisonIfNeeded()
        reportVersion()
        reportDiskSpace()
        compactEarly()
        reportTroubles()
    }

    /// Reports only the clock. Call it before `receive`, so that a lease promise that the message asks for counts from
    /// now.
    package mutating func updateClock(_ time: Int64) { raft.update(clock: time) }

    private mutating func advanceClock(to time: Int64) {
        now += min(max(0, time &- lastClockReport), Self.clockStepMillisecondsMax)
        lastClockReport = time
    }

    /// Delivers the ticks that are due to Raft, up to `ticksMax`, and returns their number. If far more are due than
    /// the granted sleep explains, the process was frozen. Then only `lateTicksMax` are delivered, so that this member
    /// hears from the others before it campaigns.
    @discardableResult
    private mutating func tick(atMost ticksMax: Int) -> Int {
        schedulingDelay.record(planned: lastTick + Int64(plannedSleepTicks) * limits.tickMilliseconds, now: now)
        let extra: Int64 = Self.timeoutExtensionFactor * schedulingDelay.milliseconds + 2 * roundTripMilliseconds
        raft.extendTimeouts(by: Int(extra / limits.tickMilliseconds))
        var due = Int((now - lastTick) / limits.tickMilliseconds)
        if due >= plannedSleepTicks + Self.lateTicksMax {
            raft.skip(ticks: due - Self.lateTicksMax)
            due = Self.lateTicksMax
            lastTick = now - Int64(due) * limits.tickMilliseconds
        }
        let count = min(due, ticksMax)
        for _ in 0..<max(0, count) { raft.tick() }
        lastTick += Int64(max(0, count)) * limits.tickMilliseconds
        plannedSleepTicks = max(1, plannedSleepTicks - count)
        return count
    }

    /// Handles a message from another member. `peer` is the sender as the transport identified it.
    package mutating func receive(_ message: PeerMessage, from peer: PeerID) {
        guard accepts(message, from: peer) else { return }
        switch message {
        case .raft(let message):
            guard message.from == peer, !lacksLogSpace(for: message) else { return }
            // This message is valid only inside the last chunk of a snapshot.
            if case .installSnapshot = message.body { return }
            raft.step(message)
        case .propose(let list): receiveForwarded(list, from: peer)
        case .proposeRefused(let serials): forwardRefused(serials)
        case .snapshotChunk(let chunk): receive(chunk, from: peer)
        case .snapshotAnswer(let transfer, let next): handleSnapshotAnswer(transfer, next, by: peer)
        case .stateReport(let index, let hash): receiveStateHash(index, hash, from: peer)
        case .stateVerdict(let index, let hash): if peer == raft.leader { receiveVerdict(index, hash) }
        case .stateWanted: sendState(to: peer)
        case .understands(let version): if raft.isLeader { versionAgreement.record(version, from: peer, at: now) }
        case .diskLow(let isLow): receiveDiskReport(isLow, from: peer)
        case .growthRefused(let isRefused): receiveGrowthRefusal(isRefused, from: peer)
        case .stateTroubles(let report): receiveTroubles(report, from: peer)
        case .change(let change): if raft.isLeader { _ = request(change) }
        case .directory(let index, let members): receiveDirectory(members, as: index)
        }
    }

    /// Whether to handle a message. A leader knows all current and former members, so it ignores requests from any
    /// other peer. Raft checks its own messages.
    private func accepts(_ message: PeerMessage, from peer: PeerID) -> Bool {
        if case .raft = message { return true }
        return !raft.isLeader || !raft.isStranger(peer) || raft.configuration.former.contains(peer)
    }

    /// Reports that the save with this ID, and all earlier saves, are durable.
    package mutating func saved(_ id: SaveID) {
        raft.saved(id)
        if let installSaveID, installSaveID <= id { adoptInstalledState() }
    }

    /// Reports that a connection was reset and a new one refused, which means that the peer's process is gone.
    package mutating func connectionLost(to peer: PeerID) { raft.connectionLost(to: peer) }

    /// Whether entries were applied since the last `takeStateChanges`.
    package var hasUnsavedState: Bool { state.appliedIndex > indexHandedToDatabase }

    /// Returns the changes that the state database lacks, with the configuration at the applied index. Nil if they
    /// cannot be written now.
    package mutating func takeStateChanges() -> StateChanges? {
        guard installSaveID == nil, committed.execution == nil, !lacksState,
            let configuration = raft.configuration(at: state.appliedIndex)
        else {
            return nil
        }
        var changes = state.takeChanges()
        changes.configuration = configuration
        indexHandedToDatabase = state.appliedIndex
        return changes
    }

    /// Starts a watch for the changes after the revision `after`, or from now on if that is nil.
    package mutating func watch(_ watch: WatchID, _ range: KeyRange, after: Revision?) {
        output.notices += watchHub.add(watch, range, after: after, state)
    }

    package mutating func cancel(_ watch: WatchID) { watchHub.cancel(watch) }
}

// The Raft algorithm for one peer, as a deterministic state machine. Inputs are method calls (`step`, `tick`,
// `propose`, `saved`, ...). `takeReady` returns the work for the shell, the code that does the I/O. There is no clock,
// thread or I/O here, and the only randomness is the injected seed. Messages that depend on durability are held back
// until `saved`, so the shell cannot send them too early.

/// One peer. `Raft §n` below means the extended Raft paper.
package struct RaftCore: Sendable {
    package let id: PeerID
    package let settings: RaftSettings
    /// The current term, which is part of the hard state. Read it as `term`.
    package internal(set) var currentTerm: Term
    package internal(set) var vote: PeerID?
    package internal(set) var commitIndex: LogIndex
    package internal(set) var appliedIndex: LogIndex
    /// The newest durable snapshot of the local state machine.
    package internal(set) var snapshot: SnapshotMetadata
    /// Set when another peer's message breaks an invariant: the shell logs it and exits; the core does nothing more.
    package internal(set) var fault: String?
    /// The last leader that this peer has disputed, because it has another history.
    package internal(set) var fork: Fork?
    /// Set together with `fault` if that leader has a quorum. The shell must then keep this peer from starting.
    package internal(set) var isForked = false
    /// The lineage in the first entry of the last leader that fitted this log. A snapshot's log begins with it.
    var leaderLineage = Lineage()

    var role = Role.follower(FollowerState())
    var log: Log
    /// The configurations, each with the index from which it applies, in ascending order. Never empty.
    var configurations: [(index: LogIndex, value: Configuration)]
    var generator: SeededGenerator
    /// The number of `tick` calls so far.
    var ticks: UInt64 = 0
    /// The shell's monotonic clock, as last reported.
    var clock: Int64?
    /// The remaining time, in clock units, of this peer's lease promise not to campaign or vote. With lease reads, a
    /// restarted peer assumes that it has just given such a promise.
    var promiseUnitsLeft: Int64
    package internal(set) var leaseCounters = LeaseCounters()
    /// The ticks since the election timer was last restarted.
    var electionElapsed = 0
    /// The randomized number of ticks after which this peer campaigns.
    var electionTimeout = 0
    /// Extra ticks that are added to the timeouts while this machine is overloaded. See `extendTimeouts(by:)`.
    var extraTimeoutTicks = 0
    /// The number of campaigns since this peer last knew a leader.
    var campaignsWithoutLeader = 0
    /// The ticks until this peer campaigns after `connectionLost` reported the leader dead; nil if no such campaign is
    /// planned.
    var earlyCampaignDelay: Int?
    /// The number of campaigns that the current connection-loss hint has started.
    var earlyCampaignAttempts = 0
    /// Set when the log has lost entries up to this index. This peer neither votes nor campaigns until its commit index
    /// reaches it, or until it disputes `lossReporter`.
    var lostThroughIndex: LogIndex?
    /// The leader whose commit index set `lostThroughIndex`; nil if the disk showed the damage.
    var lossReporter: (leader: PeerID, term: Term)?
    /// True from a start with an empty disk until this peer has caught up (see `Restored.mayHaveLostItsDisk`). The
    /// shell keeps the flag on disk until the entries with which the peer caught up are saved.
    package internal(set) var mayHaveLostItsDisk: Bool
    /// The request that ends `mayHaveLostItsDisk`.
    var recovery: Recovery

    /// Messages that can be sent at once.
    var outbox: [Message] = []
    /// Messages that must wait until everything up to now is durable.
    var heldMessages: [Message] = []
    /// The saves that the shell has not reported as done, oldest first.
    var pendingSaves: [PendingSave] = []
    var lastSave = SaveID(rawValue: 0)
    /// When the last sync ended, and how many ticks it took.
    var lastSavedTick: UInt64 = 0
    var lastSyncTicks: UInt64 = 0
    /// The two syncs before it.
    var earlierSyncTicks: (UInt64, UInt64) = (0, 0)
    var writeDelay: WriteDelay = WriteDelay()
    /// Whether the term or the vote has changed since the last `Save`.
    var isHardStateDirty = false
    /// The snapshot that is being installed, until its save is done.
    var installingSnapshot: SnapshotMetadata?
    /// True while the state machine's state is wrong or not loaded yet. No entries are applied meanwhile.
    var isApplyingSuspended = false
    /// True while the state is still being loaded at startup.
    var isLoadingState = false
    /// The peers that have not loaded their state yet, as far as the shell knows. A leader prefers other peers as
    /// transfer targets.
    package var peersWithoutState: Set<PeerID> = []
    /// Election timeouts that this peer skipped because its state is unusable.
    var campaignsSkipped = 0
    /// The last index that was handed to the shell in `Ready.committed`.
    var handedToApply: LogIndex
    /// On a follower: the reads that wait for a read index from the leader.
    var forwardedReads: ForwardedReads
    var readResults: [ReadResult] = []
    /// The leadership that was last reported in a `Ready`.
    var reportedLeadership: Leadership?

    /// Creates a peer from the data on its disk. `seed` must differ from start to start.
    package init(id: PeerID, settings: RaftSettings = RaftSettings(), restored: Restored, seed: UInt64) {
        precondition(settings.isValid, "settings \(settings)")
        self.id = id
        self.settings = settings
        // The state may be durable before the save that contains its term, so the term is at least that of the state.
        let latestStoredTerm = max(restored.snapshot.term, restored.entries.last?.term ?? .zero)
        currentTerm = max(restored.hardState.term, latestStoredTerm)
        vote = restored.hardState.term < latestStoredTerm ? nil : restored.hardState.vote
        log = Log(base: restored.base, entries: restored.entries, lineage: restored.lineage)
        snapshot = restored.snapshot
        precondition(
            log.term(at: snapshot.index) == snapshot.term,
            "snapshot \(snapshot.id) is not in the log \(log.base)-\(log.last)")
        appliedIndex = snapshot.index
        handedToApply = snapshot.index
        commitIndex = max(snapshot.index, min(restored.hardState.commit, log.last.index))
        configurations = [(snapshot.index, snapshot.configuration)]
        // Promises are not saved, so assume the longest one that this peer may have given before the restart.
        promiseUnitsLeft = settings.leaseReads || settings.mayHavePromised ? settings.promiseUnits + 1 : 0
        generator = SeededGenerator(seed: seed)
        // The shift clears the top bit, which `ReadContext` uses as a flag.
        forwardedReads = ForwardedReads(nextContext: generator.next() >> 1)
        recovery = Recovery(nonce: forwardedReads.nextContext)
        mayHaveLostItsDisk = restored.mayHaveLostItsDisk
        lostThroughIndex = restored.lostThroughIndex.flatMap { $0 > commitIndex ? $0 : nil }
        readConfigurations(after: snapshot.index)
        resetElectionTimer()
        // Sets `fault` if settings and configuration disagree on whether this peer is a witness.
        _ = verifyWitnessRole()
    }
}

/// A save in progress.
struct PendingSave: Sendable {
    var id: SaveID
    /// The last entry that it makes durable; lowered when the log is truncated meanwhile. Nil if it has no entries, or
    /// if a snapshot has replaced the log since.
    var through: LogIndex?
    var snapshot: SnapshotMetadata?
    /// The messages that are sent when this save is done.
    var messages: [Message]
    /// The value of `RaftCore.ticks` when the save was handed out.
    var startTick: UInt64
    /// The ticks after which the other peers had saved these entries; nil until this peer knows that they have.
    var ticksOfOthers: UInt64?

    /// Adds a message to send after this save. Of several acknowledgements to one leader only the highest is kept,
    /// because every heartbeat would add another while the disk hangs.
    mutating func hold(_ message: Message) {
        guard case .appendResponse(let new) = message.body, new.rejection == nil else {
            return messages.append(message)
        }
        let earlier = messages.lastIndex { other in
            guard case .appendResponse(let old) = other.body, old.rejection == nil else { return false }
            return other.to == message.to && other.term == message.term && old.hasLostItsLog == new.hasLostItsLog
        }
        guard let earlier else { return messages.append(message) }
        if case .appendResponse(let old) = messages[earlier].body, old.index < new.index { messages[earlier] = message }
    }
}

extension RaftCore {
    package var term: Term { currentTerm }
    package var lastIndex: LogIndex { log.last.index }
    /// The size of the log in memory, as the sum of `Entry.cost`.
    package var logBytes: Int { log.bytes }
    /// The index up to which the log has been dropped.
    package var compactIndex: LogIndex { log.base.index }
    /// The lineage of the dropped entries, which the shell keeps for `Restored.lineage`.
    package var compactedLineage: Lineage { log.baseLineage }
    package var durableIndex: LogIndex { log.durable }

    package var isLeader: Bool {
        if case .leader = role { return true }
        return false
    }

    package var leader: PeerID? {
        switch role {
        case .follower(let state): return state.leader
        case .leader: return id
        case .preCandidate, .candidate: return nil
        }
    }

    /// Whether this peer may not vote or campaign, because its log is damaged, lacks entries that it acknowledged, or
    /// may have been lost entirely.
    package var hasLostItsLog: Bool { lostThroughIndex != nil || mayHaveLostItsDisk }
    /// Whether any decided change is not durable yet.
    package var hasUnsaved: Bool {
        isHardStateDirty || log.hasUnsaved || installingSnapshot != nil || !pendingSaves.isEmpty
    }

    package var leadership: Leadership {
        switch role {
        case .follower(let state): return Leadership(role: .follower, term: term, leader: state.leader)
        case .preCandidate, .candidate: return Leadership(role: .candidate, term: term)
        case .leader(let state): return Leadership(role: .leader, term: term, leader: id, termStart: state.termStart)
        }
    }

    /// The leader's state, changed in place; only for code that runs when this peer leads.
    var leaderState: LeaderState {
        get {
            guard case .leader(let state) = role else { preconditionFailure("not leading: \(leadership)") }
            return state
        }
        _modify {
            guard case .leader(var state) = role else { preconditionFailure("not leading: \(leadership)") }
            // The temporary role releases the enum's reference to `state`, so that changes copy no arrays.
            role = .follower(FollowerState())
            defer { role = .leader(state) }
            yield &state
        }
    }

    func message(to peer: PeerID, _ body: Message.Body) -> Message {
        Message(from: id, to: peer, term: term, body)
    }

    mutating func send(to peer: PeerID, _ body: Message.Body) {
        outbox.append(message(to: peer, body))
    }

    /// Sends a message once everything that was decided up to now is durable.
    mutating func sendWhenSaved(to peer: PeerID, _ body: Message.Body) {
        heldMessages.append(message(to: peer, body))
    }
}

extension RaftCore {
    /// The work to do now; nil when there is none. Call it until it returns nil after every input or batch of inputs.
    package mutating func takeReady() -> Ready? {
        guard fault == nil else { return nil }
        if isLeader {
            serveLeaseReads()
            beginReadRound()
            replicate()
        } else {
            forwardReads()
        }
        var ready = Ready()
        ready.save = takeSave()
        ready.committed = takeCommitted()
        ready.messages = take(&outbox)
        ready.reads = take(&readResults)
        if leadership != reportedLeadership {
            reportedLeadership = leadership
            ready.leadership = leadership
        }
        return ready.isEmpty ? nil : ready
    }

    private func take<Element>(_ list: inout [Element]) -> [Element] {
        defer { list = [] }
        return list
    }
}

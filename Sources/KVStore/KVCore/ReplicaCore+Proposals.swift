// The life cycle of a proposal. It gets a serial number in this process's session, and is appended here or forwarded to
// the leader. It is resent when leadership changes, and matched by serial number when it is applied. The session table
// deduplicates resends. A proposal fails with `.noLeader` only if it was never appended or sent; otherwise its outcome
// is unknown.
import Raft

/// The progress of a proposal: waiting, appended or forwarded.
enum ProposalStage: Hashable, Sendable {
    case waiting
    case appended(Term)
    /// Forwarded to the leader of this term, at this time.
    case forwarded(PeerID, in: Term, at: Int64)
}

struct PendingProposal: Sendable {
    var command: Command
    /// If set, the command takes effect only if it is appended in this term.
    var fence: Term?
    /// The callers that wait for the outcome. A batch of keep-alives has several.
    var waiters: [Ticket]
    /// A background task of the leader; it is abandoned when leadership changes.
    var isLeaderTask = false
    /// When the proposal was made.
    var since: Int64
    var stage = ProposalStage.waiting
    /// Whether a copy was ever appended or forwarded. If so, a failure is reported as `.unknownOutcome`.
    var wasEverSent = false
    /// The earliest time to resend the proposal after the leader refused it.
    var notBefore: Int64 = 0
}

/// Pending proposals by serial.
struct ProposalTable: Sendable {
    private(set) var client: ClientID
    /// Whether this client's session has been opened.
    private(set) var isOpen = false
    private var nextSerial: UInt64 = 1
    /// No proposal with a lower serial number is pending.
    private var lowest: UInt64 = 1
    var pending: [UInt64: PendingProposal] = [:]
    /// Serials in `.waiting`, in order.
    var queue: [UInt64] = []
    /// The progress of the proposal that opens the session.
    var openStage: ProposalStage = .waiting
    /// The earliest time to try again after opening the session was refused, because the session table was full.
    var openNotBefore: Int64 = 0
    /// The keep-alives that are not yet combined into a proposal.
    var keepAlives: [(ticket: Ticket, lease: LeaseID)] = []
    /// A lower bound of the time at which the next proposal expires.
    var nextExpiry = Int64.min

    init(seed: UInt64) { client = ClientID(rawValue: mix64(seed)) }

    var count: Int { pending.count + keepAlives.count }
    /// The serial number of the proposal that opens a session.
    static let openSerial: UInt64 = 0

    mutating func add(_ proposal: PendingProposal) {
        pending[nextSerial] = proposal
        queue.append(nextSerial)
        nextSerial += 1
    }

    /// The ID under which a proposal is sent. Its `settledBelow` lets the session forget the outcomes of lower serials.
    mutating func id(of serial: UInt64) -> ProposalID {
        while lowest < nextSerial, pending[lowest] == nil { lowest += 1 }
        return ProposalID(client: client, serial: serial, settledBelow: lowest)
    }

    mutating func markOpen() { isOpen = true }

    /// Continues under a new client ID after the session has expired, and queues the pending proposals again. That is
    /// safe: executed proposals are already settled, and the pending ones can no longer be executed under the old ID.
    mutating func renew() {
        client = ClientID(rawValue: mix64(client.rawValue))
        isOpen = false
        openStage = .waiting
        for serial in pending.keys.sorted() { requeue(serial) }
    }

    mutating func requeue(_ serial: UInt64) {
        guard let stage = pending[serial]?.stage, stage != .waiting else { return }
        pending[serial]?.stage = .waiting
        queue.append(serial)
    }
}

extension ReplicaCore {
    /// Proposes a command. The ticket gets exactly one outcome. A witness refuses all proposals, because it never
    /// learns outcomes.
    package mutating func propose(_ ticket: Ticket, _ command: Command, fence: Term? = nil) {
        guard !raft.settings.isWitness else { return fail(ticket, .noLeader) }
        guard proposals.count < limits.pendingMax else { return fail(ticket, .overloaded) }
        if refusesGrowth, command.mayGrowState, !fitsReserve(command) { return fail(ticket, .noSpace) }
        proposals.add(PendingProposal(command: command, fence: fence, waiters: [ticket], since: now))
    }

    /// Renews a lease. Keep-alives that arrive together share one log entry. Each ticket gets the outcome `.kept` with
    /// the lifetime of its own lease.
    package mutating func keepAlive(_ ticket: Ticket, _ lease: LeaseID) {
        guard !raft.settings.isWitness else { return fail(ticket, .noLeader) }
        guard proposals.count < limits.pendingMax else { return fail(ticket, .overloaded) }
        proposals.keepAlives.append((ticket, lease))
    }

    mutating func proposeLeaderTask(_ command: Command) {
        proposals.add(PendingProposal(command: command, fence: raft.term, waiters: [], isLeaderTask: true, since: now))
    }

    func isLeaderTaskPending(_ matches: (Command) -> Bool) -> Bool {
        proposals.pending.values.contains { $0.isLeaderTask && matches($0.command) }
    }

    private mutating func fail(_ ticket: Ticket, _ failure: ReplicaFailure) {
        output.outcomes.append((ticket, .failure(failure)))
    }

    private mutating func finish(_ serial: UInt64, _ result: Result<Outcome, ReplicaFailure>) {
        guard let proposal = proposals.pending.removeValue(forKey: serial) else { return }
        guard case .keepAlive = proposal.command, case .success(.kept(let lifetimes)) = result,
            lifetimes.count == proposal.waiters.count
        else {
            for ticket in proposal.waiters { output.outcomes.append((ticket, result)) }
            return
        }
        for (ticket, lifetime) in zip(proposal.waiters, lifetimes) {
            output.outcomes.append((ticket, .success(.kept([lifetime]))))
        }
    }
}

// MARK: Sending

extension ReplicaCore {
    /// The size and the number of proposals at which a message of forwarded proposals is full.
    private static var forwardBytesMax: Int { 1 << 20 }
    private static var forwardCountMax: Int { 1024 }
    /// The leader accepts a forwarded proposal that exceeds `proposalBytesMax` by this much.
    private static var forwardedSlackBytes: Int { 64 }

    /// Appends waiting proposals, or forwards them to the leader. While this leader suspects that it was deposed, it
    /// holds them back, so that they can still go to the successor or fail as never appended.
    mutating func dispatchProposals() {
        batchKeepAlives()
        guard !raft.mayBeDeposed else { return }
        appendIncoming()
        guard !proposals.queue.isEmpty || !proposals.isOpen, let leader = raft.leader else { return }
        guard proposals.isOpen else {
            if leader == id { appendSessionExpiries() }
            if !proposals.queue.isEmpty || leader == id { openSession(leader) }
            return
        }
        let serials = proposals.queue
        proposals.queue = []
        if leader == id { appendLocally(serials) } else { forward(serials, to: leader) }
    }

    private mutating func batchKeepAlives() {
        guard !proposals.keepAlives.isEmpty else { return }
        let gathered = proposals.keepAlives
        proposals.keepAlives = []
        proposals.add(
            PendingProposal(
                command: .keepAlive(gathered.map(\.lease)), fence: nil, waiters: gathered.map(\.ticket), since: now))
    }

    private func encode(_ id: ProposalID, _ command: Command) -> [UInt8] {
        EntryFormat.encode(ClientProposal(id: id, command: command))
    }

    /// Appends the proposals that end idle sessions. They need no session themselves, and make room to open one.
    private mutating func appendSessionExpiries() {
        let serials = proposals.queue.filter {
            if case .expireSessions? = proposals.pending[$0]?.command { true } else { false }
        }
        guard !serials.isEmpty else { return }
        proposals.queue.removeAll { serials.contains($0) }
        appendLocally(serials)
    }

    /// The request to open a session is resent sooner than other proposals, because they all wait for it.
    private var openSessionResendMilliseconds: Int64 { limits.resendMilliseconds / 4 }

    private mutating func openSession(_ leader: PeerID) {
        guard proposals.openNotBefore <= now else { return }
        switch proposals.openStage {
        case .appended(let term) where term == raft.term: return
        case .forwarded(let peer, _, let at) where peer == leader && now - at < openSessionResendMilliseconds: return
        default: break
        }
        let serial = ProposalTable.openSerial
        let data = encode(ProposalID(client: proposals.client, serial: serial, settledBelow: 0), .openSession)
        if leader == id {
            if append(data, fence: nil) == nil { proposals.openStage = .appended(raft.term) }
        } else {
            let forwarded = ForwardedProposal(serial: serial, fence: nil, data: data)
            output.messages.append(Envelope(to: leader, .propose([forwarded])))
            proposals.openStage = .forwarded(leader, in: raft.term, at: now)
        }
    }

    /// Timestamps an encoded proposal and appends it to the log. Returns nil on success. `minimumVersion` is the lowest
    /// format version that the entry needs.
    private mutating func append(_ data: [UInt8], fence: Term?, minimumVersion: UInt8 = 0) -> ProposeRefusal? {
        // An entry needs log time (the replicated clock) and the format version from the state. `.transferring` makes
        // the caller keep the proposal for a later attempt.
        guard !isLoadingState else { return .transferring }
        // The state database is far behind, and the log cannot be compacted until it has caught up. On full disks
        // it catches up only through deletions and compactions, and growth is refused anyway.
        guard raft.logBytes <= limits.fullLogBytes || lacksDiskSpace else { return .overloaded }
        // Raft may have made this replica leader since the last output. The call does nothing if the term is known.
        updateLogTimeSource()
        let entry = EntryFormat.entry(
            logTime: leaderTasks.currentLogTime(state.logTime, now: now), proposal: data,
            version: max(state.clusterVersion, minimumVersion))
        do throws(ProposeRefusal) {
            _ = try raft.propose([Raft.Proposal(entry, fence: fence)])
            return nil
        } catch { return error }
    }

    private mutating func appendLocally(_ serials: [UInt64]) {
        var deferred: [UInt64] = []
        for serial in serials {
            guard let proposal = proposals.pending[serial] else { continue }
            guard proposal.notBefore <= now else { deferred.append(serial); continue }
            let data = encode(proposals.id(of: serial), proposal.command)
            if data.count > limits.proposalBytesMax { refuse(serial, .tooLarge(bytes: data.count)); continue }
            switch append(data, fence: proposal.fence, minimumVersion: proposal.command.version) {
            case nil:
                proposals.pending[serial]?.stage = .appended(raft.term)
                proposals.pending[serial]?.wasEverSent = true
            case .notLeader, .transferring: deferred.append(serial)
            case .tooLarge(let bytes): refuse(serial, .tooLarge(bytes: bytes))
            case .overloaded: refuse(serial, .overloaded)
            }
        }
        proposals.queue += deferred
    }

    /// Fails a proposal that could not be appended. If an earlier copy was sent, the outcome is unknown instead.
    private mutating func refuse(_ serial: UInt64, _ failure: ReplicaFailure) {
        finish(serial, .failure(proposals.pending[serial]?.wasEverSent == true ? .unknownOutcome : failure))
    }

    /// Forwards proposals to the leader, in messages of a bounded size.
    private mutating func forward(_ serials: [UInt64], to leader: PeerID) {
        var batch: [ForwardedProposal] = []
        var bytes = 0
        for serial in serials {
            guard let proposal = proposals.pending[serial] else { continue }
            guard proposal.notBefore <= now else { proposals.queue.append(serial); continue }
            if proposal.isLeaderTask { finish(serial, .failure(.noLeader)); continue }
            let data = encode(proposals.id(of: serial), proposal.command)
            if data.count > limits.proposalBytesMax { refuse(serial, .tooLarge(bytes: data.count)); continue }
            proposals.pending[serial]?.stage = .forwarded(leader, in: raft.term, at: now)
            proposals.pending[serial]?.wasEverSent = true
            batch.append(ForwardedProposal(serial: serial, fence: proposal.fence, data: data))
            bytes += data.count
            guard bytes > Self.forwardBytesMax || batch.count >= Self.forwardCountMax else { continue }
            output.messages.append(Envelope(to: leader, .propose(batch)))
            batch = []
            bytes = 0
        }
        if !batch.isEmpty { output.messages.append(Envelope(to: leader, .propose(batch))) }
    }

    /// Handles proposals from a peer that believes this replica is the leader.
    mutating func receiveForwarded(_ list: [ForwardedProposal], from peer: PeerID) {
        guard incomingProposals.reduce(list.count, { $0 + $1.list.count }) <= limits.pendingMax else {
            return output.messages.append(Envelope(to: peer, .proposeRefused(list.map(\.serial))))
        }
        incomingProposals.append((peer, list))
    }

    private mutating func appendIncoming() {
        guard !incomingProposals.isEmpty else { return }
        let batches = incomingProposals
        incomingProposals = []
        for batch in batches { append(batch.list, from: batch.peer) }
    }

    /// Appends a follower's proposals and tells it which were refused. The size of the state is not checked here,
    /// because the follower has already done that.
    private mutating func append(_ list: [ForwardedProposal], from peer: PeerID) {
        var refused: [UInt64] = []
        for proposal in list {
            let fits = proposal.data.count <= limits.proposalBytesMax + Self.forwardedSlackBytes
            if !fits || append(proposal.data, fence: proposal.fence) != nil { refused.append(proposal.serial) }
        }
        if !refused.isEmpty { output.messages.append(Envelope(to: peer, .proposeRefused(refused))) }
    }

    /// Handles forwarded proposals that the leader refused. They are sent again a tick later, possibly to a new leader.
    mutating func forwardRefused(_ serials: [UInt64]) {
        for serial in serials {
            if serial == ProposalTable.openSerial { delayOpeningSession(); continue }
            guard case .forwarded? = proposals.pending[serial]?.stage else { continue }
            proposals.pending[serial]?.notBefore = now + limits.tickMilliseconds
            proposals.requeue(serial)
        }
    }

    /// Delays the next attempt to open the session by one tick after the leader refused it, so that the two members do
    /// not retry in a tight loop.
    private mutating func delayOpeningSession() {
        guard case .forwarded(let leader, let term, _) = proposals.openStage else { return }
        let backdated = now - openSessionResendMilliseconds + limits.tickMilliseconds
        proposals.openStage = .forwarded(leader, in: term, at: backdated)
    }

    /// After a leader change, resends pending proposals to the new leader. The old leader's background tasks are
    /// dropped.
    mutating func requeueAfterLeaderChange() {
        proposals.nextExpiry = .min
        if case .forwarded(_, let term, _) = proposals.openStage, term != raft.term { proposals.openStage = .waiting }
        for serial in proposals.pending.keys.sorted() {
            guard let proposal = proposals.pending[serial] else { continue }
            if proposal.isLeaderTask, proposal.fence != raft.term {
                proposals.pending.removeValue(forKey: serial); continue
            }
            if case .appended(let term) = proposal.stage, term == raft.term, raft.isLeader { continue }
            if case .forwarded(let peer, let term, _) = proposal.stage, term == raft.term, peer == raft.leader {
                continue
            }
            proposals.requeue(serial)
        }
    }
}

// MARK: Outcomes

extension ReplicaCore {
    /// Reports the outcome of an applied proposal to its callers, if this replica proposed it.
    mutating func complete(_ id: ProposalID, _ outcome: Outcome) {
        guard id.client == proposals.client else { return }
        if id.serial == ProposalTable.openSerial { return handleOpenSessionOutcome(outcome) }
        switch outcome {
        case .refused(.sessionExpired): proposals.renew()
        // In the next two cases the entry was a resent copy, and the session no longer has the result of the first.
        case .refused(.serialTooOld): finish(id.serial, .failure(.unknownOutcome))
        case .txnSettled: finish(id.serial, .failure(.unknownOutcome))
        default: finish(id.serial, .success(outcome))
        }
    }

    private mutating func handleOpenSessionOutcome(_ outcome: Outcome) {
        if case .done = outcome { return proposals.markOpen() }
        proposals.openStage = .waiting
        proposals.openNotBefore = now + limits.resendMilliseconds
    }

    /// Settles pending proposals after a snapshot replaced the state. Their entries were never applied here, but the
    /// snapshot has their outcomes in this client's session. Outcomes below the session's `floor` are forgotten.
    mutating func completeFromSession() {
        guard let session = state.sessions[proposals.client] else { return renewAfterSnapshot() }
        proposals.markOpen()
        for serial in proposals.pending.keys.sorted() {
            if let outcome = session.outcomes[serial] {
                complete(ProposalID(client: proposals.client, serial: serial, settledBelow: 0), outcome)
            } else if serial < session.floor {
                finish(serial, .failure(.unknownOutcome))
            }
        }
    }

    /// Starts a new session if the snapshot does not have this client's. The outcomes were lost with the session, so
    /// proposals that were already sent fail as unknown.
    private mutating func renewAfterSnapshot() {
        for serial in proposals.pending.keys.sorted() where proposals.pending[serial]?.wasEverSent == true {
            finish(serial, .failure(.unknownOutcome))
        }
        proposals.renew()
    }

    /// Gives up proposals that waited too long, and resends forwarded ones that got no answer.
    mutating func expireProposals() {
        guard !proposals.pending.isEmpty, now >= proposals.nextExpiry else { return }
        var overdue: [UInt64] = []
        // A proposal that is added or sent from now on cannot be due before this time.
        var next = now + min(requestTimeout, limits.resendMilliseconds)
        for (serial, proposal) in proposals.pending {
            var due = proposal.since + requestTimeout
            if case .forwarded(_, _, let at) = proposal.stage {
                due = min(due, leaderLink.quietSince(forwardedAt: at) + limits.resendMilliseconds)
            }
            if due <= now { overdue.append(serial) } else { next = min(next, due) }
        }
        proposals.nextExpiry = next
        for serial in overdue.sorted() { expire(serial) }
    }

    /// How long a proposal waits for its outcome, with and without a leader.
    private var requestTimeout: Int64 {
        min(limits.requestTimeoutMilliseconds, raft.leader == nil ? limits.holdMilliseconds : .max)
    }

    /// Fails an overdue proposal if its timeout has passed. Otherwise only its resend is due, and it is queued again.
    private mutating func expire(_ serial: UInt64) {
        guard let proposal = proposals.pending[serial] else { return }
        if now - proposal.since >= requestTimeout {
            return finish(serial, .failure(proposal.wasEverSent ? .unknownOutcome : .noLeader))
        }
        proposals.requeue(serial)
    }

    /// Ends all waiting requests as their timeouts would, unless this replica's reads are being confirmed.
    package mutating func abandonRequests() {
        guard areRequestsStuck else { return }
        for (serial, proposal) in proposals.pending.sorted(by: { $0.key < $1.key }) {
            finish(serial, .failure(proposal.wasEverSent ? .unknownOutcome : .noLeader))
        }
        for read in reads.takeExpired(now) { output.reads.append((read.ticket, .noLeader)) }
    }

    /// Fails all pending proposals and reads, because the replica is shutting down.
    package mutating func failAll() {
        batchKeepAlives()
        for serial in proposals.pending.keys.sorted() {
            finish(serial, .failure(proposals.pending[serial]?.wasEverSent == true ? .unknownOutcome : .stopped))
        }
        failReads(.stopped)
    }
}

extension Command {
    /// The minimum entry format version that this command needs.
    var version: UInt8 {
        switch self {
        case .raiseVersion(let version): version
        case .setAuth, .authorizedTxn: EntryFormat.auth
        default: EntryFormat.oldest
        }
    }

    /// Whether the command may grow the state.
    var mayGrowState: Bool {
        switch self {
        case .txn(let txn), .authorizedTxn(let txn, _): txn.mayGrowState
        case .grantLease: true
        default: false
        }
    }
}

extension Txn {
    var mayGrowState: Bool {
        (success + failure).contains { op in
            switch op {
            case .put: true
            case .txn(let nested): nested.mayGrowState
            case .range, .delete: false
            }
        }
    }
}

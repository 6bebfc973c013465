// The leader's side of replication: append, send, count answers, commit (Raft §5.3, §5.4). Sending happens once per
// `takeReady`, so that everything queued since the last one goes out as one batch. A `position` is a follower's index
// in `leaderState.progress`. The shell is the caller that does the I/O. A witness is a member that votes but stores no
// commands.

extension RaftCore {
    /// Appends all of the commands, or throws and appends none. A command has been committed when its entry appears in
    /// `Ready.committed` with the returned index and term.
    package mutating func propose(_ proposals: [Proposal]) throws(ProposeRefusal) -> Appended {
        guard isLeader, fault == nil else { throw .notLeader(leader) }
        guard leaderState.transfer == nil else { throw .transferring }
        var cost = 0
        for proposal in proposals {
            guard proposal.data.count <= settings.entryBytesMax else { throw .tooLarge(bytes: proposal.data.count) }
            cost += proposal.data.count + Entry.overheadBytes
        }
        let uncommitted = leaderState.uncommittedBytes
        guard uncommitted == 0 || uncommitted + cost <= settings.uncommittedBytesMax else { throw .overloaded }
        let first = log.last.index.next
        for proposal in proposals {
            appendAsLeader(Entry(term: term, index: log.last.index.next, data: proposal.data, fence: proposal.fence))
        }
        return Appended(term: term, first: first, last: log.last.index)
    }

    /// Appends an entry that this leader created.
    mutating func appendAsLeader(_ entry: Entry) {
        leaderState.uncommittedBytes += entry.cost
        appendToLog(entry)
    }

    mutating func stepLeader(_ message: Message) {
        guard isLeader else { return }
        if case .readIndex(let context) = message.body {
            if Recovery.isRequest(context) { return handleRecoveryRequest(context, from: message.from) }
            return beginRead(.peer(message.from, context: context))
        }
        guard let position = leaderState.position(of: message.from) else { return }
        leaderState.progress[position].isActive = true
        leaderState.progress[position].silentTicks = 0
        let elapsed = leaderState.elapsed
        leaderState.progress[position].lastHeardAt = elapsed
        switch message.body {
        case .appendResponse(let response): handleAppendResponse(response, at: position)
        case .heartbeatResponse(let round): handleHeartbeatResponse(round: round, at: position)
        default: break
        }
    }

    private mutating func handleAppendResponse(_ response: Message.AppendResponse, at position: Int) {
        leaderState.progress[position].hasLostItsLog = response.hasLostItsLog
        // A rejection names the last entry of the follower's log that may still match.
        if let hint = response.rejection {
            let possibleMatch = lastPossibleMatch(with: hint)
            leaderState.progress[position].reject(
                response.index, hint: possibleMatch, hasLostItsLog: response.hasLostItsLog, committed: commitIndex)
            return
        }
        guard response.index <= log.last.index else {
            // This term had another leadership. A witness that has compacted its log cannot notice that, and would
            // confirm this leader without ever storing an entry for it. So an election must decide.
            if leaderState.progress[position].isWitness { becomeFollower(term: term, leader: nil) }
            return
        }
        leaderState.progress[position].accept(response.index, base: log.base.index)
        advanceCommitIndex()
        continueTransfer()
    }

    /// Returns the last index at which a follower's log may match the leader's, given the hint in its rejection. The
    /// result is below `log.base` if the follower needs a snapshot.
    private func lastPossibleMatch(with hint: EntryID) -> LogIndex {
        var index = min(hint.index, log.last.index)
        while index >= log.base.index, index > .zero, let entryTerm = log.term(at: index), entryTerm > hint.term {
            index = index.previous
        }
        return index
    }

    /// Counts the response toward pending reads, and resumes replication to a follower that is behind. `response` packs
    /// the number of the heartbeat round and a lease promise, if the follower gave one (see `ReadRound`).
    private mutating func handleHeartbeatResponse(round response: UInt64, at position: Int) {
        let last = log.last.index, round = ReadRound.number(response)
        // A witness compares no lineage, so it may dispute this leader at any time before their logs have matched.
        let mayConfirm = !leaderState.progress[position].isWitness || leaderState.progress[position].match > .zero
        if mayConfirm, round <= leaderState.reads.round {
            leaderState.progress[position].round = max(leaderState.progress[position].round, round)
            recordPromise(response, at: position)
        }
        confirmReads()
        answerRecoveryRequests()
        guard isLeader, mayProbeAgain(at: position) else { return }
        switch leaderState.progress[position].state {
        case .probe: probeAgain(at: position)
        // A peer with a damaged log ignores the commit index in heartbeats. It needs an append, which also identifies
        // an entry.
        case .replicate
        where leaderState.progress[position].match < last || leaderState.progress[position].hasLostItsLog:
            sendEmptyAppend(at: position)
        case .replicate, .snapshot: return
        }
        leaderState.progress[position].lastProbeTick = ticks
    }

    /// Repeats a small probe, and asks whether a large one has arrived.
    private mutating func probeAgain(at position: Int) {
        let progress: Progress = leaderState.progress[position]
        guard let sent = progress.largeProbe, sent.isInFlight, let term = log.term(at: sent.last) else {
            leaderState.progress[position].largeProbe?.isInFlight = false
            return leaderState.progress[position].state = .probe(isSent: false)
        }
        leaderState.progress[position].largeProbe?.questions += 1
        let previous = EntryID(index: sent.last, term: term)
        send(to: progress.id, .append(.init(previous: previous, entries: [], commit: commitIndex)))
    }

    /// Whether the leader may probe this follower again. That is allowed about once per heartbeat interval, because
    /// read rounds cause many more heartbeat responses.
    private func mayProbeAgain(at position: Int) -> Bool {
        guard let lastProbe = leaderState.progress[position].lastProbeTick else { return true }
        return ticks &- lastProbe + 1 >= UInt64(settings.heartbeatTicks)
    }

    /// Sends an empty append to find out whether entries were lost, after they went unanswered for a heartbeat
    /// interval.
    private mutating func sendEmptyAppend(at position: Int) {
        let progress = leaderState.progress[position]
        guard let term = log.term(at: progress.next.previous) else {
            return leaderState.progress[position].probe(from: progress.match.next)
        }
        let previous = EntryID(index: progress.next.previous, term: term)
        send(to: progress.id, .append(.init(previous: previous, entries: [], commit: commitIndex)))
    }
}

extension RaftCore {
    /// Commits the entries that a quorum holds. Only entries of this term are committed by counting; older ones are
    /// committed with them (Raft §5.4.2, figure 8).
    mutating func advanceCommitIndex() {
        guard isLeader else { return }
        // A witness's acknowledgements count only while it is engaged, because a voter with data is unreachable.
        let reached = quorumIndex(witness: leaderState.isWitnessEngaged ? nil : .zero)
        guard let index = reached, index > commitIndex else { return }
        guard log.term(at: index) == term else { return }
        leaderState.uncommittedBytes = max(
            0, leaderState.uncommittedBytes - log.cost(after: commitIndex, through: index))
        raiseCommit(to: index)
        beginDeferredReads()
        advanceConfiguration()
    }

    /// The index up to which a quorum holds the log. `witness`, if given, replaces the index that the witness
    /// acknowledged.
    func quorumIndex(witness: LogIndex?) -> LogIndex? {
        let (state, members) = (leaderState, configuration)
        return members.quorumValue { peer in
            if peer == id { return log.durable }
            if let witness, peer == members.witness { return witness }
            return state.position(of: peer).map { state.progress[$0].matchForQuorum } ?? .zero
        }
    }

    /// Sends every follower the entries that it lacks, within its limits, or else a new commit index.
    mutating func replicate() {
        for position in leaderState.progress.indices {
            if sendEntries(at: position) { continue }
            let progress = leaderState.progress[position]
            let commitToSend = min(commitIndex, progress.match)
            guard progress.isReplicating, commitToSend > progress.commitSent else { continue }
            leaderState.progress[position].commitSent = commitToSend
            send(to: progress.id, .commit(commitToSend))
        }
    }

    /// Sends a follower as many appends as it may get. Returns whether any was sent.
    private mutating func sendEntries(at position: Int) -> Bool {
        var hasSent = false
        while sendAppend(at: position) { hasSent = true }
        return hasSent
    }

    /// Sends one append, or starts a snapshot if the needed entries are compacted. Returns false if it sent nothing.
    private mutating func sendAppend(at position: Int) -> Bool {
        let progress = leaderState.progress[position]
        // The end of the log, except for a witness, which must not get ahead of the peers with data.
        let limit = sendLimit(progress)
        switch progress.state {
        case .snapshot, .probe(isSent: true): return false
        case .replicate(let inflights):
            guard progress.next <= limit, !inflights.isFull(settings) else { return false }
        case .probe: break
        }
        guard let term = log.term(at: progress.next.previous) else {
            let isFirstProbe = progress.next == leaderState.termStart && !progress.isReplicating
            return isFirstProbe ? sendOpening(at: position) : sendSnapshot(at: position)
        }
        var entries = log.slice(
            from: progress.next, through: limit, countMax: settings.appendEntriesMax, bytesMax: settings.appendBytesMax)
        if progress.isWitness { entries = entries.map(\.stripped) }
        let previous = EntryID(index: progress.next.previous, term: term)
        recordSent(entries, at: position)
        send(to: progress.id, .append(.init(previous: previous, entries: entries, commit: commitIndex)))
        return true
    }

    private mutating func recordSent(_ entries: [Entry], at position: Int) {
        let last = entries.last?.index ?? leaderState.progress[position].next.previous
        leaderState.progress[position].commitSent = max(
            leaderState.progress[position].commitSent, min(commitIndex, last))
        switch leaderState.progress[position].state {
        case .replicate(var inflights):
            // The temporary state releases the enum's reference to `inflights`, so that the change copies no array.
            leaderState.progress[position].state = .probe(isSent: true)
            inflights.add(last: last, bytes: entries.reduce(0) { $0 + $1.cost })
            leaderState.progress[position].state = .replicate(inflights)
            leaderState.progress[position].next = last.next
        case .probe:
            leaderState.progress[position].state = .probe(isSent: true)
            let bytes: Int = entries.reduce(0) { $0 + $1.cost }
            guard bytes > LargeProbe.smallBytesMax else { return }
            let earlier: LargeProbe? = leaderState.progress[position].largeProbe
            leaderState.progress[position].largeProbe = LargeProbe(last: last, bytes: bytes, after: earlier)
        case .snapshot: break
        }
    }

    /// Probes with this leader's first entry, although that is compacted. So a follower compares the lineage in it
    /// before a snapshot replaces its state.
    private mutating func sendOpening(at position: Int) -> Bool {
        leaderState.progress[position].state = .probe(isSent: true)
        send(to: leaderState.progress[position].id, openingAppend)
        return true
    }

    private var openingAppend: Message.Body {
        .append(.init(previous: leaderState.previous, entries: [leaderState.opening], commit: commitIndex))
    }

    /// Asks the shell to stream a snapshot, once the follower is known to be reachable. A removed peer gets none.
    private mutating func sendSnapshot(at position: Int) -> Bool {
        guard leaderState.progress[position].isActive, !leaderState.isLeaving(leaderState.progress[position].id) else {
            return false
        }
        leaderState.progress[position].state = .snapshot(pending: snapshot.index)
        send(to: leaderState.progress[position].id, .installSnapshot(snapshot))
        return true
    }

    mutating func broadcastHeartbeat() {
        leaderState.heartbeatElapsed = 0
        let round = nextHeartbeatRound()
        for position in leaderState.progress.indices { sendHeartbeat(round: round, at: position) }
        // A cluster of one confirms the round without any answer.
        if settings.leaseReads { confirmReads() }
    }

    mutating func sendHeartbeat(round: UInt64, at position: Int) {
        leaderState.progress[position].isLeftOutOfRound = false
        let progress: Progress = leaderState.progress[position]
        send(to: progress.id, .heartbeat(commit: min(commitIndex, progress.match), round: round))
    }
}

extension RaftCore {
    /// Reports a new connection to a peer, which may run on another disk than before. A leader repeats its first entry,
    /// so that the peer compares it with its log before it takes or confirms anything else.
    package mutating func connected(to peer: PeerID) {
        guard isLeader, let position = leaderState.position(of: peer) else { return }
        leaderState.progress[position].largeProbe?.isInFlight = false
        guard leaderState.termStart <= sendLimit(leaderState.progress[position]) else { return }
        send(to: peer, openingAppend)
    }

    /// Reports that the transport dropped messages to this peer. The leader goes back to probing it.
    package mutating func peerUnreachable(_ peer: PeerID) {
        guard isLeader, let position = leaderState.position(of: peer) else { return }
        leaderState.progress[position].largeProbe?.isInFlight = false
        guard leaderState.progress[position].isReplicating else { return }
        let match = leaderState.progress[position].match
        leaderState.progress[position].probe(from: match.next)
    }

    /// Reports that the shell has streamed a snapshot up to `index`, or has given up (nil). The shell must call it for
    /// every `.installSnapshot` message.
    package mutating func snapshotSent(to peer: PeerID, through index: LogIndex?) {
        guard isLeader, let position = leaderState.position(of: peer) else { return }
        guard case .snapshot(let pending) = leaderState.progress[position].state else { return }
        let match = leaderState.progress[position].match
        // The snapshot may be newer than the requested one, and the log may meanwhile begin between the two.
        leaderState.progress[position].probe(from: index.map { max($0, pending).next } ?? match.next, isSent: true)
    }
}

// A follower's handling of its leader's messages: append, learn the commit index, install a snapshot (Raft §5.3, §7).
//
// A follower may have forgotten entries that it acknowledged: its log is known to lack them (`lostThroughIndex`), or it
// started with an empty disk (`mayHaveLostItsDisk`). `hasLostItsLog` is true in both cases, until it has caught up.
// Setting `fault` stops this peer for good.

extension RaftCore {
    mutating func stepFollower(_ message: Message) {
        guard acceptLeader(message.from) else { return }
        switch message.body {
        case .append(let append): handleAppend(append, from: message.from)
        case .heartbeat(let commit, let round):
            learnCommit(commit)
            // The response echoes the round; with lease reads `givePromise` adds a promise not to vote for others.
            // Round 0 confirms no read and gives no promise.
            send(to: message.from, .heartbeatResponse(round: hasLostItsLog ? 0 : givePromise(round)))
            if hasLostItsLog && commit > log.last.index { reportLostEntries(commit, to: message.from) }
        case .commit(let commit): learnCommit(commit)
        case .installSnapshot(let metadata): handleSnapshot(metadata, from: message.from)
        default: break
        }
        askForRecoveryIndex(after: message)
    }

    /// Accepts `leader` as the leader of this term and restarts the election timer. Returns false if this peer leads
    /// itself or already follows another peer in this term.
    private mutating func acceptLeader(_ leader: PeerID) -> Bool {
        switch role {
        case .leader: return false
        case .preCandidate, .candidate: becomeFollower(term: term, leader: leader)
        case .follower(let state):
            if state.leader == nil { becomeFollower(term: term, leader: leader) }
            guard self.leader == leader else { return false }
        }
        electionElapsed = 0
        cancelEarlyCampaign()
        return true
    }

    /// Adopts the commit index from a heartbeat or commit message. That index is never beyond the entries that this
    /// peer acknowledged in this term. So if the log is shorter, the disk holds an old copy, and the log counts as
    /// damaged until the lost entries are fetched again.
    private mutating func learnCommit(_ index: LogIndex) {
        guard lostThroughIndex == nil else { return }
        guard index <= log.last.index else {
            lossReporter = leader.map { ($0, term) }
            return lostThroughIndex = index
        }
        // A peer that started with an empty disk may have acknowledged other entries at this index before it lost its
        // disk.
        guard !mayHaveLostItsDisk || log.term(at: index) == term else { return }
        raiseCommit(to: index)
        guard mayHaveLostItsDisk else { return }
        endRecoveryIfCaughtUp()
        // Tell the leader that this peer's acknowledgements count again.
        if !mayHaveLostItsDisk, let leader { acknowledge(commitIndex, to: leader) }
    }

    private mutating func handleAppend(_ append: Message.Append, from leader: PeerID) {
        // Only a witness, which votes but keeps no data, may receive commands without their bytes (`.stripped`).
        guard settings.isWitness || !append.entries.contains(where: { $0.kind == .stripped }) else {
            return fault = "a command without its bytes came from \(leader): it takes this peer for a witness"
        }
        guard append.previous.index >= commitIndex else { return acknowledge(commitIndex, to: leader) }
        guard log.contains(append.previous) else { return reject(append.previous, to: leader) }
        guard appendOrReplace(append.entries), fault == nil else { return }
        let last = append.previous.index + UInt64(append.entries.count)
        raiseCommit(to: min(append.commit, last))
        acknowledge(last, to: leader)
    }

    /// Appends new entries and replaces conflicting ones. Returns false if that would undo a committed entry.
    private mutating func appendOrReplace(_ entries: [Entry]) -> Bool {
        guard let first = entries.firstIndex(where: { !log.contains(EntryID(index: $0.index, term: $0.term)) }) else {
            return true
        }
        let index = entries[first].index
        guard index > commitIndex else {
            fault = "entry \(index) of term \(entries[first].term) contradicts a committed one, commit \(commitIndex)"
            return false
        }
        if index <= log.last.index { truncate(from: index) }
        for entry in entries[first...] { appendToLog(entry) }
        return true
    }

    /// Tells the leader that the logs match up to `index`, once that is durable.
    mutating func acknowledge(_ index: LogIndex, to leader: PeerID) {
        sendWhenSaved(to: leader, .appendResponse(.init(index: index, hasLostItsLog: hasLostItsLog)))
    }

    /// Tells the leader that this peer has lost entries which it had acknowledged.
    private mutating func reportLostEntries(_ index: LogIndex, to leader: PeerID) {
        send(to: leader, .appendResponse(.init(index: index, rejection: log.last, hasLostItsLog: true)))
    }

    /// Rejects an append. The response includes a hint: the last entry of this log that may still match the leader's.
    private mutating func reject(_ previous: EntryID, to leader: PeerID) {
        var hint = lastPossibleMatch(notAfter: min(previous.index, log.last.index), term: previous.term)
        // A new leader is made to send that entry too, so that its bytes are compared. A lineage does not show that
        // one leadership went on in two ways, and leaders of earlier releases send none.
        if previous.term < term, hint.index > log.base.index, !settings.isWitness {
            hint = lastPossibleMatch(notAfter: hint.index.previous, term: previous.term)
        }
        send(to: leader, .appendResponse(.init(index: previous.index, rejection: hint, hasLostItsLog: hasLostItsLog)))
    }

    /// The last entry at or before `index` whose term is at most `term`.
    private func lastPossibleMatch(notAfter index: LogIndex, term: Term) -> EntryID {
        var index = index
        while index > log.base.index, let entryTerm = log.term(at: index), entryTerm > term { index = index.previous }
        index = max(index, log.base.index)
        return EntryID(index: index, term: log.term(at: index) ?? log.base.term)
    }

    /// Handles a completely received snapshot. It replaces the log and the state only if the log cannot be used to
    /// reach the snapshot's last entry.
    private mutating func handleSnapshot(_ metadata: SnapshotMetadata, from leader: PeerID) {
        guard metadata.index > commitIndex else { return acknowledge(commitIndex, to: leader) }
        if log.contains(metadata.id) && !hasLostItsLog {
            raiseCommit(to: metadata.index)
            return acknowledge(metadata.index, to: leader)
        }
        log.reset(to: metadata.id, lineage: leaderLineage.leads(to: metadata.id) ? leaderLineage : log.lineage)
        // The running saves wrote the discarded log, so they make no entry of the new one durable.
        for position in pendingSaves.indices { pendingSaves[position].through = nil }
        configurations = [(metadata.index, metadata.configuration)]
        // Sets `fault` if the new configuration and the settings disagree on whether this peer is a witness.
        guard verifyWitnessRole() else { return }
        installingSnapshot = metadata
        commitIndex = metadata.index
        endRecoveryIfCaughtUp()
        acknowledge(metadata.index, to: leader)
    }
}

extension RaftCore {
    mutating func raiseCommit(to index: LogIndex) {
        guard index > commitIndex else { return }
        commitIndex = index
        endRecoveryIfCaughtUp()
    }
}

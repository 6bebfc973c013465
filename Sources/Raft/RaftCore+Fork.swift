// Keeps two histories apart (docs/decisions/0060 and 0069).
//
// A leader's log holds every committed entry (Raft §5.4), and an index and a term identify an entry (§5.3). Both rest
// on disks that never go back. Peers that start from old copies can elect a leader for which neither holds. A follower
// therefore compares all that its leader says with what it has, and *disputes* a leader that contradicts it: it takes
// and confirms nothing, and votes for no log of that leader. It stops only if the leader has a quorum without it.

/// The proof that this peer's log and a leader's have parted.
package struct Fork: Hashable, Sendable {
    package var leader: PeerID
    /// The term of that leader.
    package var term: Term
    /// The logs have parted at this index or before it.
    package var index: LogIndex
    /// The context of the ReadIndex request whose answer proves that the leader has a quorum.
    var context: UInt64
}

extension RaftCore {
    /// Handles a message of the present term if it comes from a leader with another history. Returns whether it did.
    mutating func disputes(_ message: Message) -> Bool {
        guard !isLeader else { return false }
        if fork?.term != term || fork?.leader != message.from {
            guard let index = findContradiction(in: message.body) else { return false }
            fork = Fork(leader: message.from, term: term, index: index, context: forwardedReads.nextContext)
            forwardedReads.nextContext += 1
            becomeFollower(term: term, leader: nil, keepsTimer: true)
            // The entries of another history never arrive, so a peer that waited for them would never vote again.
            if let lossReporter, lossReporter == (message.from, term) { lostThroughIndex = nil }
            // A sole voter would elect itself, and serve beside that leader.
            if configuration.allVoters == [id] { stopAsForked() }
        }
        guard let fork else { return false }
        switch message.body {
        // A leader answers once it has committed in its term and a quorum has confirmed it. The request itself does
        // not count as a confirmation.
        case .append, .heartbeat, .installSnapshot: send(to: fork.leader, .readIndex(context: fork.context))
        case .readIndexResponse(fork.context, _): stopAsForked()
        case .readIndexResponse, .commit, .timeoutNow: break
        default: return false
        }
        return true
    }

    /// Whether a candidate's log continues that of the disputed leader. Without such a vote, the peers that share this
    /// peer's history elect one of their own if they are a quorum.
    func isOfOtherHistory(_ candidate: PeerID, last: EntryID) -> Bool {
        guard let fork, last.term == fork.term else { return false }
        // A leader that went back with its memory has entries of its term in both histories.
        return candidate == fork.leader || log.last.term != fork.term
    }

    var forkDescription: String? {
        fork.map { "leader \($0.leader) has another history at entry \($0.index), commit \(commitIndex)" }
    }

    private mutating func stopAsForked() { (fault, isForked) = (forkDescription, true) }

    /// The first entry of this peer as leader.
    func makeOpening() -> Entry {
        let start = EntryID(index: log.last.index.next, term: term)
        // The ticks differ even between two runs from one copy of the memory.
        var nonces = SeededGenerator(seed: generator.state ^ ticks)
        var lineage = log.lineage
        lineage.add(Lineage.Link(start: start, nonce: nonces.next() | 1))
        return Entry(term: term, index: start.index, kind: .empty, data: lineage.encode())
    }
}

// MARK: Contradictions

extension RaftCore {
    /// Returns an index at which the message contradicts this peer's log. Remembers a lineage that fits.
    private mutating func findContradiction(in body: Message.Body) -> LogIndex? {
        switch body {
        case .append(let append):
            if let index = contradictedIndex(append) { return index }
            guard append.previous.term < term, let opening = append.entries.first(where: { $0.term == term }),
                let lineage = Lineage(of: opening)
            else { return nil }
            if let index = contradictedIndex(lineage) { return index }
            leaderLineage = lineage
            return nil
        case .installSnapshot(let metadata):
            return contradictsCommitted(metadata.id) ? metadata.index : nil
        case .readIndexResponse(let context, let index):
            // This finds a leader that has gone back within its term, also if its entries are compacted here.
            let request = forwardedReads.sent.first { $0.context == ReadContext.number(context) }
            return request.flatMap { index < $0.commit ? index.next : nil }
        default: return nil
        }
    }

    private func contradictedIndex(_ append: Message.Append) -> LogIndex? {
        if contradictsCommitted(append.previous) { return append.previous.index }
        guard append.previous.index < log.last.index else { return nil }
        return append.entries.first(where: contradictsLog)?.index
    }

    /// The last committed entry must come from the same leadership in both logs. A later entry may be replaced, but
    /// not if its term had two leaderships, because Raft would take it for the leader's entry.
    private func contradictedIndex(_ lineage: Lineage) -> LogIndex? {
        // A witness gets the leader's first entry only after older ones, so it could learn of the difference when it
        // holds a part of each history. It would then dispute every leader. It has no commands to mix up.
        guard !settings.isWitness else { return nil }
        let own = log.lineage
        if let committed = own.link(at: commitIndex), lineage.link(at: commitIndex)?.differs(from: committed) == true {
            return commitIndex
        }
        return own.links.first { link in
            link.start.index > commitIndex
                && lineage.links.contains { $0.start.term == link.start.term && $0.differs(from: link) }
        }?.start.index
    }

    private func contradictsLog(_ entry: Entry) -> Bool {
        guard let own = log.entry(at: entry.index), own.term == entry.term else {
            return contradictsCommitted(EntryID(index: entry.index, term: entry.term))
        }
        return own.kind == .stripped || entry.kind == .stripped ? own.stripped != entry.stripped : own != entry
    }

    /// Whether no log can hold both this entry and the committed ones. Terms never fall along a log.
    private func contradictsCommitted(_ id: EntryID) -> Bool {
        if id.index < log.base.index { return id.term > log.base.term }
        guard let own = log.term(at: min(id.index, commitIndex)) else { return false }
        return id.index <= commitIndex ? id.term != own : id.term < own
    }
}

// Notices that a follower and its leader have two histories (docs/decisions/0060).
//
// A leader's log holds every committed entry (Raft §5.4), and an index and a term identify an entry (§5.3). Both rest
// on disks that never go back. Peers that start from old copies can elect a leader for which neither holds. A follower
// therefore compares all that its leader says with what it has, and stops at a contradiction, with its log unchanged.

/// The proof that this peer's log and its leader's have parted.
package struct Fork: Hashable, Sendable {
    package var leader: PeerID
    /// The logs have parted at this index or before it.
    package var index: LogIndex
}

extension RaftCore {
    /// Stops this peer if a message of its present term contradicts its log. Returns whether it did.
    mutating func stopIfForked(by message: Message) -> Bool {
        guard !isLeader, let index = contradictedIndex(message.body) else { return false }
        fork = Fork(leader: message.from, index: index)
        fault = "leader \(message.from) has another history at entry \(index), commit \(commitIndex)"
        return true
    }

    private func contradictedIndex(_ body: Message.Body) -> LogIndex? {
        switch body {
        case .append(let append):
            if contradictsCommitted(append.previous) { return append.previous.index }
            guard append.previous.index < log.last.index else { return nil }
            return append.entries.first(where: contradictsLog)?.index
        case .installSnapshot(let metadata):
            return contradictsCommitted(metadata.id) ? metadata.index : nil
        case .readIndexResponse(let context, let index):
            // This finds a leader that has used a term again, also if its entries are compacted here.
            let request = forwardedReads.sent.first { $0.context == ReadContext.number(context) }
            return request.flatMap { index < $0.commit ? index.next : nil }
        default: return nil
        }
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

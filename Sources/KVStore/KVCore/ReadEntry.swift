// A decoded log entry with an estimate of the work to apply it. Expensive commands run on another thread (`Execution`).
// The estimate is the same on every member, but each member chooses the thread itself.
import Raft

/// An entry, decoded once.
struct ReadEntry: Sendable {
    enum Content: Sendable {
        /// No command.
        case nothing
        case refused(Refusal)
        case proposal(ClientProposal)
    }
    let entry: Entry
    private(set) var content = Content.nothing
    /// The log time that the leader recorded in the entry.
    private(set) var logTime: Int64?

    /// True for an entry that only records log time.
    var isTick: Bool {
        guard case .proposal(let proposal) = content, case .tick = proposal.command else { return false }
        return true
    }

    init(_ entry: Entry) {
        self.entry = entry
        guard entry.kind == .normal else { return }
        var reader = ByteReader(entry.data)
        do throws(DecodeError) {
            let version = try reader.byte()
            guard version >= EntryFormat.oldest else {
                content = .refused(.unsupportedVersion(version))
                return
            }
            logTime = try reader.signed()
            content = .proposal(try EntryFormat.decode(&reader))
        } catch { content = .refused(.malformed) }
    }
}

extension StateMachine {
    /// An upper bound of the keys that the entry deletes or visits, besides those that it names.
    func work(_ read: ReadEntry) -> Int {
        guard case .proposal(let proposal) = read.content, !read.entry.isFenced else { return 0 }
        switch proposal.command {
        // Nearly all transactions name their keys, and need no further estimate.
        case .txn(let txn), .authorizedTxn(let txn, _):
            let keys = work(txn)
            return keys > 0 && TxnShape.check(txn) == nil ? keys : 0
        case .revokeLease(let id): return leases[id]?.keys.count ?? 0
        case .expireLeases(let ids): return ids.reduce(0) { $0 + (leases[$1]?.keys.count ?? 0) }
        default: return 0
        }
    }

    private func work(_ txn: Txn) -> Int {
        txn.compares.reduce(0) { $0 + work($1.range) } + work(txn.success) + work(txn.failure)
    }

    private func work(_ ops: [Op]) -> Int {
        ops.reduce(0) { sum, op in
            switch op {
            case .txn(let nested): sum + work(nested)
            case .delete(let range, _): sum + work(range)
            case .range(let request): sum + work(request.range)
            case .put: sum
            }
        }
    }

    private func work(_ range: KeyRange) -> Int { range.single == nil ? tree.count(range) : 0 }
}

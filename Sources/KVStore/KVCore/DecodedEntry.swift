// A decoded log entry, and an estimate of the work to apply it. An expensive command runs on another thread (see
// `Execution`). The choice of thread is local to each member and does not affect the result.
import Raft

/// A log entry with its decoded command, so that it is decoded only once.
struct DecodedEntry: Sendable {
    enum Content: Sendable {
        /// The entry has no command, for example because it is a configuration.
        case noCommand
        /// The entry could not be decoded. Applying it has this refusal as its outcome.
        case refused(Refusal)
        case proposal(ClientProposal)
    }
    let entry: Entry
    private(set) var content = Content.noCommand
    /// The log time (the store's replicated clock, in milliseconds) that the leader recorded in the entry; nil if the
    /// entry has none.
    private(set) var logTime: Int64?

    /// True for an entry that only records log time.
    var isTick: Bool {
        guard case .proposal(let proposal) = content, case .tick = proposal.command else { return false }
        return true
    }

    /// The `logTime` of an entry, without the cost of decoding its command.
    static func logTime(of entry: Entry) -> Int64? {
        guard entry.kind == .normal else { return nil }
        var reader = ByteReader(entry.data)
        do throws(DecodeError) {
            guard try reader.byte() >= EntryFormat.oldest else { return nil }
            return try reader.signed()
        } catch { return nil }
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
    /// An upper bound on the keys that the entry deletes or visits through ranges and leases. Single keys do not count.
    /// The result is 0 for an entry that will have no effect: an invalid transaction, or one that is fenced because the
    /// term changed after it was proposed.
    func estimatedWork(_ decoded: DecodedEntry) -> Int {
        guard case .proposal(let proposal) = decoded.content, !decoded.entry.isFenced else { return 0 }
        switch proposal.command {
        // Nearly all transactions name single keys, so `keys` is 0 and they need no validation here.
        case .txn(let txn), .authorizedTxn(let txn, _):
            let keys = estimatedWork(txn)
            return keys > 0 && TxnValidator.check(txn) == nil ? keys : 0
        case .revokeLease(let id): return leases[id]?.keys.count ?? 0
        case .expireLeases(let ids): return ids.reduce(0) { $0 + (leases[$1]?.keys.count ?? 0) }
        default: return 0
        }
    }

    private func estimatedWork(_ txn: Txn) -> Int {
        txn.compares.reduce(0) { $0 + estimatedWork($1.range) } + estimatedWork(txn.success)
            + estimatedWork(txn.failure)
    }

    private func estimatedWork(_ ops: [Op]) -> Int {
        ops.reduce(0) { sum, op in
            switch op {
            case .txn(let nested): sum + estimatedWork(nested)
            case .delete(let range, _): sum + estimatedWork(range)
            case .range(let request): sum + estimatedWork(request.range)
            case .put: sum
            }
        }
    }

    private func estimatedWork(_ range: KeyRange) -> Int { range.single == nil ? tree.count(range) : 0 }
}

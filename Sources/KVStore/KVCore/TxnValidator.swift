// The checks of a transaction that need no state: too many operations, empty keys, and a key that is written twice. The
// rule for duplicates is etcd's: two puts of the same key are allowed only in the `success` and `failure` branches of
// the same transaction.

enum TxnValidator {
    static let depthMax = 8

    /// Returns the reason to refuse the transaction; nil if it is valid.
    static func check(_ txn: Txn) -> Refusal? {
        var total = 0
        if let refusal = checkLimits(txn, depth: 0, &total) { return refusal }
        for branch in [txn.success, txn.failure] where !isTrivial(branch) {
            if writes(of: branch) == nil { return .duplicateKey }
        }
        return nil
    }

    /// Whether the branch is empty or a single plain operation, as in nearly every transaction. It then cannot write a
    /// key twice.
    private static func isTrivial(_ branch: [Op]) -> Bool {
        guard branch.count <= 1 else { return false }
        if case .txn? = branch.first { return false }
        return true
    }

    /// `total` counts the comparisons and operations of all nesting levels.
    private static func checkLimits(_ txn: Txn, depth: Int, _ total: inout Int) -> Refusal? {
        guard depth < depthMax else { return .nestedTooDeep }
        total += txn.compares.count + txn.success.count + txn.failure.count
        guard total <= StateMachine.operationsMax else { return .tooManyOperations }
        for op in txn.success + txn.failure {
            switch op {
            case .put(let request) where request.key.bytes.isEmpty: return .emptyKey
            case .txn(let nested):
                if let refusal = checkLimits(nested, depth: depth + 1, &total) { return refusal }
            default: continue
            }
        }
        return nil
    }

    struct Writes {
        var puts: Set<Key> = []
        var deletes: [KeyRange] = []
        func deletes(_ key: Key) -> Bool { deletes.contains { $0.contains(key) } }
    }

    /// The keys that the operations write; nil if a key is put twice, or is put after a delete of it was collected.
    /// Deletes may overlap each other.
    private static func writes(of ops: [Op]) -> Writes? {
        var all = Writes()
        for case .delete(let range, _) in ops { all.deletes.append(range) }
        for case .txn(let nested) in ops {
            guard let onSuccess = writes(of: nested.success), let onFailure = writes(of: nested.failure) else {
                return nil
            }
            for key in onSuccess.puts where all.puts.contains(key) || all.deletes(key) { return nil }
            for key in onFailure.puts {
                if all.puts.contains(key) || all.deletes(key) { return nil }
            }
            all.puts.formUnion(onSuccess.puts)
            all.puts.formUnion(onFailure.puts)
            all.deletes += onSuccess.deletes + onFailure.deletes
        }
        for case .put(let request) in ops {
            if all.deletes(request.key) || !all.puts.insert(request.key).inserted { return nil }
        }
        return all
    }
}

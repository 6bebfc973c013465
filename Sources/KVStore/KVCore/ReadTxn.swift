// Executes a read-only transaction against a snapshot of the current state. It needs no log entry, so only the member
// that received it does the work, on any thread. The semantics are those of `StateMachine+Txn.swift`.

extension Txn {
    /// Whether the transaction only reads the current revision: no branch writes, and none reads a past revision.
    package var onlyReadsCurrentRevision: Bool {
        func isRead(_ op: Op) -> Bool {
            switch op {
            case .put, .delete: false
            case .range(let request): (request.revision ?? .zero) == .zero
            case .txn(let nested): nested.onlyReadsCurrentRevision
            }
        }
        return success.allSatisfy(isRead) && failure.allSatisfy(isRead)
    }
}

/// A read-only transaction whose comparisons are already evaluated, so that its cost is known before it runs.
package struct ReadTxn: Sendable {
    private let view: KVView
    private let txn: Txn
    /// The result of the comparisons of this transaction and of each nested one that runs, depth first.
    private let decisions: [Bool]
    /// The approximate number of records that the transaction will visit.
    package let visited: Int

    /// Throws if the transaction is malformed or would visit too many records.
    package init(_ txn: Txn, in view: KVView) throws(Refusal) {
        if let refusal = TxnValidator.check(txn) { throw refusal }
        self.view = view
        self.txn = txn
        var decisions: [Bool] = []
        var visited = 0
        try Self.evaluateComparisons(txn, view, &decisions, &visited)
        self.decisions = decisions
        self.visited = visited
    }

    package func run() -> TxnResult {
        var next = decisions[...]
        return run(txn, &next)
    }

    private static func evaluateComparisons(
        _ txn: Txn, _ view: KVView, _ decisions: inout [Bool], _ visited: inout Int
    ) throws(Refusal) {
        // `visits` is an upper bound on the records that a comparison or a range request reads.
        for compare in txn.compares { visited += view.tree.visits(compare) }
        guard visited <= StateMachine.visitedRecordsMax else { throw .tooManyOperations }
        let succeeded = txn.compares.allSatisfy { view.tree.satisfies($0) }
        decisions.append(succeeded)
        for op in succeeded ? txn.success : txn.failure {
            switch op {
            case .txn(let nested): try evaluateComparisons(nested, view, &decisions, &visited)
            case .range(let request): visited += view.visits(request)
            case .put, .delete: continue
            }
        }
        guard visited <= StateMachine.visitedRecordsMax else { throw .tooManyOperations }
    }

    private func run(_ txn: Txn, _ decisions: inout ArraySlice<Bool>) -> TxnResult {
        let succeeded = decisions.popFirst() ?? false
        var results: [OpResult] = []
        for op in succeeded ? txn.success : txn.failure {
            switch op {
            case .txn(let nested): results.append(.txn(run(nested, &decisions)))
            case .range(let request): results.append(.range(view.range(request)))
            case .put, .delete: continue
            }
        }
        return TxnResult(succeeded: succeeded, revision: view.revision, results: results)
    }
}

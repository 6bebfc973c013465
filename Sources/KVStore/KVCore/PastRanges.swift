// Reads at a past revision inside a transaction. The replicated transaction only checks that the revision is readable.
// The member that received the request then fills in the results from its own history.

extension RangeRequest {
    /// Whether the request reads at a past revision.
    package var readsPastRevision: Bool { revision.map { $0 > .zero } ?? false }
}

extension Txn {
    /// Whether the transaction may read a past revision. This is a cheap first check; most transactions do not.
    package var mayReadPastRevision: Bool {
        func isRead(_ op: Op) -> Bool {
            switch op {
            case .range(let request): request.readsPastRevision
            // A nested transaction is not inspected; `pastRanges` gives the exact answer.
            case .txn: true
            case .put, .delete: false
            }
        }
        return success.contains(where: isRead) || failure.contains(where: isRead)
    }

    /// The ranges at past revisions, of both branches.
    package var pastRanges: [RangeRequest] {
        (success + failure).flatMap { op -> [RangeRequest] in
            switch op {
            case .range(let request): request.readsPastRevision ? [request] : []
            case .txn(let nested): nested.pastRanges
            case .put, .delete: []
            }
        }
    }

    /// Returns `result` with each past-revision read replaced by its entry in `answers`. Reads without an entry are
    /// appended to `missing`.
    package func filled(
        _ result: TxnResult, _ answers: [RangeRequest: RangeResult], missing: inout [RangeRequest]
    ) -> TxnResult {
        var result = result
        for (position, op) in (result.succeeded ? success : failure).enumerated() where position < result.results.count
        {
            switch (op, result.results[position]) {
            case (.range(let request), .range) where request.readsPastRevision:
                if let answer = answers[request] {
                    result.results[position] = .range(answer)
                } else {
                    missing.append(request)
                }
            case (.txn(let nested), .txn(let inner)):
                result.results[position] = .txn(nested.filled(inner, answers, missing: &missing))
            default: continue
            }
        }
        return result
    }
}

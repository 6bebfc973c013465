// Transactions that read at a past revision. History is immutable, so this member reads it, from memory or disk, before
// it proposes the transaction. The replicated transaction only checks that the revision is neither compacted nor in the
// future. If this member alone lacks the history, it refuses before proposing.
import KVCore
import Raft

extension Replica {
    func proposeWithPast(_ txn: Txn, fence: Term?, auth: UInt64? = nil) async -> Result<TxnResult, ProposeError> {
        do throws(ProposeError) {
            let requests = txn.pastRanges
            if requests.contains(where: { $0.revision ?? .zero > view().revision }) { try await barrier() }
            var answers: [RangeRequest: RangeResult] = [:]
            for request in requests where answers[request] == nil { answers[request] = try await past(request) }
            let result = await withUnsafeContinuation {
                (waiting: UnsafeContinuation<Result<TxnResult, ProposeError>, Never>) in
                proposeWhole(txn, fence: fence, auth: auth) { waiting.resume(returning: $0) }
            }
            var missing: [RangeRequest] = []
            let filled = txn.filled(try result.get(), answers, missing: &missing)
            // Reads the ranges whose revisions did not exist yet when the transaction was proposed.
            for request in missing where answers[request] == nil {
                do throws(ProposeError) { answers[request] = try await past(request) } catch { throw .unknownOutcome }
            }
            guard !missing.isEmpty else { return .success(filled) }
            missing = []
            let whole = txn.filled(filled, answers, missing: &missing)
            // The transaction is done, but some of its reads cannot be answered any more.
            return missing.isEmpty ? .success(whole) : .failure(.unknownOutcome)
        } catch { return .failure(error) }
    }

    /// Reads a range at a past revision. Returns nil if the transaction itself must decide whether the revision may be
    /// read.
    private func past(_ request: RangeRequest) async throws(ProposeError) -> RangeResult? {
        guard let revision = request.revision else { return nil }
        let found = await withUnsafeContinuation { (waiting: UnsafeContinuation<Result<KVView, HistoryError>, Never>) in
            view(at: revision, request.range) { waiting.resume(returning: $0) }
        }
        switch found {
        case .success(let view): return view.range(request)
        case .failure(.unavailable): throw .overloaded
        case .failure(.refused(.future)): return nil
        case .failure(.refused(.compacted(let floor))):
            if revision < view().compactRevision { return nil }
            throw .refused(.compacted(floor))
        }
    }
}

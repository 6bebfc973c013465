// Transactions that read at a past revision. History is immutable, so this member reads it, from memory or disk, before
// it proposes the transaction. The replicated transaction only checks that the revision is neither compacted nor in the
// future. If this member alone lacks the history, it refuses before proposing.
import KVCore
import Raft

extension Replica {
    /// Proposes the transaction and fills in its reads at past revisions. With a `fence`, it takes effect only if the
    /// leader appends it in that term. `auth` is the version of the users and roles that permitted it.
    func proposeWithPastReads(_ txn: Txn, fence: Term?, auth: UInt64? = nil) async -> Result<TxnResult, ProposeError> {
        do throws(ProposeError) {
            let requests = txn.pastRanges
            // A revision that is ahead of the local state may already be committed, so this member catches up first.
            if requests.contains(where: { $0.revision ?? .zero > view().revision }) { try await barrier() }
            var results: [RangeRequest: RangeResult] = [:]
            for request in requests where results[request] == nil {
                results[request] = try await readPastRange(request)
            }
            let result = await withUnsafeContinuation {
                (continuation: UnsafeContinuation<Result<TxnResult, ProposeError>, Never>) in
                proposeUnchanged(txn, fence: fence, auth: auth) { continuation.resume(returning: $0) }
            }
            var missing: [RangeRequest] = []
            // `filled` puts `results` into the result of the transaction, and lists the reads without one in `missing`.
            let filled = txn.filled(try result.get(), results, missing: &missing)
            // Reads the ranges whose revisions did not exist yet when the transaction was proposed.
            for request in missing where results[request] == nil {
                do throws(ProposeError) { results[request] = try await readPastRange(request) } catch {
                    throw .unknownOutcome
                }
            }
            guard !missing.isEmpty else { return .success(filled) }
            missing = []
            let complete = txn.filled(filled, results, missing: &missing)
            // The transaction is done, but some of its reads cannot be answered any more.
            return missing.isEmpty ? .success(complete) : .failure(.unknownOutcome)
        } catch { return .failure(error) }
    }

    /// Reads a range at a past revision. Returns nil if the transaction itself must decide whether the revision may be
    /// read.
    private func readPastRange(_ request: RangeRequest) async throws(ProposeError) -> RangeResult? {
        guard let revision = request.revision else { return nil }
        let viewResult = await withUnsafeContinuation {
            (continuation: UnsafeContinuation<Result<KVView, HistoryError>, Never>) in
            view(at: revision, request.range) { continuation.resume(returning: $0) }
        }
        switch viewResult {
        case .success(let view): return view.range(request)
        case .failure(.unavailable): throw .overloaded
        case .failure(.refused(.future)): return nil
        case .failure(.refused(.compacted(let floor))):
            // Below the compaction revision the transaction itself refuses. Otherwise only this member lacks the
            // history.
            if revision < view().compactRevision { return nil }
            throw .refused(.compacted(floor))
        }
    }
}

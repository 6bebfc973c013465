// Reads and changes the replicated users and roles, and proposes the transactions that they permit. The replica checks
// no permission itself: see `AuthRecord`.
import KVCore
import Raft
import Synchronization

extension Replica {
    /// The users and roles of the local state; nil if it has none.
    package var auth: AuthRecord? { loop.auth.withLock { $0 } }

    /// Replaces the users and roles; refused with `.authChanged` unless the record's version follows the current one.
    /// Call it only when `KVView.allowsAuth` is true, which means that all members support users and roles.
    package func setAuth(_ record: AuthRecord) async throws(ProposeError) { _ = try await execute(.setAuth(record)) }

    /// Executes a transaction that was authorized under version `auth` of the users and roles; nil means that
    /// authentication is disabled. Throws `.authChanged` if that version is no longer current.
    package func propose(_ txn: Txn, auth: UInt64?) async throws(ProposeError) -> TxnResult {
        // Reads at past revisions are answered by this member, outside the replicated transaction.
        guard txn.pastRanges.isEmpty else { return try await proposeWithPastReads(txn, fence: nil, auth: auth).get() }
        guard case .txn(let result) = try await execute(Command(txn, auth: auth)) else { throw .unknownOutcome }
        return result
    }
}

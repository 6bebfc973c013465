// The interface between the API server and the replicated store: propose, read, wait, watch. `Replica` is the only
// implementation in a master; tests run the same suite over a one-peer replica. An answer to a proposal is either final
// or says that the outcome is unknown.
import API
import KVCore
import KVReplica
import Raft

/// The replicated store as the API server sees it.
package protocol ReplicatedStore: Sendable {
    /// Proposes a transaction. With a `fence`, it is executed only while that term of leadership lasts.
    func propose(_ txn: Txn, fence: Term?, _ done: @escaping @Sendable (Result<TxnResult, ProposeError>) -> Void)
    /// Does a ReadIndex. After it succeeds, `view()` contains every write that was acknowledged before the call.
    func barrier(_ done: @escaping @Sendable (Result<Void, ProposeError>) -> Void)
    /// A snapshot of this member's state in memory, which may lag behind the leader.
    func view() -> KVView
    /// The state of the keys in `range` at an earlier revision, from memory or from disk.
    func view(
        at revision: Revision, _ range: KeyRange, _ done: @escaping @Sendable (Result<KVView, HistoryError>) -> Void
    )
    /// Delivers the changes in `range` that follow the revision `after`, until the watch ends or is cancelled.
    func watch(_ range: KeyRange, after: Revision?, _ deliver: @escaping @Sendable (WatchDelivery) -> Void) -> WatchID
    func cancel(_ watch: WatchID)
    /// Creates a lease. Keys that are attached to the lease are deleted when it expires.
    func grantLease(ttlSeconds: Int64) async throws(ProposeError) -> LeaseID
    /// Why this peer does not serve; nil while its reads are being confirmed.
    var interruption: Interruption? { get }
    /// Grows whenever a balancer may have taken this peer's clients away without telling it.
    var lapses: UInt64 { get }
    /// The revision before a lapse in which this peer stood still, while requests from that time may be unread.
    var revisionBeforeStall: Revision? { get }
    /// Whether this peer lags too far behind to answer from memory.
    var isBehind: Bool { get }
    /// Whether this peer's state is missing or wrong: no read may use it before the peer has received a new one.
    var isQuarantined: Bool { get }
    /// Whether writes that make the state grow are refused for lack of space.
    var refusesGrowth: Bool { get }
    /// Decrypts stored values; nil if the store has no encryption.
    var opener: (any ValueOpener)? { get }
    /// Returns the transaction with its values encrypted as the encryption configuration demands.
    func sealed(_ txn: Txn) async throws(StatusError) -> Txn
    /// Encrypts one value, if the configuration says so for its key.
    func sealed(_ value: [UInt8], at key: Key) throws(StatusError) -> [UInt8]
}

/// The default implementations, for a store without encryption.
extension ReplicatedStore {
    package var opener: (any ValueOpener)? { nil }
    package func sealed(_ txn: Txn) async throws(StatusError) -> Txn { txn }
    package func sealed(_ value: [UInt8], at key: Key) throws(StatusError) -> [UInt8] { value }
}

extension ReplicatedStore {
    /// The interruption, if it has lasted so long that no request should wait for its end.
    package var outage: Interruption? { interruption.flatMap { .now >= $0.outageAt ? $0 : nil } }

    /// The event with its values decrypted.
    package func opened(_ event: KVEvent) -> KVEvent {
        guard event.isEncrypted, let opener else { return event }
        return KVEvent(
            kind: event.kind, current: opener.opened(event.current), previous: event.previous.map { opener.opened($0) })
    }

    package func propose(_ txn: Txn, fence: Term?) async throws(StatusError) -> TxnResult {
        let result: Result<TxnResult, ProposeError> = await withCheckedContinuation { continuation in
            propose(txn, fence: fence) { continuation.resume(returning: $0) }
        }
        do { return try result.get() } catch { throw StoreRefusal.status(error) }
    }

    package func barrier() async throws(StatusError) {
        let result: Result<Void, ProposeError> = await withCheckedContinuation { continuation in
            barrier { continuation.resume(returning: $0) }
        }
        do { return try result.get() } catch { throw StoreRefusal.status(error) }
    }
}

/// Converts the store's errors to API errors.
package enum StoreRefusal {
    /// The error for a request that found no leader. Nothing was proposed or read, so the client may try another
    /// master.
    private static var noLeader: StatusError {
        var error = Status.serviceUnavailable("no leader: the control plane has no quorum now; nothing was written")
        error.isUnexecuted = true
        return error
    }

    package static func status(_ error: ProposeError) -> StatusError {
        switch error {
        case .noLeader: noLeader
        case .unknownOutcome:
            Status.timeout("request did not complete within the allotted timeout; it may or may not have been executed")
        case .tooLarge(let bytes): Status.tooLarge("etcdserver: request is too large (\(bytes) bytes)")
        case .overloaded: Status.tooManyRequests("Too many requests, please try again later.", retryAfterSeconds: 1)
        case .fenced: Status.serviceUnavailable("leadership moved to another master; the change was not executed")
        case .noSpace: Status.failure("InternalError", "mvcc: database space exceeded", code: 500)
        case .stopped: Status.serviceUnavailable("this master is shutting down")
        case .refused(let refusal): Status.internalError("the store refused: \(refusal)")
        }
    }
}

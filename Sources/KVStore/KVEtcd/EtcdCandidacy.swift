// The shared algorithm of etcd's locks and elections. Each candidate creates a key under the lock's name, attached to
// its lease. The oldest key holds the lock, and a later candidate waits until all older keys are gone. etcd's client
// library uses the same keys, so its locks and this service's locks exclude each other.
import KVCore
import KVReplica
import NetGRPC
import Raft
import Synchronization

/// A candidate's key below a name.
struct EtcdCandidacy: Sendable {
    /// The prefix of all candidates' keys.
    var prefix: Key
    var key: Key
    /// The revision that created the key. The candidate with the lowest revision holds the lock.
    var revision: Revision
    var lease: LeaseID

    /// The lifetime of a lease that is granted when the client gives none.
    static let leaseSeconds: Int64 = 60

    static func prefix(_ name: [UInt8]) -> Key { Key(name + Array("/".utf8)) }

    /// A candidate's key: the prefix, followed by the ID of its lease in hexadecimal.
    static func key(_ prefix: Key, _ lease: LeaseID) -> Key {
        Key(prefix.bytes + Array(String(lease.rawValue, radix: 16).utf8))
    }

    /// The comparison that holds while the key that was created at this revision exists.
    var hasSameCreateRevision: Compare { Compare(range: KeyRange(key), .equal, .createRevision(revision)) }
}

/// Lets one call wait for changes of keys. Waiting ends when the call is closed.
final class ChangeWaiter: Sendable {
    private struct State {
        var continuation: UnsafeContinuation<[KVEvent]?, Never>?
        /// The number of the current wait. Late deliveries from the watch of an earlier wait are ignored.
        var serial: UInt64 = 0
        var isClosed = false
    }
    private let replica: Replica
    private let state = Mutex(State())

    init(_ replica: Replica, _ call: GRPCServerCall) {
        self.replica = replica
        call.onClose { [weak self] in self?.close() }
    }

    /// Waits for the first changes in the range after the revision. An empty result means that the caller must read the
    /// keys again; nil means that the call is closed.
    func nextChanges(_ range: KeyRange, after revision: Revision) async -> [KVEvent]? {
        var watch: WatchID?
        let events = await withUnsafeContinuation { (continuation: UnsafeContinuation<[KVEvent]?, Never>) in
            let serial = state.withLock { state -> UInt64? in
                guard !state.isClosed else { return nil }
                state.serial += 1
                state.continuation = continuation
                return state.serial
            }
            guard let serial else { return continuation.resume(returning: nil) }
            watch = replica.watch(range, after: revision) { [weak self] delivery in
                switch delivery {
                case .events(_, let events): self?.resume(events, of: serial)
                case .compacted, .tooMany, .reset, .ended: self?.resume([], of: serial)
                case .progress: return
                }
            }
        }
        if let watch { replica.cancel(watch) }
        return events
    }

    private func resume(_ events: [KVEvent], of serial: UInt64) {
        let continuation = state.withLock { state -> UnsafeContinuation<[KVEvent]?, Never>? in
            guard state.serial == serial else { return nil }
            defer { state.continuation = nil }
            return state.continuation
        }
        continuation?.resume(returning: events)
    }

    private func close() {
        let continuation = state.withLock { state in
            state.isClosed = true
            defer { state.continuation = nil }
            return state.continuation
        }
        continuation?.resume(returning: nil)
    }
}

extension EtcdService {
    /// Answers a lock or election call. As in etcd, the errors `NotFound` and `InvalidArgument` keep their message but
    /// get the code `Unknown`.
    func replyToLockOrElection(
        _ call: GRPCServerCall, _ body: @escaping @Sendable () async throws(GRPCStatus) -> [UInt8]
    ) {
        replyAsync(call) { () async throws(GRPCStatus) in
            do throws(GRPCStatus) { return try await body() } catch {
                let isRefusal = [.notFound, .invalidArgument].contains(error.code)
                throw isRefusal ? EtcdStatus.withoutCode(error) : error
            }
        }
    }

    /// Runs a transaction for a lock or election call whose permissions have already been checked.
    func transact(_ txn: Txn) async throws(GRPCStatus) -> TxnResult {
        try checkReadOnlyPrefix(txn)
        return try await transact(txn) { enforcedAuthVersion }
    }

    /// Creates the candidate's key, or finds its existing one, which is then returned as `existing`.
    /// `registration` is the result of the transaction that did so. A lease ID of 0 asks for a new lease.
    func registerCandidate(
        _ name: [UInt8], lease requestedID: Int64, value: [UInt8]
    ) async throws(GRPCStatus) -> (
        candidacy: EtcdCandidacy, registration: TxnResult, existing: KeyValue?
    ) {
        let lease = try await existingOrNewLease(requestedID)
        let prefix = EtcdCandidacy.prefix(name)
        var candidacy = EtcdCandidacy(
            prefix: prefix, key: EtcdCandidacy.key(prefix, lease), revision: .zero, lease: lease)
        let result = try await transact(
            Txn(
                // With the revision still zero, the comparison holds only if the key does not exist.
                compares: [candidacy.hasSameCreateRevision], success: [.put(candidacy.key, value, lease: lease)],
                failure: [.range(RangeRequest(KeyRange(candidacy.key)))]))
        candidacy.revision = result.revision
        var existing: KeyValue?
        if !result.succeeded, case .range(let rangeResult)? = result.results.first {
            existing = rangeResult.items.first
            candidacy.revision = existing?.createRevision ?? result.revision
        }
        return (candidacy, result, existing)
    }

    private static let withdrawalAttemptsMax = 60

    /// Deletes the candidate's key after the client's request has failed, and retries if that fails.
    /// Otherwise the key would block other candidates for as long as the client keeps renewing its lease.
    func withdraw(_ candidacy: EtcdCandidacy) {
        Task { [self] in
            for _ in 0..<Self.withdrawalAttemptsMax {
                let withdrawal = Txn(compares: [candidacy.hasSameCreateRevision], success: [.delete(candidacy.key)])
                do throws(ProposeError) {
                    _ = try await replica.propose(withdrawal, auth: enforcedAuthVersion)
                    return
                } catch {
                    switch error {
                    // A change of users or roles is retried at once; timeouts and the like after a pause.
                    case .refused(.authChanged): continue
                    case .stopped, .refused: return
                    default: break
                    }
                }
                do { try await Task.sleep(for: .seconds(1)) } catch { return }
            }
        }
    }

    /// Returns the lease that the client named, or grants a new one if the ID is 0.
    func existingOrNewLease(_ requestedID: Int64) async throws(GRPCStatus) -> LeaseID {
        if requestedID != 0 { return LeaseID(rawValue: requestedID) }
        return try await mappingErrors { () async throws(ProposeError) in
            try await replica.grantLease(.none, ttlSeconds: EtcdCandidacy.leaseSeconds)
        }.id
    }

    /// Waits until no older key is left. Returns false if the call was closed first.
    func waitForTurn(_ candidacy: EtcdCandidacy, _ waiter: ChangeWaiter) async -> Bool {
        while true {
            // This view already has the candidate's key, so no older key can appear later.
            let view = replica.view()
            guard let older = EtcdService.predecessor(candidacy.prefix, before: candidacy.revision, view) else {
                return true
            }
            guard await waiter.nextChanges(KeyRange(older.key), after: view.revision) != nil else { return false }
        }
    }

    /// The newest key that is older than the candidate's.
    private static func predecessor(_ prefix: Key, before revision: Revision, _ view: KVView) -> KeyValue? {
        var best: KeyValue?
        view.forEach(.prefix(prefix)) { record in
            let newestSoFar = best?.createRevision ?? Revision.zero
            if record.createRevision < revision, record.createRevision > newestSoFar { best = record }
            return true
        }
        return best
    }

    /// The key of the current owner: the one under `prefix` that was created first, if any.
    static func owner(_ prefix: Key, _ view: KVView) -> KeyValue? {
        var best: KeyValue?
        view.forEach(.prefix(prefix)) { record in
            let isOldestSoFar = best.map { record.createRevision < $0.createRevision } ?? true
            if isOldestSoFar { best = record }
            return true
        }
        return best
    }
}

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

    static func key(_ prefix: Key, _ lease: LeaseID) -> Key {
        Key(prefix.bytes + Array(String(lease.rawValue, radix: 16).utf8))
    }

    /// The comparison that holds while the key that was created at this revision exists.
    var isCurrent: Compare { Compare(range: KeyRange(key), .equal, .createRevision(revision)) }
}

/// Waits for changes, on behalf of one call, until it is closed.
final class ChangeGate: Sendable {
    private struct State {
        var waiting: UnsafeContinuation<[KVEvent]?, Never>?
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
    func next(_ range: KeyRange, after revision: Revision) async -> [KVEvent]? {
        var watch: WatchID?
        let events = await withUnsafeContinuation { (waiting: UnsafeContinuation<[KVEvent]?, Never>) in
            let serial = state.withLock { state -> UInt64? in
                guard !state.isClosed else { return nil }
                state.serial += 1
                state.waiting = waiting
                return state.serial
            }
            guard let serial else { return waiting.resume(returning: nil) }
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
        let waiting = state.withLock { state -> UnsafeContinuation<[KVEvent]?, Never>? in
            guard state.serial == serial else { return nil }
            defer { state.waiting = nil }
            return state.waiting
        }
        waiting?.resume(returning: events)
    }

    private func close() {
        let waiting = state.withLock { state in
            state.isClosed = true
            defer { state.waiting = nil }
            return state.waiting
        }
        waiting?.resume(returning: nil)
    }
}

extension EtcdService {
    /// Runs a lock or election call. As in etcd, the errors `NotFound` and `InvalidArgument` keep their message but get
    /// the code `Unknown`.
    func recipe(_ call: GRPCServerCall, _ body: @escaping @Sendable () async throws(GRPCStatus) -> [UInt8]) {
        task(call) { () async throws(GRPCStatus) in
            do throws(GRPCStatus) { return try await body() } catch {
                let isRefusal = [.notFound, .invalidArgument].contains(error.code)
                throw isRefusal ? EtcdStatus.withoutCode(error) : error
            }
        }
    }

    /// Runs a transaction for a lock or election call whose permissions have already been checked.
    func transact(_ txn: Txn) async throws(GRPCStatus) -> TxnResult {
        try refuseReadOnly(txn)
        return try await transact(txn) { enforcedVersion }
    }

    /// Creates the candidate's key, or finds its existing one.
    func enter(
        _ name: [UInt8], lease wanted: Int64, value: [UInt8]
    ) async throws(GRPCStatus) -> (
        candidacy: EtcdCandidacy, entered: TxnResult, present: KeyValue?
    ) {
        let lease = try await leaseOrNew(wanted)
        let prefix = EtcdCandidacy.prefix(name)
        var candidacy = EtcdCandidacy(
            prefix: prefix, key: EtcdCandidacy.key(prefix, lease), revision: .zero, lease: lease)
        let result = try await transact(
            Txn(
                compares: [candidacy.isCurrent], success: [.put(candidacy.key, value, lease: lease)],
                failure: [.range(RangeRequest(KeyRange(candidacy.key)))]))
        candidacy.revision = result.revision
        var present: KeyValue?
        if !result.succeeded, case .range(let found)? = result.results.first {
            present = found.items.first
            candidacy.revision = present?.createRevision ?? result.revision
        }
        return (candidacy, result, present)
    }

    private static let withdrawalsMax = 60

    /// Deletes the candidate's key after the client's request has failed, and retries up to `withdrawalsMax` times.
    /// Otherwise the key would block other candidates for as long as the client keeps renewing its lease.
    func withdraw(_ candidacy: EtcdCandidacy) {
        Task { [self] in
            for _ in 0..<Self.withdrawalsMax {
                let withdrawal = Txn(compares: [candidacy.isCurrent], success: [.delete(candidacy.key)])
                do throws(ProposeError) {
                    _ = try await replica.propose(withdrawal, auth: enforcedVersion)
                    return
                } catch {
                    switch error {
                    case .refused(.authChanged): continue
                    case .stopped, .refused: return
                    default: break
                    }
                }
                do { try await Task.sleep(for: .seconds(1)) } catch { return }
            }
        }
    }

    func leaseOrNew(_ wanted: Int64) async throws(GRPCStatus) -> LeaseID {
        if wanted != 0 { return LeaseID(rawValue: wanted) }
        return try await asking { () async throws(ProposeError) in
            try await replica.grantLease(.none, ttlSeconds: EtcdCandidacy.leaseSeconds)
        }.id
    }

    /// Waits until no older key is left. Returns false if the call was closed first.
    func waitForTurn(_ candidacy: EtcdCandidacy, _ gate: ChangeGate) async -> Bool {
        while true {
            // This view already has the candidate's key, so no older key can appear later.
            let view = replica.view()
            guard let before = EtcdService.last(candidacy.prefix, before: candidacy.revision, view) else { return true }
            guard await gate.next(KeyRange(before.key), after: view.revision) != nil else { return false }
        }
    }

    /// The newest key that is older than the candidate's.
    private static func last(_ prefix: Key, before revision: Revision, _ view: KVView) -> KeyValue? {
        var found: KeyValue?
        view.forEach(.prefix(prefix)) { record in
            if record.createRevision < revision, record.createRevision > found?.createRevision ?? .zero {
                found = record
            }
            return true
        }
        return found
    }

    /// The key of the current owner: the one under `prefix` that was created first, if any.
    static func first(_ prefix: Key, _ view: KVView) -> KeyValue? {
        var found: KeyValue?
        view.forEach(.prefix(prefix)) { record in
            if found.map({ record.createRevision < $0.createRevision }) ?? true { found = record }
            return true
        }
        return found
    }
}

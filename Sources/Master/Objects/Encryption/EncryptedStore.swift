// Wraps the replicated store with encryption at rest. The master encrypts a value before proposing it, so all members
// store the same bytes, and the log, state, snapshots and backups contain no plaintext. Reads and watches decrypt with
// keys in memory. Nothing is encrypted until every master can read it, and until then such a write is refused.
import API
import KVCore
import KVReplica
import Raft
import Synchronization

package final class EncryptedStore: ReplicatedStore {
    /// How long a write waits until every master can read it. In a new cluster that takes a second or two.
    private static let agreementSecondsMax = 5
    private let store: any ReplicatedStore
    private let ring: Mutex<KeyRing>

    package init(_ store: any ReplicatedStore, _ ring: KeyRing) {
        self.store = store
        self.ring = Mutex(ring)
    }

    /// The keys that are in use now.
    package var keys: KeyRing { ring.withLock { $0 } }

    /// Replaces the keys for all later reads and writes.
    package func use(_ keys: KeyRing) { ring.withLock { $0 = keys } }

    package var opener: (any ValueOpener)? { keys }

    package func view() -> KVView { opened(store.view()) }

    package func view(
        at revision: Revision, _ range: KeyRange, _ done: @escaping @Sendable (Result<KVView, HistoryError>) -> Void
    ) { store.view(at: revision, range) { done($0.map { self.opened($0) }) } }

    private func opened(_ view: KVView) -> KVView {
        var view = view
        view.opener = keys
        return view
    }

    // MARK: - Writes

    /// Returns the transaction with the values of its puts encrypted. Callers do this before `propose`.
    package func sealed(_ txn: Txn) async throws(StatusError) -> Txn {
        let keys = keys
        guard txn.success.contains(where: { Self.key(of: $0).flatMap { keys.encryptedPrefix(of: $0) } != nil }) else {
            return txn
        }
        await waitForAgreement(txn.success.compactMap(Self.key))
        var sealed = txn
        for (index, op) in txn.success.enumerated() {
            guard case .put(var request) = op else { continue }
            request.value = try self.sealed(request.value, at: request.key)
            sealed.success[index] = .put(request)
        }
        return sealed
    }

    private static func key(of op: Op) -> Key? {
        if case .put(let request) = op { request.key } else { nil }
    }

    /// Encrypts one value. Throws if it must be encrypted and another master could not read it.
    package func sealed(_ value: [UInt8], at key: Key) throws(StatusError) -> [UInt8] {
        let keys: KeyRing = keys
        switch form(at: key, keys) {
        case .plain: return value
        case .encrypted:
            do throws(EncryptionError) { return try keys.sealed(value, at: key) } catch {
                throw Status.internalError("\(error)")
            }
        case .refused:
            throw Status.serviceUnavailable(
                "this object must be stored encrypted, and not every master has reported that it has the key: start "
                    + "or remove a master that is down, and give all masters the same encryption configuration")
        }
    }

    private enum Form { case plain, encrypted, refused }

    /// How a new value is stored now.
    private func form(at key: Key, _ keys: KeyRing) -> Form {
        guard let prefix = keys.encryptedPrefix(of: key) else { return .plain }
        let view: KVView = store.view()
        if view.allowsEncryptedValues, keys.writer(for: key) != nil { return .encrypted }
        // A cluster that has plain values of this kind is only turning encryption on, and goes on working meanwhile.
        var form: Form = .refused
        view.forEachStored(.prefix(Key(prefix))) { record in
            guard keys.encryptedPrefix(of: record.key) == prefix else { return true }
            if !record.isEncrypted { form = .plain }
            return false
        }
        return form
    }

    private func waitForAgreement(_ written: [Key]) async {
        let deadline = ContinuousClock.now + .seconds(Self.agreementSecondsMax)
        while written.contains(where: { form(at: $0, keys) == .refused }), .now < deadline {
            do { try await Task.sleep(for: .milliseconds(10)) } catch { return }
        }
    }

    // MARK: - Forwarded unchanged

    package func propose(
        _ txn: Txn, fence: Term?, _ done: @escaping @Sendable (Result<TxnResult, ProposeError>) -> Void
    ) { store.propose(txn, fence: fence, done) }

    package func barrier(_ done: @escaping @Sendable (Result<Void, ProposeError>) -> Void) { store.barrier(done) }

    package func watch(
        _ range: KeyRange, after: Revision?, _ deliver: @escaping @Sendable (WatchDelivery) -> Void
    ) -> WatchID { store.watch(range, after: after, deliver) }

    package func cancel(_ watch: WatchID) { store.cancel(watch) }

    package func grantLease(ttlSeconds: Int64) async throws(ProposeError) -> LeaseID {
        try await store.grantLease(ttlSeconds: ttlSeconds)
    }

    package var interruption: Interruption? { store.interruption }
    package var lapses: UInt64 { store.lapses }
    package var revisionBeforeStall: Revision? { store.revisionBeforeStall }
    package var isBehind: Bool { store.isBehind }
    package var isQuarantined: Bool { store.isQuarantined }
    package var refusesGrowth: Bool { store.refusesGrowth }
}

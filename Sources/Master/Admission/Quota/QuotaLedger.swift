// Keeps ResourceQuota usage exact under concurrent creates. Each create updates the quota in its own transaction,
// guarded by the previous usage. The ledger tracks the usage after all writes in flight, so the next create can build
// on it without waiting, and a thousand creates share a few Raft rounds. When a write fails, the writes that built on
// it are planned again.
import API
import KVCore
import KVReplica
import Objects
import Raft
import Synchronization

package final class QuotaLedger: Sendable {
    /// The result of one attempt.
    package enum Attempt: Sendable {
        /// The transaction was proposed, with this result. Its conditions may have failed.
        case done(Result<TxnResult, ProposeError>)
        /// The stored usage itself forbids the write.
        case refused(StatusError)
        /// Writes in flight would exhaust the quota, or change data that this write depends on. The caller must wait
        /// for them.
        case held
    }

    /// A quota's serialized object (`value`) and its bytes in the store (`stored`), which may be encrypted.
    private struct Usage {
        var value: [UInt8]
        var stored: [UInt8]
    }

    /// The writes in flight in one namespace. `values` holds the quotas as they will be after these writes.
    private struct Chain {
        var values: [Key: Usage] = [:]
        /// The keys, other than quotas, that the writes in flight change. A write that is conditional on such a key is
        /// held back, because its failure would also fail all writes queued behind it.
        var keys: Set<Key> = []
        var inFlightCount = 0
        /// The newest revision that a write of this chain has made.
        var committedRevision = Revision.zero
        /// The numbers of writes that have been proposed, and that have ended, since the chain was created.
        var begunCount: UInt64 = 0
        var endedCount: UInt64 = 0
        /// Incremented when a write fails, which invalidates the writes that built on it.
        var generation = 0
        /// The callers of `wait`. Each resumes when `endedCount` reaches `after`.
        var waiting: [(after: UInt64, CheckedContinuation<Void, Never>)] = []
    }
    private let chains = Mutex<[String: Chain]>([:])
    private let limits: QuotaLimits = QuotaLimits()

    package init() {}

    private static let kind = GroupVersionKind("", "v1", "ResourceQuota")

    /// Whether a namespace has quotas.
    package static func hasQuotas(_ charge: QuotaCharge, _ view: KVView) -> Bool {
        var hasQuota = false
        view.forEach(range(charge)) { _ in
            hasQuota = true
            return false
        }
        return hasQuota
    }

    /// The keys of the quotas that a charge may change.
    package static func keys(of charge: QuotaCharge, _ view: KVView) -> [Key] {
        var keys: [Key] = []
        view.forEachStored(range(charge)) { quota in
            keys.append(quota.key)
            return true
        }
        return keys
    }

    private static func range(_ charge: QuotaCharge) -> KeyRange {
        .prefix(Key(StoreKey.prefix(.resourceQuotas, namespace: charge.namespace)))
    }

    /// Throws if the charge exceeds a quota, given its stored usage. Writes nothing.
    package func check(_ charge: QuotaCharge, _ view: KVView) throws(StatusError) {
        _ = try quotaChanges(charge, view, overriding: [:])
    }

    /// Returns the quotas that the charge changes, each with its stored bytes before the write and its serialized
    /// object after it. An entry in `values` is used instead of the quota in the view.
    private func quotaChanges(
        _ charge: QuotaCharge, _ view: KVView, overriding values: [Key: Usage]
    ) throws(StatusError) -> [(key: Key, before: [UInt8], after: [UInt8])] {
        var stored: [KeyValue] = []
        view.forEachStored(Self.range(charge)) { kv in
            stored.append(kv)
            return true
        }
        var changes: [(key: Key, before: [UInt8], after: [UInt8])] = []
        for kv in stored {
            let pending = values[kv.key]
            if pending == nil, limits.names(of: kv)?.contains(where: charge.canUse) == false { continue }
            let value: [UInt8] = pending?.value ?? view.opened(kv).value
            guard let quota = StoredObject(value, revision: kv.modRevision)?.tree(Self.kind) else { continue }
            if pending == nil { limits.record(QuotaCharge.limitedNames(of: quota), of: kv) }
            guard let changed = try charge.applied(to: quota) else { continue }
            changes.append((kv.key, pending?.stored ?? kv.value, StoredObject.encode(changed)))
        }
        return changes
    }

    /// Adds the quota updates to a transaction, and proposes it after the writes that are in flight. With a `fence`,
    /// it takes effect only if the leader appends it in that term.
    package func propose(_ txn: Txn, _ charge: QuotaCharge, _ store: any ReplicatedStore, fence: Term?) async -> Attempt
    {
        var generation = 0
        let attempt = await withCheckedContinuation { (continuation: CheckedContinuation<Attempt, Never>) in
            let immediate = chains.withLock { chains -> Attempt? in
                var chain = chains[charge.namespace] ?? Chain()
                defer { chains[charge.namespace] = chain }
                generation = chain.generation
                return begin(txn, charge, store, fence, &chain) { continuation.resume(returning: .done($0)) }
            }
            if let immediate { continuation.resume(returning: immediate) }
        }
        if case .done(let result) = attempt { end(txn, result, charge.namespace, generation, store.view().revision) }
        return attempt
    }

    /// Proposes the write with its quota updates, and returns nil; `done` then gets the result. Returns an outcome
    /// instead if the write is refused or held back without a proposal.
    private func begin(
        _ txn: Txn, _ charge: QuotaCharge, _ store: any ReplicatedStore, _ fence: Term?, _ chain: inout Chain,
        _ done: @escaping @Sendable (Result<TxnResult, ProposeError>) -> Void
    ) -> Attempt? {
        if txn.compares.contains(where: { chain.keys.contains($0.range.lower) }) { return .held }
        let view = store.view()
        // Once the local store shows all writes of the chain, its quotas are current again.
        if chain.inFlightCount == 0 && view.revision >= chain.committedRevision { chain.values = [:] }
        let changes: [(key: Key, before: [UInt8], after: [UInt8])]
        do throws(StatusError) { changes = try quotaChanges(charge, view, overriding: chain.values) } catch {
            // The refusal is final unless only writes in flight cause it, because those may still fail.
            if chain.values.isEmpty { return .refused(error) }
            do throws(StatusError) { try check(charge, view) } catch { return .refused(error) }
            return chain.inFlightCount == 0 ? .refused(error) : .held
        }
        var (combined, usages) = (txn, [(key: Key, usage: Usage)]())
        for change in changes {
            let stored: [UInt8]
            // `sealed` encrypts the value if encryption at rest applies to its key.
            do throws(StatusError) { stored = try store.sealed(change.after, at: change.key) } catch {
                return .refused(error)
            }
            combined.compares.append(Compare(range: KeyRange(change.key), .equal, .value(change.before)))
            combined.success.append(.put(change.key, stored))
            usages.append((change.key, Usage(value: change.after, stored: stored)))
        }
        for (key, usage) in usages { chain.values[key] = usage }
        chain.keys.formUnion(Self.written(by: txn))
        chain.inFlightCount += 1
        chain.begunCount += 1
        store.propose(combined, fence: fence, done)
        return nil
    }

    private static func written(by txn: Txn) -> [Key] {
        txn.success.compactMap { op in
            switch op {
            case .put(let request): request.key
            case .delete(let range, _): range.lower
            default: nil
            }
        }
    }

    /// Records the result of a write that began in `generation`, and resumes those who waited for it. `appliedRevision`
    /// is the revision of the local store.
    private func end(
        _ txn: Txn, _ result: Result<TxnResult, ProposeError>, _ namespace: String, _ generation: Int,
        _ appliedRevision: Revision
    ) {
        let ready = chains.withLock { chains -> [CheckedContinuation<Void, Never>] in
            guard var chain = chains[namespace] else { return [] }
            chain.keys.subtract(Self.written(by: txn))
            chain.inFlightCount -= 1
            chain.endedCount += 1
            if case .success(let result) = result, result.succeeded {
                chain.committedRevision = max(chain.committedRevision, result.revision)
            } else if chain.generation == generation {
                chain.generation += 1
                chain.values = [:]
            }
            let ready = chain.waiting.filter { $0.after <= chain.endedCount }.map(\.1)
            chain.waiting.removeAll { $0.after <= chain.endedCount }
            let isIdle = chain.inFlightCount == 0 && chain.waiting.isEmpty && appliedRevision >= chain.committedRevision
            chains[namespace] = isIdle ? nil : chain
            return ready
        }
        for waiting in ready { waiting.resume() }
    }

    /// Returns when the writes that are in progress now have ended.
    package func wait(_ namespace: String) async {
        await withCheckedContinuation { (continuation: CheckedContinuation<Void, Never>) in
            let isIdle = chains.withLock { chains -> Bool in
                guard let chain = chains[namespace], chain.inFlightCount > 0 else { return true }
                chains[namespace]?.waiting.append((chain.begunCount, continuation))
                return false
            }
            if isIdle { continuation.resume() }
        }
    }
}

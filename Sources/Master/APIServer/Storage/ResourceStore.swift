// The single write path of the API server. A write reads the current state from memory and *plans* a transaction, whose
// guards (conditions) assert what it read. If a guard fails because of a concurrent write, it is planned again. This
// lets all masters write at once without locks. An error or "nothing changes" is returned only after a ReadIndex has
// confirmed the state: a lagging master must not deny an object that another master has just created, nor skip a write.
import API
import Access
import Admission
import KVCore
import KVReplica
import Kinds
import Objects
import Raft

/// The objects of all kinds over the replicated store.
package final class ResourceStore: Sendable {
    /// The maximum number of times that one write is planned and proposed.
    static let attemptsMax = 24

    /// A write is retried after a conflict only within this time from its start. An older write may have been delayed
    /// by a leader change while its client wrote again through another master, and must not overwrite that newer write.
    let conflictRetryWindow: Duration
    /// The time limit for all webhooks of one write.
    let webhookTimeMax: Duration
    package let store: any ReplicatedStore
    let catalogue: LiveCatalogue
    let policy: Policy
    /// Caches the parsed JSON of stored objects.
    let trees: TreeCache
    /// Tracks the revision at which an RBAC object last changed. Compiled RBAC rules are cached until it changes.
    let roles = ChangeStamp(prefix: "/registry/rbac.authorization.k8s.io/")
    /// The pods of each node and the objects that they reference, for the Node authorizer.
    let pods = PodIndex()
    let eventLease: EventLease
    /// Checks writes against ResourceQuotas, counting the writes that are in flight.
    let quotas = QuotaLedger()
    /// The admission webhooks and policies in the store.
    let admissions = LiveAdmissionRegistry()
    /// Calls admission webhooks; nil if this server cannot call any.
    let webhooks: WebhookCaller?
    /// Converts custom resources between versions, by their conversion webhooks.
    let converter: ObjectConverter
    /// Records when pods were created and bound, for `tern trace pod`.
    package let journal: PodJournal
    let now: @Sendable () -> Double

    init(
        store: any ReplicatedStore, catalogue: LiveCatalogue, policy: Policy,
        conflictRetryWindow: Duration, webhookTimeMax: Duration, eventSeconds: Int64, webhooks: WebhookCaller? = nil,
        conversions: WebhookClient? = nil, journal: PodJournal = PodJournal(),
        now: @escaping @Sendable () -> Double = { Timestamp.nowSeconds() }
    ) {
        self.store = store
        self.catalogue = catalogue
        self.policy = policy
        self.conflictRetryWindow = conflictRetryWindow
        self.webhookTimeMax = webhookTimeMax
        self.webhooks = webhooks
        self.now = now
        self.journal = journal
        trees = TreeCache()
        eventLease = EventLease(timeToLiveSeconds: eventSeconds)
        converter = ObjectConverter(conversions)
    }

    /// All kinds that are served now.
    var schema: SchemaTable { catalogue.current.schema }

    package func reader(_ view: KVView) -> ViewReader {
        ViewReader(view: view, schema: schema, trees: trees, pods: pods, stamp: nil)
    }

    /// A reader of the current state. The revision of the last RBAC change is read before the view, so that cached RBAC
    /// rules are never older than the revision that they are cached under.
    package func reader() -> ViewReader {
        let stamp = roles.stamp
        return ViewReader(view: store.view(), schema: schema, trees: trees, pods: pods, stamp: stamp)
    }

    /// The call with a lease if it writes an Event, so that the Event expires.
    func withEventLease(_ call: WriteCall) async -> WriteCall {
        // `stored` has no version, and is the same for Events of both API groups.
        guard call.gvr.stored == GroupVersionResource("", "", "events"), !call.isDryRun else { return call }
        var leased = call
        leased.lease = await eventLease.lease(store, now: now())
        return leased
    }

    /// The kind's own rules for preparing, validating and deleting objects (upstream's "strategy").
    func behavior(_ call: WriteCall) -> any KindBehavior {
        if let custom = call.resource.custom { return CustomResourceKind(resource: call.resource, custom: custom) }
        return policy.kinds.behavior(call.resource.resource)
    }

    /// Adapts a custom resource and its call to the CRD as stored in `view`, because the CRD may have changed since the
    /// request was decoded. Returns built-in kinds unchanged.
    func adaptedToDefinition(_ call: WriteCall, _ object: JSON, _ view: KVView) throws(StatusError) -> (WriteCall, JSON)
    {
        guard let custom = call.resource.custom else { return (call, object) }
        let storedRevision = view.get(Definition.key(custom.traits.definition))?.modRevision.rawValue
        if storedRevision == custom.traits.revision { return (call, object) }
        guard let resource = catalogue.resource(call.gvr, in: view), let currentKind = resource.custom else {
            throw Status.unknownResource()
        }
        var current = call
        current.resource = resource
        return (current, currentKind.converted(object))
    }
}

/// A requested write: its user, its object and its options.
package struct WriteCall: Sendable {
    var attributes: RequestAttributes
    package var resource: ResourceSchema
    /// The namespace; nil for cluster-scoped kinds.
    var namespace: String?
    package var name: String
    package var subresource = ""
    var isDryRun = false
    /// Whether the write was started together with others, so that they share a Raft round.
    var isBatched = false
    var fieldManager = ""
    /// Whether a controller or the scheduler of this master writes, and not a client over the network.
    var isInProcess = false
    /// The subresource to record in `managedFields`, if it differs from `subresource`.
    var fieldSubresource: String?
    /// The object's `managedFields`, if an apply has computed them.
    var appliedManagedFields: ManagedFields?
    /// False if the client sent a new object without labels.
    var bringsLabels: Bool = true
    /// The leader's term that the write depends on. If its Raft log entry is appended in another term, the write has no
    /// effect.
    var fence: Term?
    /// The lease that the object is stored under.
    var lease = LeaseID.none
    /// Warnings of the decoder.
    var warnings: [String] = []
    /// The client's `fieldValidation`, which is passed to webhooks.
    var fieldValidation = ""
    /// The state that survives when the write is planned again: the responses of admission and authorization webhooks,
    /// the write's timestamp and its timings.
    var consultation = Consultation()

    var gvr: GroupVersionResource { resource.resource }
    var key: Key { StoreKey.object(gvr, namespace: namespace, name: name) }
}

/// The result of a write.
struct WriteOutcome: Sendable {
    var object: JSON
    var warnings: [String] = []
    var isCreated = false
    /// The object is not in the store any more.
    var isRemoved = false
}

/// A decided write: the transaction to propose, and the answer when it is done.
struct WritePlan: Sendable {
    /// The transaction; nil if nothing is to be written.
    var txn: Txn?
    var outcome: WriteOutcome
    /// The usage that the quotas of the namespace must allow.
    var charge: QuotaCharge?
    /// Audit annotations of webhooks and policies.
    var annotations: [(key: String, value: String)] = []
    /// The new object, when it has to be converted before the transaction is proposed.
    var unconverted: UnconvertedObject?
    /// The object that already is as requested, if that is why there is no transaction.
    var unchangedKey: Key?

    /// The most that one step of a deletion adds to a stored object: a timestamp, conditions, their owners.
    private static let deletionBytesMax: Int = 4096

    /// Whether the write brings an object nearer to its removal, and takes hardly any room.
    func isPartOfDeletion(in view: KVView) -> Bool {
        guard let txn, outcome.isRemoved || outcome.object.isBeingDeleted else { return false }
        return txn.success.allSatisfy { (op: Op) -> Bool in
            guard case .put(let put) = op else { return true }
            return put.value.count <= (view.get(put.key)?.value.count ?? 0) + Self.deletionBytesMax
        }
    }

    /// A plan that writes nothing: a dry run or a review.
    static func answer(
        _ outcome: WriteOutcome, _ annotations: [(key: String, value: String)] = []
    ) -> WritePlan {
        WritePlan(txn: nil, outcome: outcome, annotations: annotations)
    }

    /// A plan that writes nothing, because the object under `key` already is as requested.
    static func unchanged(_ outcome: WriteOutcome, at key: Key) -> WritePlan {
        WritePlan(txn: nil, outcome: outcome, unchangedKey: key)
    }
}

extension ResourceStore {
    /// Plans the write on local state and proposes it, and repeats both while guards fail. `plan` starts again from
    /// admission each time, also after a webhook has responded. An update or apply passes itself as `call`, so that the
    /// stored custom resource is converted to the request's version before `plan` reads it.
    /// `fence` and `consultation` are those of the `WriteCall`.
    func commit(
        _ fence: Term?, _ consultation: Consultation, reading call: WriteCall? = nil,
        _ plan: @Sendable (KVView) throws(StatusError) -> WritePlan
    ) async throws(StatusError) -> WriteOutcome {
        var view = store.view()
        let began = ContinuousClock.now
        // The time spent waiting for webhooks, which does not count against `conflictRetryWindow`.
        var webhookTime = Duration.zero
        var isConfirmed: Bool = false
        for _ in 0..<Self.attemptsMax {
            let planned = try await makePlan(view, consultation, call, &webhookTime, plan)
            let finalPlan = try await inStorageVersion(planned, view)
            recordAuditAnnotations(finalPlan)
            guard var txn = finalPlan.txn else {
                guard let key = finalPlan.unchangedKey, !isConfirmed else { return finalPlan.outcome }
                try await store.barrier()
                let confirmed: KVView = store.view()
                if confirmed.get(key)?.modRevision == view.get(key)?.modRevision { return finalPlan.outcome }
                try checkMayPlanAgain(after: .now - began - webhookTime)
                (view, isConfirmed) = (confirmed, true)
                continue
            }
            txn.isPartOfDeletion = finalPlan.isPartOfDeletion(in: view)
            // Lets the other writes of the group make their plans, so that all proposals come together.
            if call?.isBatched == true { await Task.yield() }
            // Here and below, `times` only records timestamps for tracing.
            consultation.times.propose()
            guard let result = try await propose(txn, finalPlan.charge, fence) else {
                view = store.view()
                continue
            }
            if result.succeeded {
                consultation.times.commit(result.revision)
                return finalPlan.outcome.stamped(result.revision)
            }
            try checkMayPlanAgain(after: .now - began - webhookTime)
            view = store.view()
            // Catches up (ReadIndex) if this master has not yet applied the write that made the guard fail.
            if view.revision < result.revision {
                try await store.barrier()
                view = store.view()
            }
        }
        throw Status.failure("Conflict", "the object is written too often by others; please try again", details: [:])
    }

    private func checkMayPlanAgain(after time: Duration) throws(StatusError) {
        guard !Task.isCancelled, time < conflictRetryWindow else {
            throw Status.timeout("the request was held too long and others wrote meanwhile; nothing was written")
        }
    }

    /// Proposes the plan. Returns nil if the write had to wait for others that use the same quota, and must be planned
    /// again.
    private func propose(
        _ plainTxn: Txn, _ charge: QuotaCharge?, _ fence: Term?
    ) async throws(StatusError) -> TxnResult? {
        // Encrypts the values, if encryption at rest is configured.
        let txn = try await store.sealed(plainTxn)
        guard let charge else { return try await propose(txn, fence) }
        var isConfirmed = false
        while true {
            switch await quotas.propose(txn, charge, store, fence: fence) {
            case .done(.success(let result)): return result
            case .done(.failure(let error)):
                eventLease.forget()
                throw StoreRefusal.status(error)
            case .held:
                // The write must first wait for other writes to this namespace that are in flight.
                await quotas.wait(charge.namespace)
                return nil
            case .refused(let error):
                // The quota is exceeded. That is final only after a ReadIndex has confirmed the usage.
                if isConfirmed { throw error }
                try await store.barrier()
                isConfirmed = true
            }
        }
    }

    private func propose(_ txn: Txn, _ fence: Term?) async throws(StatusError) -> TxnResult {
        do { return try await store.propose(txn, fence: fence) } catch {
            // The cause may be that the event lease has expired.
            eventLease.forget()
            throw error
        }
    }

    /// Runs `plan` until it returns a plan or a final error. `plan` is synchronous: to call a webhook, it records the
    /// call in `consultation` and throws. This function then makes the recorded calls, adds their duration to
    /// `webhookTime` and runs `plan` again. Any other error is final only after a ReadIndex has confirmed the state
    /// that caused it.
    private func makePlan(
        _ initialView: KVView, _ consultation: Consultation, _ call: WriteCall?, _ webhookTime: inout Duration,
        _ plan: (KVView) throws(StatusError) -> WritePlan
    ) async throws(StatusError) -> WritePlan {
        var view = initialView
        var isConfirmed = false
        while true {
            try await convertStoredObject(call, view)
            do {
                return try await policy.access.runWithWebhooks(using: consultation.access) { () throws(StatusError) in
                    // Discards the webhook calls of the previous attempt, because this attempt may need different ones.
                    _ = consultation.takePendingCalls()
                    return try plan(view)
                }
            } catch {
                let questions = consultation.takePendingCalls()
                if questions.isEmpty {
                    if isConfirmed { throw error }
                    try await store.barrier()
                    let confirmed = store.view()
                    if confirmed.revision == view.revision { throw error }
                    (view, isConfirmed) = (confirmed, true)
                } else {
                    webhookTime += try await callWebhooks(questions, consultation, view, after: webhookTime)
                    (view, isConfirmed) = (store.view(), false)
                }
            }
        }
    }
}

extension WriteOutcome {
    /// The outcome with `revision` as the object's resourceVersion.
    func stamped(_ revision: Revision) -> WriteOutcome {
        var outcome = self
        outcome.object["metadata", "resourceVersion"] = .string("\(revision)")
        return outcome
    }

    /// Builds an outcome whose object has an empty resourceVersion in the right position, for `stamped` to fill in.
    static func of(_ object: JSON, _ kind: GroupVersionKind, _ warnings: [String]) -> WriteOutcome {
        var object = object
        object["metadata", "resourceVersion"] = ""
        return WriteOutcome(object: object.ordered(kind), warnings: warnings)
    }
}

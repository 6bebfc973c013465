// Creates objects. The steps are in kube-apiserver's order: mutating admission, the kind's preparation, validation,
// validating admission, allocation, and the transaction.
import API
import Access
import Admission
import KVCore
import Kinds
import Objects
import Tracing

extension ResourceStore {
    /// The number of retries when a generated name collides with an existing object.
    static let generatedNamesMax = 8

    /// Stores a new object that was decoded and defaulted.
    func create(_ original: WriteCall, _ object: JSON) async throws(StatusError) -> WriteOutcome {
        let call = await withEventLease(original)
        await waitForDependencies(call, object)
        let namePrefix = object["metadata", "generateName"]?.string ?? ""
        guard object.name.isEmpty, !namePrefix.isEmpty else {
            do { return try await createNamed(call, object) } catch {
                guard error.isAlreadyExists, !namePrefix.isEmpty else { throw error }
                throw Status.generateNameConflict(call.gvr, object.name)
            }
        }
        for attempt in 1...Self.generatedNamesMax {
            var named = object
            named["metadata", "name"] = .string(Identity.name(from: namePrefix))
            do { return try await createNamed(call, named) } catch {
                guard error.isAlreadyExists else { throw error }
                if attempt == Self.generatedNamesMax { throw Status.generateNameConflict(call.gvr, named.name) }
            }
        }
        throw Status.generateNameConflict(call.gvr, namePrefix)
    }

    private func createNamed(_ original: WriteCall, _ object: JSON) async throws(StatusError) -> WriteOutcome {
        var call = original
        call.name = object.name
        var prepared = withSystemMetadata(object, call, uid: Identity.uid())
        let isPod = call.gvr == .pods
        // Passes the client's trace on to the components that handle the pod.
        if isPod, let context = call.consultation.times.context {
            prepared["metadata", "annotations", TraceContext.annotation] = .string(context.traceparent)
        }
        // Constants, because the closure below cannot capture variables.
        let (finalCall, newObject) = (call, prepared)
        let outcome = try await commit(call) { (view) throws(StatusError) in
            try planCreate(finalCall, newObject, view)
        }
        if isPod && !call.isDryRun { journal.record(.create, outcome.object, call) }
        return outcome
    }

    /// Sets the system metadata of a new object, overwriting the fields that clients may not choose.
    private func withSystemMetadata(_ original: JSON, _ call: WriteCall, uid: String) -> JSON {
        var object = original
        object["metadata", "uid"] = .string(uid)
        object["metadata", "creationTimestamp"] = .string(Timestamp.text(call.consultation.now(now)))
        for key in ["resourceVersion", "selfLink", "deletionTimestamp", "deletionGracePeriodSeconds"] {
            object["metadata", key] = nil
        }
        object["metadata", "namespace"] = call.namespace.map { .string($0) }
        return object
    }

    /// Plans a PUT or an apply that creates the object. The user also needs permission to create.
    func planUpsertCreate(_ original: WriteCall, _ object: JSON, _ view: KVView) throws(StatusError) -> WritePlan {
        var call = original
        call.attributes.verb = "create"
        let decision = policy.access.authorize(call.attributes, reader: reader(view))
        if decision.outcome != .allowed { throw Refusals.refused(call.attributes, decision) }
        // `consultation` keeps the UID and the time the same when the write is planned again.
        return try planCreate(call, withSystemMetadata(object, call, uid: call.consultation.uid), view)
    }

    private func planCreate(
        _ originalCall: WriteCall, _ original: JSON, _ view: KVView
    ) throws(StatusError) -> WritePlan {
        let (call, adapted) = try adaptedToDefinition(originalCall, original, view)
        var (object, duplicateWarnings) = OwnerReferences.unique(adapted, verb: call.attributes.verb)
        let owners = owners(after: call, from: nil, to: object)
        if object["metadata", "managedFields"] != nil { object["metadata", "managedFields"] = nil }
        let reader = reader(view)
        let behavior = behavior(call)
        var write = WriteRequest(
            operation: .create, attributes: call.attributes, kind: call.resource.kind, object: object, old: nil,
            isDryRun: call.isDryRun, now: call.consultation.now(now))
        write.fieldManager = call.fieldManager
        write.bringsLabels = call.bringsLabels
        write.warnings = call.warnings + duplicateWarnings
        var admission = admission(call, .create, view)
        admission.owners = owners
        _ = try admission.admit(&write)
        behavior.prepareForCreate(&write)
        try throwIfInvalid(behavior.validateCreate(write), call, write)
        try admission.validate(&write)
        if view.get(call.key) != nil {
            // Kubernetes reports a taken address or port first. The master's own clients create their Services again.
            if call.gvr == .services && !call.isInProcess { try behavior.allocate(&write, reader: reader, view: view) }
            let existing: JSON? = reader.get(call.gvr, namespace: call.namespace, name: call.name)
            var refusal = Status.alreadyExists(call.gvr, call.name, isBeingDeleted: existing?.isBeingDeleted == true)
            refusal.warnings = write.warnings + behavior.warnings(write)
            throw refusal
        }
        // Allocates, for example, a Service's addresses. It adds conditions to `write.guards` and further writes to
        // `write.effects`, which both go into the transaction.
        try behavior.allocate(&write, reader: reader, view: view)
        write.warnings += behavior.warnings(write) + policy.admission.warnings(write, reader: reader)
        write.object = schema.withZeroFields(write.object, as: call.resource.kind)
        var outcome = WriteOutcome.of(write.object, call.resource.kind, write.warnings)
        outcome.object["metadata", "managedFields"] = admission.owners.tree
        try Self.checkDepth(outcome.object, replacing: nil)
        let value = encodedWithinLimit(&outcome.object, call, view)
        outcome.isCreated = true
        let charge = try quotaCharge(write, view)
        if call.isDryRun {
            outcome.object["metadata", "resourceVersion"] = nil
            // A plan without a transaction.
            return .answer(outcome, admission.annotations)
        }
        let guards = [.absent(call.key)] + namespaceGuard(call, view) + write.guards
        return WritePlan(
            txn: Txn(compares: guards, success: [.put(call.key, value, lease: call.lease)] + write.effects),
            outcome: outcome, charge: charge, annotations: admission.annotations,
            unconverted: unconverted(outcome.object, call))
    }

    /// Returns a guard that fails if the Namespace has changed since admission saw it, for example by being deleted.
    private func namespaceGuard(_ call: WriteCall, _ view: KVView) -> [Compare] {
        guard let namespace = call.namespace else { return [] }
        let key = StoreKey.object(.namespaces, namespace: nil, name: namespace)
        return [.modRevision(of: key, is: view.get(key)?.modRevision ?? .zero)]
    }

    /// Refuses an object that its readers might not parse. One that is stored already may keep its depth.
    static func checkDepth(_ object: JSON, replacing old: JSON?) throws(StatusError) {
        let depth: Int = object.depth
        guard depth > JSON.storedDepthMax, depth > (old?.depth ?? 0) else { return }
        throw Status.badRequest("the object exceeded max depth: \(depth) levels, limit is \(JSON.storedDepthMax)")
    }

    func throwIfInvalid(_ errors: [FieldError], _ call: WriteCall, _ write: WriteRequest) throws(StatusError) {
        if errors.isEmpty { return }
        // Errors about an Event of `events.k8s.io` name the core kind.
        let isEvent = write.kind.group == EventConversion.group
        let kind = isEvent ? GroupVersionKind("", "v1", write.kind.kind) : write.kind
        var refusal = Status.invalid(kind, call.name, errors)
        refusal.warnings = write.warnings
        throw refusal
    }
}

extension JSON {
    /// The object with kind, apiVersion and metadata first, and the metadata in Kubernetes' order.
    func ordered(_ kind: GroupVersionKind) -> JSON {
        var members: [JSONObject.Member] = [
            .init(key: "kind", value: .string(kind.kind)), .init(key: "apiVersion", value: .string(kind.apiVersion))
        ]
        let metadata = self["metadata"]?.object ?? [:]
        var sorted: [JSONObject.Member] = []
        for key in StoredObject.responseMetadataOrder {
            if let value = metadata[key], value != .null { sorted.append(.init(key: key, value: value)) }
        }
        members.append(.init(key: "metadata", value: .object(JSONObject(uniqueMembers: sorted))))
        for member in object ?? [:] where !["kind", "apiVersion", "metadata"].contains(member.key) {
            members.append(member)
        }
        return .object(JSONObject(uniqueMembers: members))
    }
}

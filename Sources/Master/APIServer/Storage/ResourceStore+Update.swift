// The update path, shared by PUT and PATCH: a patch is an update whose new object is derived from the stored one. An
// update that changes nothing is not written, so it triggers no watch event.
import API
import Admission
import KVCore
import Kinds
import Objects

/// Computes the new object, with warnings for the client, from the stored one, which is nil if it does not exist.
/// Throws to reject the write.
typealias Transformation = @Sendable (_ stored: JSON?) throws(StatusError) -> BodyDecoder.Decoded

extension ResourceStore {
    /// Replaces the object (or a subresource of it) with the result of `transform`.
    func update(_ original: WriteCall, _ transform: @escaping Transformation) async throws(StatusError) -> WriteOutcome
    {
        let call = await withEventLease(original)
        // `commit` runs the closure again, with a newer view, after a conflict or a webhook's response.
        return try await commit(call, reading: call) { (view) throws(StatusError) in
            guard let kv = view.get(call.key), let old = try storedObject(kv, call) else {
                return try planUpsert(call, transform, view)
            }
            let requested = try transform(old)
            var plan = try planUpdate(call.adding(requested.warnings), old: old, kv: kv, requested.object, view)
            // A patch or a subresource may take its resourceVersion from the stored object.
            plan.isConditional =
                call.attributes.verb == "update" && call.subresource.isEmpty
                && requested.object.resourceVersion == old.resourceVersion
            return plan
        }
    }

    /// Plans a PUT of an absent object, which creates it for a few kinds.
    private func planUpsert(
        _ call: WriteCall, _ transform: Transformation, _ view: KVView
    ) throws(StatusError)
        -> WritePlan
    {
        guard call.subresource.isEmpty, call.attributes.verb == "update", behavior(call).createsOnUpdate else {
            throw Status.notFound(call.gvr, call.name)
        }
        let requested = try transform(nil)
        var object = requested.object
        if let version = object["metadata", "resourceVersion"]?.string, !version.isEmpty, version != "0" {
            throw Status.notFound(call.gvr, call.name)
        }
        object["metadata", "name"] = .string(call.name)
        return try planUpsertCreate(call.adding(requested.warnings), object, view)
    }

    /// Plans the update of `old`, which is stored as `kv`, to `newObject`: preconditions, admission, validation and
    /// quota.
    func planUpdate(
        _ originalCall: WriteCall, old stored: JSON, kv: KeyValue, _ newObject: JSON, _ view: KVView
    )
        throws(StatusError) -> WritePlan
    {
        // Builds before `41be169d` stored objects without some empty fields. Adding them is no change.
        let kind: GroupVersionKind = originalCall.resource.kind
        let old: JSON = schema.withZeroFields(stored, as: kind)
        let isWholeObject: Bool = originalCall.subresource.isEmpty && originalCall.fieldSubresource == nil
        // An autoscaler of v1 repeats a part of its status in an annotation.
        let written: JSON =
            originalCall.subresource == "status"
            ? StoredForm.fromStorageVersion(StoredForm.toStorageVersion(newObject), as: kind) : newObject
        let (call, requested) = try adaptedToDefinition(originalCall, written, view)
        let behavior = behavior(call)
        try checkPreconditions(call, old: old, requested, behavior)
        let defaulted: JSON = behavior.withTimedDefaults(requested, now: call.consultation.now(now))
        let (object, duplicateWarnings) = OwnerReferences.unique(defaulted, verb: call.attributes.verb)
        let reader = reader(view)
        var write = WriteRequest(
            operation: .update, attributes: call.attributes, kind: call.resource.kind,
            object: schema.withZeroFields(Self.keepingSystemFields(object, of: old), as: kind), old: old,
            isDryRun: call.isDryRun, now: call.consultation.now(now))
        write.fieldManager = call.fieldManager
        write.warnings = call.warnings + duplicateWarnings
        // A binding or an eviction skips the kind's update rules. The server itself builds the new object, and changes
        // fields that no client may change.
        let isServerBuilt = ["binding", "eviction"].contains(call.subresource)
        if !isServerBuilt { behavior.prepareForUpdate(&write, subresource: call.subresource) }
        var admission = admission(call, .update, view)
        // A binding or an eviction leaves `managedFields` unchanged.
        admission.owners = owners(after: call, from: old, to: isServerBuilt ? old : object)
        // If admission has changed the object, the system fields and the kind's rules are applied again.
        let prepared: JSON = write.object
        if try admission.admit(&write) || write.object != prepared, !isServerBuilt {
            write.object = Self.keepingSystemFields(write.object, of: old)
            behavior.prepareForUpdate(&write, subresource: call.subresource)
        }
        if !isServerBuilt {
            try throwIfInvalid(
                behavior.validateUpdate(write, subresource: call.subresource) + Self.finalizerErrors(write)
                    + (isWholeObject ? Self.deletionMarkErrors(object, old) : []), call, write
            )
        }
        try admission.validate(&write)
        // Allocates, for example, a Service's addresses. It adds conditions to `write.guards` and further writes to
        // `write.effects`, which both go into the transaction.
        try behavior.allocate(&write, reader: reader, view: view)
        if call.subresource.isEmpty { write.warnings += behavior.warnings(write) }
        if call.subresource == "status" { write.warnings += behavior.statusWarnings(write.object) }
        write.warnings += policy.admission.warnings(write, reader: reader)
        let charge = try quotaCharge(write, view)
        var plan = planSave(call, old: old, kv: kv, write, admission.owners, behavior, view)
        try Self.checkDepth(plan.outcome.object, replacing: old)
        plan.charge = charge
        plan.annotations = admission.annotations
        return plan
    }

    /// Plans how an admitted update is stored: as a put, as no write if nothing has changed, or as a delete if it
    /// removes the last finalizer of an object that is being deleted.
    private func planSave(
        _ call: WriteCall, old: JSON, kv: KeyValue, _ write: WriteRequest, _ owners: ManagedFields,
        _ behavior: any KindBehavior, _ view: KVView
    ) -> WritePlan {
        var outcome = WriteOutcome.of(write.object, call.resource.kind, write.warnings)
        outcome.object["metadata", "managedFields"] = Self.managedFields(owners, of: outcome.object, replacing: old)
        let value = encodedWithinLimit(&outcome.object, call, view)
        let object = outcome.object
        if call.isDryRun {
            outcome.object["metadata", "resourceVersion"] = .string(old.resourceVersion)
            return .answer(outcome)
        }
        let guards: [Compare] = [.modRevision(of: call.key, is: kv.modRevision)] + write.guards
        if old.isBeingDeleted && Removal.hasNoFinalizers(object) && Removal.isGracePeriodOver(object) {
            outcome.isRemoved = true
            // The update itself is not stored, so it allocates nothing.
            return WritePlan(
                txn: Txn(
                    compares: guards,
                    success: [.delete(call.key)] + behavior.release(old, view: view)),
                outcome: outcome)
        }
        // The answer if nothing has changed. A custom resource that a webhook must convert is compared again after the
        // conversion (`unconverted`).
        var unchanged = outcome
        unchanged.object["metadata", "resourceVersion"] = .string(old.resourceVersion)
        // A value that was encrypted with an old key is rewritten even if it is unchanged.
        let isStale = view.isStale(call.key)
        if write.effects.isEmpty && !isStale
            && StoredObject.haveSameContent(value, kv.value, if: unchanged.object == old)
        {
            return .answer(unchanged)
        }
        return WritePlan(
            txn: Txn(compares: guards, success: [.put(call.key, value, lease: call.lease)] + write.effects),
            outcome: outcome, unconverted: unconverted(object, call, unchanged: isStale ? nil : (kv.value, unchanged)))
    }
}

extension WriteCall {
    fileprivate func adding(_ moreWarnings: [String]) -> WriteCall {
        if moreWarnings.isEmpty { return self }
        var call = self
        call.warnings += moreWarnings
        return call
    }
}

/// Update rules that do not access the store.
extension ResourceStore {
    /// Enforces optimistic concurrency: throws if the new object's UID or resourceVersion differs from the stored
    /// object's, or if the kind requires a resourceVersion and none is given.
    private func checkPreconditions(
        _ call: WriteCall, old: JSON, _ new: JSON, _ behavior: any KindBehavior
    ) throws(StatusError) {
        let uid = new.uid
        if !uid.isEmpty && uid != old.uid {
            // Tern's controllers and kubelets take a conflict for "the object was replaced".
            if call.attributes.verb == "patch", call.subresource.isEmpty, !call.isInProcess {
                try Self.checkIdentity(new, old, call)
            }
            let key = "/registry/\(call.gvr.resource)/\(call.namespace.map { $0 + "/" } ?? "")\(call.name)"
            throw Status.conflict(
                call.gvr, call.name,
                "StorageError: invalid object, Code: 4, Key: \(key), ResourceVersion: 0, AdditionalErrorMsg: "
                    + "Precondition failed: UID in precondition: \(uid), UID in object meta: \(old.uid)")
        }
        let version = new.resourceVersion
        if version.isEmpty || version == "0" {
            if behavior.allowsUnconditionalUpdate || !call.subresource.isEmpty { return }
            let cause = StatusCause(
                reason: "FieldValueInvalid", message: "Invalid value: 0: must be specified for an update",
                field: "metadata.resourceVersion")
            // Upstream names the resource here, not the kind.
            let kind = GroupVersionKind(call.gvr.group, call.gvr.version, call.gvr.resource)
            throw Status.invalid(kind, call.name, [cause])
        }
        if version != old.resourceVersion { throw Status.conflict(call.gvr, call.name) }
    }

    /// Restores the fields that no client may change.
    static func keepingSystemFields(_ requested: JSON, of old: JSON) -> JSON {
        var object = requested
        for key in [
            "name", "namespace", "uid", "creationTimestamp", "deletionTimestamp", "deletionGracePeriodSeconds"
        ] {
            object["metadata", key] = old["metadata", key]
        }
        for key in ["selfLink", "managedFields", "resourceVersion"] { object["metadata", key] = nil }
        if object["metadata", "generation"] == nil { object["metadata", "generation"] = old["metadata", "generation"] }
        return object
    }

    /// The errors for an update that would begin a deletion or change its grace period.
    private static func deletionMarkErrors(_ requested: JSON, _ old: JSON) -> [FieldError] {
        var issues = Issues()
        for field in (old.isBeingDeleted ? [] : ["deletionTimestamp"]) + ["deletionGracePeriodSeconds"] {
            guard let value = requested["metadata", field] else { continue }
            issues.immutable(FieldPath("metadata")[field], value, old["metadata", field])
        }
        return issues.list
    }

    /// The errors for finalizers that are added to an object that is being deleted.
    static func finalizerErrors(_ write: WriteRequest) -> [FieldError] {
        guard let old = write.old, old.isBeingDeleted else { return [] }
        let added = write.object.finalizers.filter { !old.finalizers.contains($0) }
        if added.isEmpty { return [] }
        let list = Set(added).sorted().map { Go.quote($0) }.joined(separator: ", ")
        let error = FieldError(
            reason: "FieldValueForbidden",
            message:
                "Forbidden: no new finalizers can be added if the object is being deleted, found new finalizers "
                + "[]string{\(list)}",
            field: "metadata.finalizers")
        // Upstream reports this error twice, and clients see both causes.
        return [error, error]
    }
}

// Writes the scale subresource.
import API
import Admission
import KVCore
import Objects

extension ResourceStore {
    /// Writes `spec.replicas` from the Scale that `transform` makes of the current one; answers with the new Scale.
    func updateScale(
        _ call: WriteCall, _ transform: @escaping @Sendable (JSON) throws(StatusError) -> JSON
    ) async throws(StatusError) -> WriteOutcome {
        let parentCall = call.onParentOfScale
        var outcome = try await update(parentCall) { (stored) throws(StatusError) in
            guard let object = stored else { throw Status.notFound(call.gvr, call.name) }
            let scale = try transform(Scale.of(object, call.resource))
            try Self.checkName(scale, call)
            let version = scale.resourceVersion
            let scaled = try Self.scaled(object, to: scale["spec", "replicas"]?.int ?? 0, call)
            if !version.isEmpty && version != object.resourceVersion { throw Status.conflict(call.gvr, call.name) }
            return BodyDecoder.Decoded(object: scaled)
        }
        outcome.object = Scale.of(outcome.object, call.resource)
        return outcome
    }

    /// Applies a Scale. Its manager shares the object's number of replicas with the other managers of that field.
    func applyScale(
        _ call: WriteCall, _ request: ApplyRequest, _ decoder: BodyDecoder
    ) async throws(StatusError) -> WriteOutcome {
        let config = try Self.validatedConfig(request.config, call, as: Scale.kind)
        _ = try decoder.check(config, as: Scale.kind)
        let path = Scale.replicas(call.resource)
        var outcome = try await commit(call, reading: call.onParentOfScale) {
            (view) throws(StatusError) in
            var call = call.onParentOfScale
            guard let kv = view.get(call.key), let old = try storedObject(kv, call) else {
                throw Status.notFound(call.gvr, call.name)
            }
            try Self.checkIdentity(config, old, call)
            let owners = ScaleOwners(of: old, path: path)
            var live: JSON = Self.trackedScale(of: old, call)
            live["metadata", "managedFields"] = owners.ofScale.tree
            let result = try merge(config, call, to: live, force: request.isForced, as: Scale.kind)
            call.appliedManagedFields = owners.ofObject(after: result.managers)
            let scaled = try Self.scaled(old, to: result.object["spec", "replicas"]?.int ?? 0, call)
            return try planUpdate(call, old: old, kv: kv, scaled, view)
        }
        outcome.object = Scale.of(outcome.object, call.resource)
        return outcome
    }

    /// The `managedFields` after an update of `scale`. Replicas that have no owner do not get one.
    func owners(afterScaling call: WriteCall, from old: JSON, to new: JSON) -> ManagedFields {
        let owners = ScaleOwners(of: old, path: Scale.replicas(call.resource))
        let before: ManagedFields = owners.ofScale
        guard !before.isEmpty else { return owners.ofObject(after: before) }
        let (from, to) = (Self.trackedScale(of: old, call), Self.trackedScale(of: new, call))
        return owners.ofObject(
            after: ServerSideApply(schema, kind: Scale.kind).updated(before, from: from, to: to, fieldManagerCall(call))
        )
    }

    /// The part of an object's Scale that has owners. A Scale omits 0, so scaling to 0 ends all ownership.
    private static func trackedScale(of object: JSON, _ call: WriteCall) -> JSON {
        let replicas: Int64 = object.value(at: Scale.replicas(call.resource))?.int ?? 0
        return ["spec": replicas == 0 ? [:] : ["replicas": .int(replicas)]]
    }

    private static func scaled(_ original: JSON, to replicas: Int64, _ call: WriteCall) throws(StatusError) -> JSON {
        if replicas < 0 {
            let cause = StatusCause(
                reason: "FieldValueInvalid", message: "Invalid value: \(replicas): must be greater than or equal to 0",
                field: "spec.replicas")
            throw Status.invalid(Scale.kind, call.name, [cause])
        }
        var object = original
        // The path is `spec.replicas`, or a custom resource's `specReplicasPath`.
        object.setValue(.int(replicas), at: Scale.replicas(call.resource))
        return call.resource.custom?.converted(object) ?? object
    }
}

extension WriteCall {
    /// A write to `scale` is an update of the whole object, but `managedFields` attributes it to `scale`.
    fileprivate var onParentOfScale: WriteCall {
        var call = self
        call.subresource = ""
        call.fieldSubresource = "scale"
        return call
    }
}

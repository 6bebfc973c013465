// Server-side apply of an object or of one of its subresources.
import API
import Admission
import KVCore
import Objects

/// A configuration that a client applies.
struct ApplyRequest: Sendable {
    var config: JSON
    var isForced: Bool
}

extension ResourceStore {
    /// Merges a configuration into the object, which is created when it is absent.
    func apply(
        _ original: WriteCall, _ request: ApplyRequest, _ decoder: BodyDecoder
    ) async throws(StatusError)
        -> WriteOutcome
    {
        let call = await withEventLease(original)
        if call.subresource == "scale" { return try await applyScale(call, request, decoder) }
        let config = try Self.validatedConfig(request.config, call, as: call.resource.kind)
        // `commit` runs the closure again, with a newer view, after a conflict or a webhook's response.
        let outcome = try await commit(call, reading: call) { (view) throws(StatusError) in
            var (call, decoder) = (call, decoder)
            decoder.keepsRefusedNulls = true
            guard let kv = view.get(call.key), let old = try storedObject(kv, call) else {
                return try planApplyCreate(call, config, decoder, view)
            }
            try Self.checkIdentity(config, old, call)
            let result = try merge(config, call, to: old, force: request.isForced)
            let object = try Self.decodePatched(result.object, call.resource.kind, decoder).object
            call.appliedManagedFields = result.managers
            return try planUpdate(call, old: old, kv: kv, object, view)
        }
        if call.gvr == .pods && outcome.isCreated && !call.isDryRun { journal.record(.create, outcome.object, call) }
        return outcome
    }

    static func validatedConfig(
        _ original: JSON, _ call: WriteCall, as expectedKind: GroupVersionKind
    ) throws(StatusError) -> JSON {
        var config = original
        let kind = GroupVersionKind(apiVersion: config.apiVersion, kind: config.kind)
        if kind.kind.isEmpty || kind.version.isEmpty {
            throw Status.badRequest("invalid object type: \(kind.group)/\(kind.version), Kind=\(kind.kind)")
        }
        guard kind == expectedKind else {
            throw Status.badRequest("\(kind.kind) in version \(Go.quote(kind.version)) does not match the request path")
        }
        if config["metadata", "managedFields"]?.array != nil {
            throw Status.badRequest("metadata.managedFields must be nil")
        }
        if !config.resourceVersion.isEmpty, UInt64(config.resourceVersion) == nil {
            throw Status.badRequest("metadata.resourceVersion must be a number: \(Go.quote(config.resourceVersion))")
        }
        try checkName(config, call)
        config["metadata", "name"] = .string(call.name)
        return config
    }

    static func checkIdentity(_ config: JSON, _ old: JSON, _ call: WriteCall) throws(StatusError) {
        let version = config.resourceVersion
        if !version.isEmpty && version != old.resourceVersion { throw Status.conflict(call.gvr, call.name) }
        if !config.uid.isEmpty && config.uid != old.uid {
            var issues: Issues = Issues()
            issues.invalid("metadata.uid", .string(config.uid), "field is immutable")
            throw Status.invalid(call.resource.kind, call.name, issues.list)
        }
    }

    /// Plans the apply of an object that does not exist yet.
    private func planApplyCreate(
        _ original: WriteCall, _ config: JSON, _ decoder: BodyDecoder, _ view: KVView
    ) throws(StatusError) -> WritePlan {
        guard original.subresource.isEmpty else { throw Status.notFound(original.gvr, original.name) }
        if !config.uid.isEmpty {
            throw Status.conflict(
                original.gvr, original.name,
                "uid mismatch: the provided object specified uid \(config.uid), and no existing object was found")
        }
        let result = try merge(config, original, to: nil, force: false)
        var call = original
        call.appliedManagedFields = result.managers
        call.bringsLabels = !config.labels.isEmpty
        return try planUpsertCreate(call, try decoder.check(result.object, as: call.resource.kind).object, view)
    }

    /// Merges the configuration into the live object. If that has no `managedFields`, they are derived from its content.
    func merge(
        _ config: JSON, _ call: WriteCall, to live: JSON?, force: Bool, as kind: GroupVersionKind? = nil
    ) throws(StatusError) -> ServerSideApply.Result {
        let (merger, context) = (ServerSideApply(schema, kind: kind ?? call.resource.kind), fieldManagerCall(call))
        var owners = ManagedFields(live?["metadata", "managedFields"]) ?? ManagedFields()
        if let live, owners.isEmpty { owners = merger.initialManagedFields(live, context) }
        return try merger.apply(config, to: live, owners, context, force: force)
    }
}

// Server-side apply, and the tracking of `managedFields` in ordinary writes. Field managers are tracked only for
// objects that have been applied, by server-side apply or by `kubectl apply`. Other objects have no `managedFields`.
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
    /// The field manager of client-side `kubectl apply`. Its writes are tracked, to allow a later switch to server-side
    /// apply.
    static let clientSideApply = "kubectl-client-side-apply"

    /// Merges a configuration into the object, which is created when it is absent.
    func apply(
        _ original: WriteCall, _ request: ApplyRequest, _ decoder: BodyDecoder
    ) async throws(StatusError)
        -> WriteOutcome
    {
        let call = await withEventLease(original)
        if call.subresource == "scale" { throw Status.unsupportedPatchType() }
        let config = try Self.validatedConfig(request.config, call)
        // `commit` runs the closure again, with a newer view, after a conflict or a webhook's response.
        let outcome = try await commit(call.fence, call.consultation, reading: call) { (view) throws(StatusError) in
            var call = call
            guard let kv = view.get(call.key), let old = try storedObject(kv, call) else {
                return try planApplyCreate(call, config, decoder, view)
            }
            try Self.checkIdentity(config, old, call)
            let result = try merge(config, call, to: old, force: request.isForced)
            let object = try Self.decodePatched(result.object, call.resource.kind, decoder).object
            call.appliedManagedFields = .some(result.managers)
            return try planUpdate(call, old: old, kv: kv, object, view)
        }
        if call.gvr == .pods && outcome.isCreated && !call.isDryRun { journal.record(.create, outcome.object, call) }
        return outcome
    }

    private static func validatedConfig(_ original: JSON, _ call: WriteCall) throws(StatusError) -> JSON {
        var config = original
        let kind = GroupVersionKind(apiVersion: config.apiVersion, kind: config.kind)
        if kind.kind.isEmpty || kind.version.isEmpty {
            throw Status.badRequest("invalid object type: \(kind.group)/\(kind.version), Kind=\(kind.kind)")
        }
        guard kind == call.resource.kind else {
            throw Status.badRequest("\(kind.kind) in version \(Go.quote(kind.version)) does not match the request path")
        }
        if !(config["metadata", "managedFields"]?.elements ?? []).isEmpty {
            throw Status.badRequest("metadata.managedFields must be nil")
        }
        try checkName(config, call)
        config["metadata", "name"] = .string(call.name)
        return config
    }

    private static func checkIdentity(_ config: JSON, _ old: JSON, _ call: WriteCall) throws(StatusError) {
        let version = config.resourceVersion
        if !version.isEmpty && version != old.resourceVersion { throw Status.conflict(call.gvr, call.name) }
        if !config.uid.isEmpty && config.uid != old.uid {
            throw Status.conflict(
                call.gvr, call.name,
                "uid mismatch: the provided object specified uid \(config.uid), and the existing object has \(old.uid)")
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
        call.appliedManagedFields = .some(result.managers)
        return try planUpsertCreate(call, try decoder.check(result.object, as: call.resource.kind).object, view)
    }

    private func merge(
        _ config: JSON, _ call: WriteCall, to live: JSON?, force: Bool
    ) throws(StatusError) -> ServerSideApply.Result {
        let merger = ServerSideApply(schema, kind: call.resource.kind)
        let owners = live.map { self.owners(of: $0, call, merger) } ?? ManagedFields()
        return try merger.apply(config, to: live, owners, fieldManagerCall(call), force: force)
    }

    /// The field owners of the live object. If it has no `managedFields` yet, they are derived from its content.
    private func owners(of live: JSON, _ call: WriteCall, _ merger: ServerSideApply) -> ManagedFields {
        guard let existing = ManagedFields(live["metadata", "managedFields"]), !existing.isEmpty else {
            return merger.initialManagedFields(live, hasStatus: hasStatus(call))
        }
        return existing
    }

    private func hasStatus(_ call: WriteCall) -> Bool { call.resource.subresource("status") != nil }

    private func fieldManagerCall(_ call: WriteCall) -> ServerSideApply.WriteContext {
        ServerSideApply.WriteContext(
            manager: call.fieldManager, subresource: call.fieldSubresource ?? call.subresource,
            hasStatus: hasStatus(call), now: Timestamp.text(call.consultation.now(now)))
    }

    /// The `managedFields` after an ordinary write; nil if none are tracked.
    /// `old` is nil for a creation.
    func owners(after call: WriteCall, from old: JSON?, to new: JSON) -> ManagedFields? {
        if let appliedManagedFields = call.appliedManagedFields { return appliedManagedFields }
        let existing = ManagedFields(old?["metadata", "managedFields"]) ?? ManagedFields()
        var owners = existing
        // The client has changed `managedFields` itself. An empty or unreadable value ends the tracking.
        if let requested = new["metadata", "managedFields"], requested != old?["metadata", "managedFields"] {
            guard let replacement = ManagedFields(requested), !replacement.isEmpty else { return nil }
            owners = replacement
        }
        guard !owners.isEmpty || call.fieldManager == Self.clientSideApply else { return nil }
        return ServerSideApply(schema, kind: call.resource.kind).updated(
            owners, from: old, to: new, fieldManagerCall(call))
    }
}

// Server-side apply, and the tracking of `managedFields` in ordinary writes. Field managers are tracked only for
// objects that have been applied, by server-side apply or by `kubectl apply`. Other objects have no `managedFields`.
import API
import Admission
import KVCore
import Objects

/// A configuration that a client applies.
struct Application: Sendable {
    var config: JSON
    var isForced: Bool
}

extension ResourceStore {
    /// The field manager of client-side `kubectl apply`. Its writes are tracked, to allow a later switch to server-side
    /// apply.
    static let clientSideApply = "kubectl-client-side-apply"

    /// Merges a configuration into the object, which is created when it is absent.
    func apply(
        _ given: WriteCall, _ application: Application, _ decoder: BodyDecoder
    ) async throws(StatusError)
        -> WriteOutcome
    {
        let call = await leased(given)
        if call.subresource == "scale" { throw Status.unsupportedPatchType() }
        let config = try Self.checkedConfig(application.config, call)
        let outcome = try await commit(call.fence, call.consultation, reading: call) { (view) throws(StatusError) in
            var call = call
            guard let kv = view.get(call.key), let old = try current(kv, call) else {
                return try planApplyCreate(call, config, decoder, view)
            }
            try Self.checkIdentity(config, old, call)
            let result = try apply(config, call, to: old, force: application.isForced)
            let object = try Self.decodePatched(result.object, call.resource.kind, decoder).object
            call.managed = .some(result.managers)
            return try planUpdate(call, old: old, kv: kv, object, view)
        }
        if call.gvr == .pods && outcome.isCreated && !call.isDryRun { journal.note(.create, outcome.object, call) }
        return outcome
    }

    private static func checkedConfig(_ given: JSON, _ call: WriteCall) throws(StatusError) -> JSON {
        var config = given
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

    private func planApplyCreate(
        _ given: WriteCall, _ config: JSON, _ decoder: BodyDecoder, _ view: KVView
    ) throws(StatusError) -> WritePlan {
        guard given.subresource.isEmpty else { throw Status.notFound(given.gvr, given.name) }
        if !config.uid.isEmpty {
            throw Status.conflict(
                given.gvr, given.name,
                "uid mismatch: the provided object specified uid \(config.uid), and no existing object was found")
        }
        let result = try apply(config, given, to: nil, force: false)
        var call = given
        call.managed = .some(result.managers)
        return try planUpsertCreate(call, try decoder.check(result.object, as: call.resource.kind).object, view)
    }

    private func apply(
        _ config: JSON, _ call: WriteCall, to live: JSON?, force: Bool
    ) throws(StatusError) -> ServerSideApply.Result {
        let rules = ServerSideApply(schema, kind: call.resource.kind)
        let owners = live.map { self.owners(of: $0, call, rules) } ?? ManagedFields()
        return try rules.apply(config, to: live, owners, fieldCall(call), force: force)
    }

    private func owners(of live: JSON, _ call: WriteCall, _ rules: ServerSideApply) -> ManagedFields {
        guard let found = ManagedFields(live["metadata", "managedFields"]), !found.isEmpty else {
            return rules.first(live, hasStatus: hasStatus(call))
        }
        return found
    }

    private func hasStatus(_ call: WriteCall) -> Bool { call.resource.subresource("status") != nil }

    private func fieldCall(_ call: WriteCall) -> ServerSideApply.Call {
        ServerSideApply.Call(
            manager: call.fieldManager, subresource: call.fieldSubresource ?? call.subresource,
            hasStatus: hasStatus(call), now: Timestamp.text(call.consultation.now(now)))
    }

    /// The `managedFields` after an ordinary write; nil if none are tracked.
    func owners(after call: WriteCall, from old: JSON?, to new: JSON) -> ManagedFields? {
        if let managed = call.managed { return managed }
        let existing = ManagedFields(old?["metadata", "managedFields"]) ?? ManagedFields()
        var owners = existing
        if let given = new["metadata", "managedFields"], given != old?["metadata", "managedFields"] {
            guard let changed = ManagedFields(given), !changed.isEmpty else { return nil }
            owners = changed
        }
        guard !owners.isEmpty || call.fieldManager == Self.clientSideApply else { return nil }
        return ServerSideApply(schema, kind: call.resource.kind).updated(owners, from: old, to: new, fieldCall(call))
    }
}

// Writes of custom resources whose versions a webhook converts. A plan is synchronous and calls no webhook: the stored
// object is converted before the plan runs, and the new one after it, before the transaction is proposed. Deletions
// change the object in its stored version, so that they work without the webhook.
import API
import Access
import KVCore
import Objects

/// A new object that a webhook must still convert to the storage version.
struct UnconvertedObject: Sendable {
    var object: JSON
    var call: WriteCall
    /// The currently stored value, and the outcome to return without a write if the converted object equals that value.
    var unchanged: (value: [UInt8], outcome: WriteOutcome)?
}

extension ResourceStore {
    private func hasConversionWebhook(_ call: WriteCall) -> Bool { call.resource.custom?.traits.webhook != nil }

    /// Converts the object that a plan over `view` will read. Does nothing for kinds without a webhook.
    func convertStoredObject(_ call: WriteCall?, _ view: KVView) async throws(StatusError) {
        guard let call, hasConversionWebhook(call), let item = storedItem(call, view) else { return }
        _ = try await converter.convert([item], to: call.resource, schema, view)
    }

    private func storedItem(_ call: WriteCall, _ view: KVView) -> StoredItem? {
        view.get(call.key).flatMap { kv in
            StoredObject(kv.value, revision: kv.modRevision).map { StoredItem(key: call.key, stored: $0) }
        }
    }

    /// The stored object in the version of the write; nil if it is damaged. Throws if it cannot be decrypted, or if
    /// `convertStoredObject` did not convert it.
    func storedObject(_ kv: KeyValue, _ call: WriteCall) throws(StatusError) -> JSON? {
        if kv.isEncrypted { throw Refusals.unreadable(kv, store.opener) }
        guard let stored = StoredObject(kv.value, revision: kv.modRevision) else { return nil }
        guard let converted = converter.cached(StoredItem(key: kv.key, stored: stored), as: call.resource) else {
            throw Self.needsConversion
        }
        return converted.tree(call.resource)
    }

    /// Thrown by a plan that lacks a conversion.
    static let needsConversion = Status.serviceUnavailable(
        "the object changed while it was converted to another version; please try again", retryAfterSeconds: 1)

    /// Returns the call, changed to the API version in which its object is stored. This avoids a conversion webhook.
    func inStoredVersion(_ call: WriteCall, _ view: KVView) -> WriteCall {
        guard hasConversionWebhook(call), let kv = view.get(call.key) else { return call }
        var storedCall = call
        storedCall.resource = storedVersion(of: kv, call.resource, view)
        return storedCall
    }

    /// The version in which an object is stored, if a webhook converts the kind; otherwise the given one.
    func storedVersion(of kv: KeyValue, _ resource: ResourceSchema, _ view: KVView) -> ResourceSchema {
        guard let traits = resource.custom?.traits, traits.webhook != nil,
            let stored = StoredObject(kv.value, revision: kv.modRevision)
        else { return resource }
        let name = GroupVersionResource(resource.group, traits.version(of: stored), resource.plural)
        return catalogue.resource(name, in: view) ?? resource
    }

    /// The value to store for an object in the version of the call.
    func encoded(_ object: JSON, _ call: WriteCall, _ view: KVView) -> [UInt8] {
        let traits = call.resource.custom?.traits
        // With a webhook, the value has the call's version; `inStorageVersion` converts it later if necessary.
        // Without one, it needs no conversion and is labelled with the CRD's storage version.
        let value = StoredObject.encode(
            object, version: traits.map { $0.webhook == nil ? $0.storageVersion : $0.version })
        // Only CRDs are compressed, and only if all members of the store can read that.
        return call.gvr == Definition.resource && view.allowsCompressedValues ? StoredObject.compressed(value) : value
    }

    /// The webhook conversion that a new object needs before it is stored, if any.
    func unconverted(
        _ object: JSON, _ call: WriteCall, unchanged: (value: [UInt8], outcome: WriteOutcome)? = nil
    ) -> UnconvertedObject? {
        guard let traits = call.resource.custom?.traits, traits.webhook != nil, traits.version != traits.storageVersion
        else { return nil }
        return UnconvertedObject(object: object, call: call, unchanged: unchanged)
    }

    /// The plan with its new object converted to the CRD's storage version, in which all new values are written. The
    /// "stored version" of an existing object may be an earlier storage version.
    func inStorageVersion(_ plan: WritePlan, _ view: KVView) async throws(StatusError) -> WritePlan {
        guard let pending = plan.unconverted, var txn = plan.txn, let traits = pending.call.resource.custom?.traits
        else {
            return plan
        }
        let name = GroupVersionResource(pending.call.gvr.group, traits.storageVersion, pending.call.gvr.resource)
        guard let storage = catalogue.resource(name, in: view) else { throw Status.unknownResource() }
        let objects = try await converter.convert([pending.object], to: storage, view)
        let value = StoredObject.encode(objects.first ?? .null, version: traits.storageVersion)
        // A single operation means that the transaction writes nothing but the object.
        if let unchanged = pending.unchanged, unchanged.value == value, txn.success.count == 1 {
            return .answer(unchanged.outcome)
        }
        txn.success = txn.success.map { op in
            guard case .put(var request) = op, request.key == pending.call.key else { return op }
            request.value = value
            return .put(request)
        }
        var convertedPlan = plan
        convertedPlan.txn = txn
        convertedPlan.unconverted = nil
        return convertedPlan
    }

    /// The object of an answer, in the version of the client's request.
    func inRequestedVersion(_ outcome: WriteOutcome, _ call: WriteCall) async throws(StatusError) -> WriteOutcome {
        guard hasConversionWebhook(call), outcome.object.kind == call.resource.kind.kind,
            outcome.object.apiVersion != call.resource.kind.apiVersion
        else { return outcome }
        var result = outcome
        result.object = try await converter.convert([outcome.object], to: call.resource, store.view()).first ?? .null
        return result
    }
}

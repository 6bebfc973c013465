// All admission webhooks and policies of the cluster at one revision, in compiled form. The registry caches which of
// them can match each `RequestShape`, so a request that matches none costs only one lookup.
import API
import KVCore
import KVReplica
import Kinds
import Objects
import Synchronization

package final class AdmissionRegistry: Sendable {
    /// The webhooks and policies whose rules match a kind of request. Names, labels and conditions are checked for each
    /// request.
    package struct Candidates: Sendable {
        var mutatingWebhooks: [Webhook] = []
        var validatingWebhooks: [Webhook] = []
        var mutatingPolicies: [MutatingPolicy] = []
        var validatingPolicies: [ValidatingPolicy] = []

        var isEmpty: Bool {
            mutatingWebhooks.isEmpty && validatingWebhooks.isEmpty && mutatingPolicies.isEmpty
                && validatingPolicies.isEmpty
        }
    }

    /// Indirect, because each change copies the list of all.
    fileprivate indirect enum Compiled: Sendable {
        case mutatingWebhooks([Webhook])
        case validatingWebhooks([Webhook])
        case mutatingPolicy(MutatingPolicy)
        case validatingPolicy(ValidatingPolicy)
        case mutatingBinding(PolicyBinding)
        case validatingBinding(PolicyBinding)
    }

    private struct MatchCache {
        /// The table of served resources for which `byShape` was computed. A new table empties the cache.
        var schema: SchemaTable?
        var byShape: [RequestShape: Candidates] = [:]
    }

    private static let kinds = [
        "MutatingWebhookConfiguration", "ValidatingWebhookConfiguration", "MutatingAdmissionPolicy",
        "ValidatingAdmissionPolicy", "MutatingAdmissionPolicyBinding", "ValidatingAdmissionPolicyBinding"
    ]

    fileprivate static let prefix: String = "/registry/\(KindTable.admissionGroup)/"

    /// The revision up to which the store was read.
    let revision: Revision
    private let cursor: ChangeCursor
    /// Ordered by key.
    private let objects: [(key: Key, compiled: Compiled)]
    private let all: Candidates
    private let cache = Mutex(MatchCache())

    /// Reuses the compiled form of objects that have not changed since `previous`.
    init(_ view: KVView, _ schema: SchemaTable, after previous: AdmissionRegistry?) {
        var (cursor, objects) = (previous?.cursor ?? ChangeCursor(), previous?.objects ?? [])
        let kinds: [(kind: GroupVersionKind, keys: KeyRange)] = Self.kinds.compactMap { name in
            let kind: GroupVersionKind = GroupVersionKind(KindTable.admissionGroup, "v1", name)
            return schema.resource(kind: kind).map { (kind, .prefix(Key(StoreKey.prefix($0.resource)))) }
        }
        for key in cursor.advance(to: view, prefix: Key(Self.prefix)) {
            guard let kind = kinds.first(where: { $0.keys.contains(key) })?.kind else { continue }
            // The keys of a first reading arrive in order.
            let place: Int =
                objects.last.map { $0.key < key } ?? true ? objects.count : objects.prefix { $0.key < key }.count
            if place < objects.count, objects[place].key == key { objects.remove(at: place) }
            if let kv = view.get(key), let json = StoredObject(kv.value, revision: kv.modRevision)?.tree(kind) {
                objects.insert((key, Compiled(json)), at: place)
            } else if view.stored(key) != nil {
                // The encryption key may arrive later.
                cursor.reportAgain(key)
            }
        }
        (revision, self.cursor, self.objects) = (view.revision, cursor, objects)
        all = Self.combined(objects.map(\.compiled))
    }

    /// Combines the compiled webhooks and policies, sorted by name. Policies without a binding are left out.
    private static func combined(_ objects: [Compiled]) -> Candidates {
        var all = Candidates()
        var mutatingBindings: [String: [PolicyBinding]] = [:]
        var validatingBindings: [String: [PolicyBinding]] = [:]
        for object in objects {
            switch object {
            case .mutatingWebhooks(let webhooks): all.mutatingWebhooks += webhooks
            case .validatingWebhooks(let webhooks): all.validatingWebhooks += webhooks
            case .mutatingBinding(let binding): mutatingBindings[binding.policy, default: []].append(binding)
            case .validatingBinding(let binding): validatingBindings[binding.policy, default: []].append(binding)
            case .mutatingPolicy, .validatingPolicy: break
            }
        }
        if mutatingBindings.isEmpty && validatingBindings.isEmpty { return all }
        for object in objects {
            if case .mutatingPolicy(var policy) = object, let bindings = mutatingBindings[policy.common.name] {
                policy.bindings = bindings
                all.mutatingPolicies.append(policy)
            }
            if case .validatingPolicy(var policy) = object, let bindings = validatingBindings[policy.common.name] {
                policy.bindings = bindings
                all.validatingPolicies.append(policy)
            }
        }
        return all
    }

    /// The webhooks and policies that can match the request; nil if there are none.
    package func candidates(_ request: RequestShape, _ schema: SchemaTable) -> Candidates? {
        // Admission configurations skip all webhooks and policies, so that a broken one can be repaired.
        if all.isEmpty || request.resource.group == KindTable.admissionGroup { return nil }
        let candidates = cache.withLock { cache -> Candidates in
            if cache.schema !== schema { cache = MatchCache(schema: schema) }
            if let cached = cache.byShape[request] { return cached }
            let computed = computeCandidates(request, schema)
            cache.byShape[request] = computed
            return computed
        }
        return candidates.isEmpty ? nil : candidates
    }

    private func computeCandidates(_ request: RequestShape, _ schema: SchemaTable) -> Candidates {
        func canMatch(_ criteria: MatchCriteria) -> Bool { criteria.match(request, name: nil, schema) != nil }
        // Policies never see token and access reviews: a broad one would lock out whatever delegates its checks.
        let isReview = ["authentication.k8s.io", "authorization.k8s.io"].contains(request.resource.group)
        return Candidates(
            mutatingWebhooks: all.mutatingWebhooks.filter { canMatch($0.criteria) },
            validatingWebhooks: all.validatingWebhooks.filter { canMatch($0.criteria) },
            mutatingPolicies: request.operation == .delete || isReview
                ? [] : all.mutatingPolicies.filter { canMatch($0.common.criteria) },
            validatingPolicies: isReview ? [] : all.validatingPolicies.filter { canMatch($0.common.criteria) })
    }
}

extension AdmissionRegistry.Compiled {
    init(_ json: JSON) {
        switch json.kind {
        case "MutatingWebhookConfiguration": self = .mutatingWebhooks(Webhook.all(json))
        case "ValidatingWebhookConfiguration": self = .validatingWebhooks(Webhook.all(json))
        case "MutatingAdmissionPolicy": self = .mutatingPolicy(MutatingPolicy(json))
        case "ValidatingAdmissionPolicy": self = .validatingPolicy(ValidatingPolicy(json))
        case "MutatingAdmissionPolicyBinding": self = .mutatingBinding(PolicyBinding(json))
        default: self = .validatingBinding(PolicyBinding(json))
        }
    }
}

/// The current registry, rebuilt by the first request after a change.
package final class LiveAdmissionRegistry: Sendable {
    /// Tracks the revision of the last change to any admission configuration.
    private let changes = ChangeStamp(prefix: AdmissionRegistry.prefix)
    private let registry = Mutex<AdmissionRegistry?>(nil)

    package init() {}

    /// Returns a registry that is at least as new as the view.
    package func current(_ view: KVView, _ schema: SchemaTable) -> AdmissionRegistry {
        let lastChange = changes.stamp(in: view)
        return registry.withLock { registry in
            if let registry, registry.revision >= lastChange { return registry }
            let rebuilt = AdmissionRegistry(view, schema, after: registry)
            registry = rebuilt
            return rebuilt
        }
    }

    /// Whether no webhook or policy can match a create or an update of a namespaced resource. This compiles nothing
    /// and waits for no lock, so it is false after a change until a write has called `current`.
    package func ignores(
        _ resource: GroupVersionResource, subresource: String, _ view: KVView, _ schema: SchemaTable
    ) -> Bool {
        guard let compiled = registry.withLockIfAvailable({ $0 }) ?? nil, compiled.revision >= changes.stamp(in: view)
        else { return false }
        return [WriteRequest.Operation.create, .update].allSatisfy { operation in
            let shape: RequestShape = RequestShape(operation, resource, subresource: subresource, isInNamespace: true)
            return compiled.candidates(shape, schema) == nil
        }
    }
}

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
    package struct Choice: Sendable {
        var mutatingWebhooks: [Webhook] = []
        var validatingWebhooks: [Webhook] = []
        var mutatingPolicies: [MutatingPolicy] = []
        var validatingPolicies: [ValidatingPolicy] = []

        var isEmpty: Bool {
            mutatingWebhooks.isEmpty && validatingWebhooks.isEmpty && mutatingPolicies.isEmpty
                && validatingPolicies.isEmpty
        }
    }

    fileprivate enum Compiled: Sendable {
        case mutatingWebhooks([Webhook])
        case validatingWebhooks([Webhook])
        case mutatingPolicy(MutatingPolicy)
        case validatingPolicy(ValidatingPolicy)
        case mutatingBinding(PolicyBinding)
        case validatingBinding(PolicyBinding)
    }

    private struct Known {
        var schema: SchemaTable?
        var choices: [RequestShape: Choice] = [:]
    }

    private static let kinds = [
        "MutatingWebhookConfiguration", "ValidatingWebhookConfiguration", "MutatingAdmissionPolicy",
        "ValidatingAdmissionPolicy", "MutatingAdmissionPolicyBinding", "ValidatingAdmissionPolicyBinding"
    ]

    /// The revision up to which the store was read.
    let revision: Revision
    private let objects: [Key: (revision: Revision, compiled: Compiled)]
    private let all: Choice
    private let known = Mutex(Known())

    /// Reuses the compiled form of objects that have not changed since `previous`.
    init(_ view: KVView, _ schema: SchemaTable, after previous: AdmissionRegistry?) {
        var objects: [Key: (revision: Revision, compiled: Compiled)] = [:]
        var order: [Compiled] = []
        for kind in Self.kinds.map({ GroupVersionKind(KindTable.admissionGroup, "v1", $0) }) {
            guard let resource = schema.resource(kind: kind)?.resource else { continue }
            view.forEach(.prefix(Key(StoreKey.prefix(resource)))) { kv in
                if let same = previous?.objects[kv.key], same.revision == kv.modRevision {
                    objects[kv.key] = same
                } else if let tree = StoredObject(kv.value, revision: kv.modRevision)?.tree(kind) {
                    objects[kv.key] = (kv.modRevision, Compiled(tree))
                }
                if let one = objects[kv.key] { order.append(one.compiled) }
                return true
            }
        }
        revision = view.revision
        self.objects = objects
        all = Self.joined(order)
    }

    /// Combines the compiled webhooks and policies, sorted by name. Policies without a binding are left out.
    private static func joined(_ objects: [Compiled]) -> Choice {
        var all = Choice()
        var mutating: [String: [PolicyBinding]] = [:]
        var validating: [String: [PolicyBinding]] = [:]
        for object in objects {
            switch object {
            case .mutatingWebhooks(let webhooks): all.mutatingWebhooks += webhooks
            case .validatingWebhooks(let webhooks): all.validatingWebhooks += webhooks
            case .mutatingPolicy(let policy): all.mutatingPolicies.append(policy)
            case .validatingPolicy(let policy): all.validatingPolicies.append(policy)
            case .mutatingBinding(let binding): mutating[binding.policy, default: []].append(binding)
            case .validatingBinding(let binding): validating[binding.policy, default: []].append(binding)
            }
        }
        for i in all.mutatingPolicies.indices {
            all.mutatingPolicies[i].bindings = mutating[all.mutatingPolicies[i].head.name] ?? []
        }
        for i in all.validatingPolicies.indices {
            all.validatingPolicies[i].bindings = validating[all.validatingPolicies[i].head.name] ?? []
        }
        all.mutatingPolicies.removeAll { $0.bindings.isEmpty }
        all.validatingPolicies.removeAll { $0.bindings.isEmpty }
        return all
    }

    /// The webhooks and policies that can match the request; nil if there are none.
    package func choice(_ request: RequestShape, _ schema: SchemaTable) -> Choice? {
        if all.isEmpty || request.resource.group == KindTable.admissionGroup { return nil }
        let choice = known.withLock { known -> Choice in
            if known.schema !== schema { known = Known(schema: schema) }
            if let found = known.choices[request] { return found }
            let made = choose(request, schema)
            known.choices[request] = made
            return made
        }
        return choice.isEmpty ? nil : choice
    }

    private func choose(_ request: RequestShape, _ schema: SchemaTable) -> Choice {
        func fits(_ criteria: MatchCriteria) -> Bool { criteria.match(request, name: nil, schema) != nil }
        return Choice(
            mutatingWebhooks: all.mutatingWebhooks.filter { fits($0.criteria) },
            validatingWebhooks: all.validatingWebhooks.filter { fits($0.criteria) },
            mutatingPolicies: request.operation == .delete
                ? [] : all.mutatingPolicies.filter { fits($0.head.criteria) },
            validatingPolicies: all.validatingPolicies.filter { fits($0.head.criteria) })
    }
}

extension AdmissionRegistry.Compiled {
    init(_ tree: JSON) {
        switch tree.kind {
        case "MutatingWebhookConfiguration": self = .mutatingWebhooks(Webhook.all(tree))
        case "ValidatingWebhookConfiguration": self = .validatingWebhooks(Webhook.all(tree))
        case "MutatingAdmissionPolicy": self = .mutatingPolicy(MutatingPolicy(tree))
        case "ValidatingAdmissionPolicy": self = .validatingPolicy(ValidatingPolicy(tree))
        case "MutatingAdmissionPolicyBinding": self = .mutatingBinding(PolicyBinding(tree))
        default: self = .validatingBinding(PolicyBinding(tree))
        }
    }
}

/// The current registry, rebuilt by the first request after a change.
package final class LiveAdmissionRegistry: Sendable {
    package let changes = ChangeStamp(prefix: "/registry/\(KindTable.admissionGroup)/")
    private let registry = Mutex<AdmissionRegistry?>(nil)

    package init() {}

    /// Returns a registry that is at least as new as the view.
    package func current(_ view: KVView, _ schema: SchemaTable) -> AdmissionRegistry {
        let changed = changes.stamp
        return registry.withLock { registry in
            if let registry, registry.revision >= view.revision { return registry }
            if let registry, let changed, registry.revision.rawValue >= changed { return registry }
            let made = AdmissionRegistry(view, schema, after: registry)
            registry = made
            return made
        }
    }
}

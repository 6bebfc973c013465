// The NetworkPolicy controller: compiles all policies into one ConfigMap for each node. The loop has a single key: a
// change of one pod can affect every node, and changes that arrive during a run are handled together in the next one.

import API

package struct PolicyLoop: ControllerArea {
    private static let key = "all"
    private let caches: Caches
    private let loop: Loop

    init(_ setup: ControllerSetup) {
        let caches = setup.caches
        self.caches = caches
        loop = Loop("network-policy-controller", setup, width: 1, seed: { [Self.key] }) { _, leader in
            let policies = caches.networkPolicies.all
            let configMaps = caches.podFirewalls.all
            if policies.isEmpty && configMaps.isEmpty { return ReconcileResult() }
            let plan: PolicyPlan = PolicyPlan(policies, policies.isEmpty ? PolicyPeers() : PolicyPeers(caches))
            let warnings: [Change] = plan.closedNamespaces.sorted().compactMap { namespace in
                Self.warning(about: policies.filter { $0.namespace == namespace })
            }
            return await leader.perform(apart: (Self.changes(plan.firewalls, configMaps) + warnings).map { [$0] })
        }
    }

    /// The event for the largest policy of a namespace whose rules do not fit.
    private static func warning(about policies: [JSON]) -> Change? {
        let sized: [(policy: JSON, bytes: Int)] = policies.map { ($0, $0.approximateSize(atMost: .max)) }
        guard let policy = sized.max(by: { $0.bytes < $1.bytes })?.policy else { return nil }
        let reference: ObjectReference = ObjectReference(
            apiVersion: "networking.k8s.io/v1", kind: "NetworkPolicy", namespace: policy.namespace, name: policy.name,
            uid: policy.uid, resourceVersion: "")
        let message: String =
            "The rules of a node exceed 1 MiB, and this namespace has the most. On that node its policies allow "
            + "nothing until they have fewer peers."
        return .event(NewEvent(reference, warning: true, "PoliciesTooLarge", message))
    }

    /// The changes after which each node with restricted pods has its current ConfigMap, and no other node has one.
    /// `wanted` holds the compiled rules by node name, and `configMaps` the existing ConfigMaps with such rules.
    package static func changes(_ wanted: [String: PodFirewall], _ configMaps: [JSON]) -> [Change] {
        let configMapsByName = Dictionary(configMaps.map { ($0.name, $0) }, uniquingKeysWith: { $1 })
        var changes: [Change] = []
        var names: Set<String> = []
        for (node, firewall) in wanted.sorted(by: { $0.key < $1.key }) {
            let (name, data) = (PodFirewall.name(of: node), firewall.data)
            names.insert(name)
            guard var map = configMapsByName[name] else {
                changes.append(.create(.configMaps, makeConfigMap(name, data)))
                continue
            }
            if map["data"] == data { continue }
            map["data"] = data
            // Without a resourceVersion, the update replaces whichever version is stored.
            map["metadata", "resourceVersion"] = nil
            changes.append(.update(.configMaps, map))
        }
        return changes
            + configMaps.filter { !names.contains($0.name) }.map { .delete(.configMaps, Target($0), DeleteOptions()) }
    }

    private static func makeConfigMap(_ name: String, _ data: JSON) -> JSON {
        [
            "apiVersion": "v1", "kind": "ConfigMap",
            "metadata": [
                "name": .string(name), "namespace": .string(PodFirewall.namespace),
                "labels": [PodFirewall.label.key: .string(PodFirewall.label.value)]
            ],
            "data": data
        ]
    }

    func registerHandlers() {
        let enqueue: @Sendable () -> Void = { [loop] in loop.enqueue(Self.key) }
        let enqueueIfAnyPolicy: @Sendable () -> Void = { [caches] in if !caches.networkPolicies.isEmpty { enqueue() } }
        caches.networkPolicies.onChange { _, _, _ in enqueue() }
        caches.podFirewalls.onChange { _, _, _ in enqueue() }
        caches.pods.onChange { [caches] _, old, new in
            if caches.networkPolicies.isEmpty { return }
            // `PolicyPod.all` extracts the fields of a pod that policies depend on.
            if (old.map(PolicyPod.all) ?? []) != (new.map(PolicyPod.all) ?? []) { enqueue() }
        }
        caches.namespaces.onChange { _, old, new in if old?.labels != new?.labels { enqueueIfAnyPolicy() } }
        // The rules also contain the addresses of the cluster's DNS and of the API server.
        for cache in [caches.services, caches.endpoints] {
            cache.onChange { key, _, _ in
                if ["kube-system/kube-dns", "default/kubernetes"].contains(key) { enqueueIfAnyPolicy() }
            }
        }
    }
}

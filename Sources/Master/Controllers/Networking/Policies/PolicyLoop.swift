// The NetworkPolicy controller: compiles all policies into one ConfigMap for each node. The loop has a single key: a
// change of one pod can affect every node, and changes that arrive during a run are handled together in the next one.

import API

package struct PolicyLoop: ControllerArea {
    private static let key = "all"
    private static let dnsService: String = "kube-system/kube-dns"
    private static let apiService: String = "default/kubernetes"

    /// The objects that have changed in the caches since the plan last read them.
    private struct Unread {
        /// The namespace of each changed pod, by key.
        var pods: [String: String] = [:]
        /// The same for each changed policy.
        var policies: [String: String] = [:]
        /// The namespaces whose labels have changed.
        var namespaces: Set<String> = []
    }

    private let caches: Caches
    private let loop: Loop
    /// Nil if changes were not recorded, so that the plan must read everything.
    private let unread: Locked<Unread?>

    init(_ setup: ControllerSetup) {
        let (caches, unread, plan) = (setup.caches, Locked<Unread?>(nil), Locked(PolicyPlan()))
        (self.caches, self.unread) = (caches, unread)
        let seed = { @Sendable () -> [String] in
            unread.withLock { $0 = nil }
            return [Self.key]
        }
        loop = Loop("network-policy-controller", setup, width: 1, seed: seed) { _, leader in
            let (wanted, closed) = plan.withLock { plan in
                Self.update(&plan, unread, from: caches)
                return (plan.data, plan.closedNamespaces)
            }
            let warnings = closed.sorted().compactMap { Self.warning(about: caches.networkPolicies.values("ns:\($0)")) }
            return await leader.perform(apart: (Self.changes(wanted, caches.podFirewalls.all) + warnings).map { [$0] })
        }
    }

    /// Passes the unread objects to the plan. Without policies, the plan is empty and no change is recorded.
    private static func update(_ plan: inout PolicyPlan, _ unread: Locked<Unread?>, from caches: Caches) {
        guard !caches.networkPolicies.isEmpty else {
            unread.withLock { $0 = nil }
            return plan = PolicyPlan()
        }
        // The plan depends on these caches also if no object is read now, so their gates must be open.
        for gate in [caches.pods.gate, caches.namespaces.gate] { gate.noteRead() }
        let recorded = unread.withLock { exchange(&$0, with: Unread()) }
        if recorded == nil { plan = PolicyPlan() }
        let changed = recorded ?? everything(in: caches)
        // Pods come before policies, so that a new plan does not compare each pod with each policy.
        for (key, namespace) in changed.pods {
            plan.set(pods: caches.pods.get(key).map(PolicyPod.all) ?? [], key: key, in: namespace)
        }
        let dns = caches.services.get(dnsService).map { PolicyPod.all(dnsService: $0) } ?? []
        plan.set(pods: dns, key: "Service \(dnsService)", in: "kube-system")
        for name in changed.namespaces { plan.set(labels: caches.namespaces.get(name)?.labels, of: name) }
        for (key, namespace) in changed.policies {
            plan.set(policy: caches.networkPolicies.get(key), key: key, in: namespace)
        }
        let (service, endpoints) = (caches.services.get(apiService), caches.endpoints.get(apiService))
        plan.set(api: APIServerService(service: service, endpoints: endpoints))
        plan.compile()
    }

    private static func everything(in caches: Caches) -> Unread {
        let pods = caches.pods.all.map { ("\($0.namespace)/\($0.name)", $0.namespace) }
        let policies: [(String, String)] = caches.networkPolicies.all.map { ($0.key, $0.namespace) }
        return Unread(
            pods: Dictionary(uniqueKeysWithValues: pods), policies: Dictionary(uniqueKeysWithValues: policies),
            namespaces: Set(caches.namespaces.keys))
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
    /// `wanted` holds each ConfigMap's data by node name, and `configMaps` the existing ConfigMaps with such rules.
    package static func changes(_ wanted: [String: JSON], _ configMaps: [JSON]) -> [Change] {
        let configMapsByName = Dictionary(configMaps.map { ($0.name, $0) }, uniquingKeysWith: { $1 })
        var changes: [Change] = []
        var names: Set<String> = []
        for (node, data) in wanted.sorted(by: { $0.key < $1.key }) {
            let name = PodFirewall.name(of: node)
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
        caches.podFirewalls.onChange { [loop] _, _, _ in loop.enqueue(Self.key) }
        caches.networkPolicies.onChange { key, old, new in
            if let policy = new ?? old { record { $0.policies[key] = policy.namespace } }
            loop.enqueue(Self.key)
        }
        caches.pods.onChange { key, old, new in
            // `PolicyPod.all` extracts the fields of a pod that policies depend on.
            guard needsChanges, (old.map(PolicyPod.all) ?? []) != (new.map(PolicyPod.all) ?? []) else { return }
            record { $0.pods[key] = (new ?? old)?.namespace }
        }
        caches.namespaces.onChange { name, old, new in
            if old?.labels != new?.labels { record { $0.namespaces.insert(name) } }
        }
        // The rules also contain the addresses of the cluster's DNS and of the API server, which each run reads.
        for cache in [caches.services, caches.endpoints] {
            cache.onChange { key, _, _ in if key == Self.dnsService || key == Self.apiService { record { _ in } } }
        }
    }

    /// Whether a change matters. Otherwise there is no policy, and the next plan reads everything.
    private var needsChanges: Bool { unread.withLock { $0 != nil } || !caches.networkPolicies.isEmpty }

    /// Notes a change, unless the next plan reads everything, and requests a run.
    private func record(_ change: (inout Unread) -> Void) {
        guard needsChanges else { return }
        // Only the leader keeps the notes, because on another master no run would take them.
        let isActive = loop.isActive
        unread.withLock { unread in
            guard var changed = unread.take(), isActive else { return }
            change(&changed)
            unread = changed
        }
        loop.enqueue(Self.key)
    }
}

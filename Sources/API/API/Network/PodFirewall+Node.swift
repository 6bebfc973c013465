// Tracks on a node which addresses its pods have, from the moment they get them, and which pods a NetworkPolicy
// selects. This lets the node enforce policies for pods that start while no master is reachable. Pure.

/// A pod that does not use the host's network, as its node knows it.
package struct NetworkedPod: Sendable, Hashable {
    /// The identifier that masters and nodes both use for the pod.
    package let id: String
    package let isStatic: Bool
    package var namespace: String
    package var labels: [String: String]
    package var addresses: [String]

    package init(
        uid: String, namespace: String, name: String, isStatic: Bool = false, labels: [String: String] = [:],
        addresses: [String]
    ) {
        id = Self.id(uid: uid, namespace: namespace, name: name, isStatic: isStatic)
        (self.isStatic, self.namespace, self.labels, self.addresses) = (isStatic, namespace, labels, addresses)
    }

    /// The pod's uid, or `namespace/name` for a static pod, because its mirror pod has a different uid.
    package static func id(uid: String, namespace: String, name: String, isStatic: Bool) -> String {
        isStatic ? "\(namespace)/\(name)" : uid
    }
}

/// The pods that one NetworkPolicy isolates, and in which directions.
package struct PodIsolation: Sendable, Hashable {
    package let namespace: String
    private let selector: MatchSelector
    private let isolatesIngress: Bool
    private let isolatesEgress: Bool

    /// Reads a NetworkPolicy; nil if it is being deleted.
    package init?(_ policy: JSON) {
        if policy.isBeingDeleted { return nil }
        let types = (policy["spec", "policyTypes"]?.elements ?? ["Ingress"]).compactMap(\.string)
        namespace = policy.namespace
        selector = MatchSelector(policy["spec", "podSelector"] ?? [:])
        (isolatesIngress, isolatesEgress) = (types.contains("Ingress"), types.contains("Egress"))
    }

    /// Denies all traffic in each isolated direction for which the masters have sent no rules yet.
    /// A direction lists the rules that allow traffic: nil leaves it unrestricted, and an empty list denies all.
    fileprivate func denyByDefault(_ rules: inout PodFirewall.Pod) {
        if isolatesIngress && rules.ingress == nil { rules.ingress = [] }
        if isolatesEgress && rules.egress == nil { rules.egress = [] }
    }

    fileprivate func selects(_ pod: NetworkedPod) -> Bool {
        namespace == pod.namespace && selector.matches(pod.labels)
    }
}

/// The pods of one node that have their own network, and the firewall rules for their current addresses.
package struct NodeFirewall: Sendable {
    private var pods: [String: NetworkedPod] = [:]
    /// Whether `pods` contains every pod that runs on the node.
    private var knowsAllPods = false
    /// The policies that selected a pod when the node first saw it, by pod ID. They isolate the pod until the masters
    /// send its rules. A later policy takes effect only with the masters' rules, so the traffic that it allows is never
    /// interrupted.
    private var initialPolicies: [String: Set<PodIsolation>] = [:]

    package init() {}

    /// Replaces the known pods with all pods that are running.
    package mutating func set(_ all: [NetworkedPod]) {
        pods = Dictionary(all.map { ($0.id, $0) }) { $1 }
        initialPolicies = initialPolicies.filter { pods[$0.key] != nil }
        knowsAllPods = true
    }

    /// Adds a pod that is about to start, and removes its addresses from all other pods.
    package mutating func add(_ pod: NetworkedPod) {
        for id in pods.keys { pods[id]?.addresses.removeAll(where: pod.addresses.contains) }
        pods[pod.id] = pod
    }

    /// Returns the rules to enforce, by the pods' current addresses. They are the masters' rules, plus "deny all" for
    /// each direction that a policy in `initialPolicies` isolates while the masters have sent no rule for it.
    /// `policies` is nil until the NetworkPolicies are known.
    package mutating func rules(_ fromMasters: PodFirewall, _ policies: Set<PodIsolation>?) -> PodFirewall {
        // The masters send each pod's rules twice: in `pods` by address, and in `named` by `NetworkedPod.id`. The
        // result has only `pods`.
        var firewall = fromMasters
        firewall.named = nil
        // The masters' addresses may be out of date. Drop them if the loop below can rebuild every entry.
        if knowsAllPods { firewall.pods = [:] }
        for pod in pods.values {
            if let policies, initialPolicies[pod.id] == nil {
                initialPolicies[pod.id] = policies.filter { $0.selects(pod) }
            }
            // An initial policy stops isolating once it is changed or deleted, or no longer selects the pod.
            let isolating = (initialPolicies[pod.id] ?? []).filter { $0.selects(pod) && policies?.contains($0) == true }
            for address in pod.addresses {
                var rules = fromMasters.named?[pod.id] ?? PodFirewall.Pod()
                for policy in isolating { policy.denyByDefault(&rules) }
                // An unrestricted pod gets no entry.
                firewall.pods[address] = rules == PodFirewall.Pod() ? nil : rules
            }
        }
        return firewall
    }
}

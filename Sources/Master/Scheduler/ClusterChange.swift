// Decides whether a cluster change could make an unschedulable pod fit, like kube-scheduler's queueing hints. A
// needless retry costs one decision, but a missed one delays the pod for minutes, so in doubt the answer is yes. No
// I/O.

import API

/// A change that may let an unschedulable pod fit: free resources, or pods that its affinity requires.
enum ClusterChange {
    /// A node was added (`old` is nil) or changed.
    case node(old: SchedulingNode?, new: SchedulingNode)
    case nodeRemoved
    /// A pod left a node, or changed in a way that may unblock other pods: new labels, deletion or smaller requests.
    /// The value is the pod before the change.
    case podRemoved(SchedulingPod, from: NodeState)
    /// A pod was bound to a node, or its labels changed.
    case podAdded(SchedulingPod)
    /// A namespace's labels changed, which the `namespaceSelector` of a pod affinity term may select.
    case namespaceLabels
    /// A PersistentVolumeClaim, PersistentVolume, StorageClass or CSI object changed.
    case storage
    /// The ResourceClaim with this key changed. With nil, devices may have become available to any pod.
    case devices(claim: String?)

    /// Whether this change may make the unschedulable `pod` fit. `namespaceLabels` has the labels of each namespace.
    func mayHelp(_ pod: SchedulingPod, _ namespaceLabels: [String: [String: String]]) -> Bool {
        switch self {
        case .node(let old, let new): return nodeChange(old, new, mayHelp: pod)
        // Removing a node may remove the emptiest topology domain, which lowers the skew of the others. A pod that
        // waits for that node must look for another.
        case .nodeRemoved:
            return !pod.nominatedNodeName.isEmpty || pod.constraints?.spread.contains(where: \.isHard) ?? false
        case .podRemoved(let other, let node): return removal(of: other, on: node, mayHelp: pod, namespaceLabels)
        case .podAdded(let other):
            guard let constraints = pod.constraints else { return false }
            return constraints.affinity.contains { $0.matches(other, namespaceLabels) }
                || constraints.isSpreadAffected(by: other, in: pod.namespace)
        // `claims` are PersistentVolumeClaims, and `deviceClaims` are ResourceClaims.
        case .storage: return !pod.claims.isEmpty
        case .devices(let claim):
            return pod.deviceClaims.contains { claim == nil || $0.key == claim }
        case .namespaceLabels: return pod.constraints?.hasPodAffinity ?? false
        }
    }

    /// Whether the addition or update of a node may make `pod` fit.
    private func nodeChange(_ old: SchedulingNode?, _ new: SchedulingNode, mayHelp pod: SchedulingPod) -> Bool {
        // Node labels define topology domains, so a label change on one node can make the pod fit on another node.
        if pod.constraints?.dependsOnTopology == true && old?.labels != new.labels { return true }
        guard new.canRunWhenEmpty(pod) else { return false }
        // Node labels decide which nodes can access a device or a volume.
        if !(pod.deviceClaims.isEmpty && pod.claims.isEmpty) && old?.labels != new.labels { return true }
        guard let old, old.canRunWhenEmpty(pod) else { return true }
        return new.allocatable.hasMore(than: old.allocatable, for: pod.requests)
    }

    /// Whether the removal of `other` from `node` may make `pod` fit.
    private func removal(
        of other: SchedulingPod, on node: NodeState, mayHelp pod: SchedulingPod,
        _ namespaceLabels: [String: [String: String]]
    ) -> Bool {
        // Its last victim is gone. If another pod has taken the room, the pod must look for new victims.
        if pod.nominatedNodeName == node.view.name, !node.pods.values.contains(where: \.isPreempted) { return true }
        if let constraints = pod.constraints {
            if constraints.antiAffinity.contains(where: { $0.matches(other, namespaceLabels) }) { return true }
            if constraints.isSpreadAffected(by: other, in: pod.namespace) { return true }
        }
        if other.constraints?.antiAffinity.contains(where: { $0.matches(pod, namespaceLabels) }) == true { return true }
        // `node.view` is the Node object's data, without the pods.
        return node.view.canRunWhenEmpty(pod) && node.hasRoom(for: pod)
    }
}

extension SchedulingNode {
    /// Whether the pod would fit this node if no other pods ran on it.
    func canRunWhenEmpty(_ pod: SchedulingPod) -> Bool {
        guard !unschedulable || pod.tolerates(SchedulingCycle.cordonTaint), !repels(pod),
            pod.constraints?.accepts(self) ?? true, pod.neededFeatures.isSubset(of: features)
        else { return false }
        let needed = pod.requests
        return allocatable.pods > 0 && needed.milliCPU <= allocatable.milliCPU && needed.memory <= allocatable.memory
            && needed.ephemeralStorage <= allocatable.ephemeralStorage
            && needed.extended.allSatisfy { $0.value <= allocatable.extended[$0.key] ?? 0 }
    }
}

extension NodeState {
    /// Whether the node has enough free resources for `pod`.
    func hasRoom(for pod: SchedulingPod) -> Bool {
        func fits(_ needed: Int64, _ used: Int64, _ allocatable: Int64) -> Bool {
            needed == 0 || needed <= allocatable &- used
        }
        let allocatable = view.allocatable
        return exists && Int64(pods.count) < allocatable.pods
            && fits(pod.requests.milliCPU, requested.milliCPU, allocatable.milliCPU)
            && fits(pod.requests.memory, requested.memory, allocatable.memory)
            && fits(pod.requests.ephemeralStorage, requested.ephemeralStorage, allocatable.ephemeralStorage)
            && pod.requests.extended.allSatisfy {
                fits($0.value, requested.extended[$0.key] ?? 0, allocatable.extended[$0.key] ?? 0)
            }
    }
}

extension Resources {
    /// Whether these resources exceed `old` in the number of pods or in any resource that `needed` requests.
    func hasMore(than old: Resources, for needed: Resources) -> Bool {
        pods > old.pods || (needed.milliCPU > 0 && milliCPU > old.milliCPU)
            || (needed.memory > 0 && memory > old.memory)
            || (needed.ephemeralStorage > 0 && ephemeralStorage > old.ephemeralStorage)
            || needed.extended.keys.contains { (extended[$0] ?? 0) > (old.extended[$0] ?? 0) }
    }
}

extension Constraints {
    /// Whether any constraint depends on topology domains, which the labels of nodes define.
    var dependsOnTopology: Bool { !affinity.isEmpty || !antiAffinity.isEmpty || spread.contains(where: \.isHard) }

    /// Whether a hard spread constraint of a pod in `namespace` selects `other`.
    func isSpreadAffected(by other: SchedulingPod, in namespace: String) -> Bool {
        other.namespace == namespace && spread.contains { $0.isHard && $0.selector.matches(other.labels) }
    }
}

// Decides whether a cluster change could make an unschedulable pod fit, like kube-scheduler's queueing hints. A
// needless retry costs one decision, but a missed one delays the pod for minutes, so in doubt the answer is yes. No
// I/O.

import API

/// A change that may let a refused pod fit: free resources, or pods that its affinity requires.
enum ClusterChange {
    /// A node was added (`old` is nil) or changed.
    case node(old: SchedulingNode?, new: SchedulingNode)
    case nodeGone
    /// A pod left a node, or changed in a way that may unblock other pods: new labels, deletion or smaller requests.
    /// The value is the pod before the change.
    case podGone(SchedulingPod, from: NodeState)
    /// A pod was bound to a node, or its labels changed.
    case podCame(SchedulingPod)
    case namespaceLabels
    /// A PersistentVolumeClaim, PersistentVolume, StorageClass or CSI object changed.
    case storage
    /// The ResourceClaim with this key changed. With nil, devices may have become available to any pod.
    case devices(claim: String?)

    /// Whether this change may make the unschedulable `pod` fit.
    func helps(_ pod: SchedulingPod, _ namespaceLabels: [String: [String: String]]) -> Bool {
        switch self {
        case .node(let old, let new): return node(old, new, helps: pod)
        case .nodeGone: return pod.constraints?.spread.contains(where: \.isHard) ?? false
        case .podGone(let other, let node): return end(of: other, on: node, helps: pod, namespaceLabels)
        case .podCame(let other):
            guard let constraints = pod.constraints else { return false }
            return constraints.affinity.contains { $0.matches(other, namespaceLabels) }
                || constraints.isSpread(by: other, in: pod.namespace)
        case .storage: return !pod.claims.isEmpty
        case .devices(let claim):
            return pod.deviceClaims.contains { claim == nil || $0.key == claim }
        case .namespaceLabels: return pod.constraints?.concernsPods ?? false
        }
    }

    private func node(_ old: SchedulingNode?, _ new: SchedulingNode, helps pod: SchedulingPod) -> Bool {
        // Node labels define topology domains, so a label change on one node can make the pod fit on another node.
        if pod.constraints?.hasDomains == true && old?.labels != new.labels { return true }
        guard new.admits(pod) else { return false }
        // Node labels decide which nodes can access a device.
        if !pod.deviceClaims.isEmpty && old?.labels != new.labels { return true }
        guard let old, old.admits(pod) else { return true }
        return new.allocatable.offersMore(than: old.allocatable, for: pod.requests)
    }

    /// Whether the removal of `other` from `node` may make `pod` fit.
    private func end(
        of other: SchedulingPod, on node: NodeState, helps pod: SchedulingPod,
        _ namespaceLabels: [String: [String: String]]
    ) -> Bool {
        if let constraints = pod.constraints {
            if constraints.antiAffinity.contains(where: { $0.matches(other, namespaceLabels) }) { return true }
            if constraints.isSpread(by: other, in: pod.namespace) { return true }
        }
        if other.constraints?.antiAffinity.contains(where: { $0.matches(pod, namespaceLabels) }) == true { return true }
        return node.view.admits(pod) && node.hasRoom(for: pod)
    }
}

extension SchedulingNode {
    /// Whether the pod would fit this node if no other pods ran on it.
    func admits(_ pod: SchedulingPod) -> Bool {
        guard !unschedulable || pod.tolerates(Cycle.cordon),
            taints.allSatisfy({ $0.effect == "PreferNoSchedule" || pod.tolerates($0) }),
            pod.constraints?.accepts(self) ?? true
        else { return false }
        let need = pod.requests
        return allocatable.pods > 0 && need.milliCPU <= allocatable.milliCPU && need.memory <= allocatable.memory
            && need.ephemeralStorage <= allocatable.ephemeralStorage
            && need.extended.allSatisfy { $0.value <= allocatable.extended[$0.key] ?? 0 }
    }
}

extension NodeState {
    /// Whether the node has enough free resources for `pod`.
    func hasRoom(for pod: SchedulingPod) -> Bool {
        func fits(_ need: Int64, _ used: Int64, _ room: Int64) -> Bool { need == 0 || need <= room &- used }
        let room = view.allocatable
        return isKnown && Int64(pods.count) < room.pods
            && fits(pod.requests.milliCPU, requested.milliCPU, room.milliCPU)
            && fits(pod.requests.memory, requested.memory, room.memory)
            && fits(pod.requests.ephemeralStorage, requested.ephemeralStorage, room.ephemeralStorage)
            && pod.requests.extended.allSatisfy {
                fits($0.value, requested.extended[$0.key] ?? 0, room.extended[$0.key] ?? 0)
            }
    }
}

extension Resources {
    /// Whether these resources exceed `old` in the number of pods or in any resource that `need` requests.
    func offersMore(than old: Resources, for need: Resources) -> Bool {
        pods > old.pods || (need.milliCPU > 0 && milliCPU > old.milliCPU) || (need.memory > 0 && memory > old.memory)
            || (need.ephemeralStorage > 0 && ephemeralStorage > old.ephemeralStorage)
            || need.extended.keys.contains { (extended[$0] ?? 0) > (old.extended[$0] ?? 0) }
    }
}

extension Constraints {
    /// Whether any constraint depends on topology domains, which the labels of nodes define.
    var hasDomains: Bool { !affinity.isEmpty || !antiAffinity.isEmpty || spread.contains(where: \.isHard) }

    /// Whether a hard spread constraint of a pod in `namespace` selects `other`.
    func isSpread(by other: SchedulingPod, in namespace: String) -> Bool {
        other.namespace == namespace && spread.contains { $0.isHard && $0.selector.matches(other.labels) }
    }
}

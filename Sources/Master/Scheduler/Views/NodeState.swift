// The scheduler's state of one node. `NodeState` has the details. `NodeTotals` has only the resource totals as plain
// numbers, which is all that most decisions read.

import API

/// A node and the pods on it.
package struct NodeState: Sendable {
    /// The fields of the Node object that scheduling reads.
    package internal(set) var view: SchedulingNode
    /// Whether the Node object exists. Pods can be bound to a node that does not exist.
    var exists = false
    /// The bound and assumed pods, by `namespace/name`.
    package private(set) var pods: [String: SchedulingPod] = [:]
    /// The sum of the requests of `pods`.
    private(set) var requested = Resources()
    /// The host ports that `pods` use.
    private(set) var ports: [HostPort] = []
    /// Nominated pods, which wait for a preemption on this node.
    var nominatedPods: [SchedulingPod] = []

    init(view: SchedulingNode) { self.view = view }

    mutating func add(_ pod: SchedulingPod) {
        pods[pod.key] = pod
        requested.add(pod.requests)
        if !pod.ports.isEmpty { ports += pod.ports }
    }

    @discardableResult
    mutating func remove(_ key: String) -> SchedulingPod? {
        guard let pod = pods.removeValue(forKey: key) else { return nil }
        requested.add(pod.requests, times: -1)
        for port in pod.ports {
            if let i = ports.firstIndex(of: port) { ports.remove(at: i) }
        }
        return pod
    }
}

/// A node's allocatable and requested resources. The struct holds no references, so that a scan of thousands of nodes
/// takes microseconds.
struct NodeTotals: Sendable {
    /// The allocatable amounts: CPU in millicores, memory and ephemeral storage in bytes, and the number of pods.
    private(set) var cpu: Int64 = 0
    private(set) var memory: Int64 = 0
    private(set) var storage: Int64 = 0
    private(set) var pods: Int64 = 0
    /// The `used` amounts are the sums of the pods' requests, not measured usage.
    private(set) var usedCPU: Int64 = 0
    private(set) var usedMemory: Int64 = 0
    private(set) var usedStorage: Int64 = 0
    private(set) var usedPods: Int64 = 0
    /// The requested CPU as scoring counts it: a pod without a request counts as a small one.
    private(set) var scoredCPU: Int64 = 0
    private(set) var scoredMemory: Int64 = 0
    /// The number of the node's zone; -1 if it has none.
    private(set) var zone = -1
    /// Whether the node exists and has no hard taint, cordon or nominated pod.
    private(set) var isUnrestricted = false
    /// A hash of the node's cordon and taints; nil if it has none.
    private(set) var barrier: Int?
    /// Whether the node has a taint with the effect PreferNoSchedule.
    private(set) var hasPreferNoScheduleTaint = false

    /// Updates the allocatable resources, the zone and the flags. The requested totals stay unchanged.
    mutating func updateAllocatable(_ node: NodeState, zone: Int) {
        let view = node.view
        cpu = view.allocatable.milliCPU
        memory = view.allocatable.memory
        storage = view.allocatable.ephemeralStorage
        pods = view.allocatable.pods
        self.zone = zone
        isUnrestricted =
            node.exists && !view.unschedulable && node.nominatedPods.isEmpty
            && view.taints.allSatisfy { $0.effect == "PreferNoSchedule" }
        var hasher = Hasher()
        hasher.combine(view.unschedulable)
        hasher.combine(view.taints)
        hasher.combine(view.admittedClaims)
        barrier = view.unschedulable || !view.taints.isEmpty ? hasher.finalize() : nil
        hasPreferNoScheduleTaint = view.taints.contains { $0.effect == "PreferNoSchedule" }
    }

    /// Adds the pod's requests to the totals (`sign` is 1) or subtracts them (-1).
    mutating func account(_ pod: SchedulingPod, times sign: Int64) {
        usedCPU &+= sign &* pod.requests.milliCPU
        usedMemory &+= sign &* pod.requests.memory
        usedStorage &+= sign &* pod.requests.ephemeralStorage
        usedPods &+= sign
        scoredCPU &+= sign &* pod.scoredCPU
        scoredMemory &+= sign &* pod.scoredMemory
    }

    /// Whether a pod with these requests fits. A resource that the pod does not request is not checked.
    @inline(__always)
    func fits(_ requests: Resources) -> Bool {
        usedPods < pods && (requests.milliCPU == 0 || requests.milliCPU <= cpu &- usedCPU)
            && (requests.memory == 0 || requests.memory <= memory &- usedMemory)
            && (requests.ephemeralStorage == 0 || requests.ephemeralStorage <= storage &- usedStorage)
    }
}

extension SchedulingPod {
    /// The requests used for scoring. As in kube-scheduler, a missing request counts as 100m CPU or 200 MiB of memory.
    var scoredCPU: Int64 { requests.milliCPU == 0 ? 100 : requests.milliCPU }
    var scoredMemory: Int64 { requests.memory == 0 ? 200 * 1024 * 1024 : requests.memory }
}

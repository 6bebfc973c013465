// The scheduler's filters. Each decides whether a node can run a pod, and if not gives kube-scheduler's reason. They
// run in kube-scheduler's order and the first refusal wins, because events show it. They are pure functions over a
// snapshot.

import API

/// Why a node was refused.
package struct Refusal: Sendable, Hashable {
    package var reasons: [String]
    /// Whether the node would not fit even after other pods were removed from it.
    package var isUnresolvable: Bool
    /// Whether this is an error in the pod's request. No other node is tried then.
    package var isError = false
    /// Whether the device search timed out on this node. Other nodes are still tried.
    package var isTimedOut = false

    package init(error: String) {
        reasons = [error]
        isUnresolvable = true
        isError = true
    }

    package init(_ reason: String, isUnresolvable: Bool = false) {
        reasons = [reason]
        self.isUnresolvable = isUnresolvable
    }

    package init(reasons: [String], isUnresolvable: Bool) {
        self.reasons = reasons
        self.isUnresolvable = isUnresolvable
    }
}

/// The common refusals, worded as in Kubernetes. They are constants, so that thousands of nodes share one value.
extension Refusal {
    static let unschedulable = Refusal("node(s) were unschedulable", isUnresolvable: true)
    static let untolerated = Refusal("node(s) had untolerated taint(s)", isUnresolvable: true)
    static let selector = Refusal("node(s) didn't match Pod's node affinity/selector", isUnresolvable: true)
    static let features = Refusal("node(s) didn't match Pod's required features", isUnresolvable: true)
    static let ports = Refusal("node(s) didn't have free ports for the requested pod ports")
    static let spread = Refusal("node(s) didn't match pod topology spread constraints")
    static let spreadLabel = Refusal(
        "node(s) didn't match pod topology spread constraints (missing required label)", isUnresolvable: true)
    static let affinity = Refusal("node(s) didn't match pod affinity rules", isUnresolvable: true)
    static let antiAffinity = Refusal("node(s) didn't match pod anti-affinity rules")
    static let othersAntiAffinity = Refusal("node(s) didn't satisfy existing pods anti-affinity rules")
}

/// One scheduling cycle: the state that is computed once for a pod (PreFilter in kube-scheduler), and the filters that
/// use it.
package struct SchedulingCycle: Sendable {
    package let pod: SchedulingPod
    private var affinity: AffinityCounts
    private var spread: [SpreadCounts]
    private let namespaceLabels: [String: [String: String]]
    /// Whether the pod has no constraints and no other pod's anti-affinity matches it.
    private let isUnconstrained: Bool
    private(set) var volumes: VolumeFilter
    /// The filter for ResourceClaims; nil if the pod has none.
    let devices: DeviceFilter?

    package init(_ pod: SchedulingPod, _ snapshot: Snapshot) {
        self.pod = pod
        affinity = AffinityCounts(pod, snapshot)
        spread = SpreadCounts.all(pod, snapshot)
        namespaceLabels = snapshot.namespaceLabels
        volumes = VolumeFilter(pod, snapshot.storage)
        devices = DeviceFilter(pod, snapshot.devices, nodes: snapshot.sortedSlots.count)
        isUnconstrained = pod.constraints == nil && affinity.isTrivial
    }

    /// The reason why the pod's volume or device claims make it unschedulable on every node; "" if there is none.
    var problem: String { volumes.problem.isEmpty ? devices?.problem ?? "" : volumes.problem }

    /// Returns the reason why the node in `slot` does not fit the pod, or nil if it fits. As a fast path, most filters
    /// are skipped if a simple pod fits the free resources of an unrestricted node.
    func refusal(of slot: Int, in snapshot: Snapshot) -> Refusal? {
        // A slot is a node's index in the snapshot. `isUnrestricted` means no cordon, hard taint or nominated pod, and
        // `hasOnlyBasicRequests` means no host ports, extended resources or claims.
        let totals = snapshot.totals[slot]
        let isFastPath = pod.hasOnlyBasicRequests && totals.isUnrestricted && totals.fits(pod.requests)
        guard isFastPath else { return refusal(of: snapshot.slots[slot]) }
        return isUnconstrained ? nil : checkPlacementConstraints(snapshot.slots[slot])
    }

    /// Simulates adding a pod to the node (`sign` is 1) or removing one (-1). The result is valid only for checks of
    /// this node.
    mutating func change(_ other: SchedulingPod, on node: SchedulingNode, by sign: Int) {
        volumes.change(other, by: sign)
        guard !isUnconstrained || other.constraints != nil else { return }
        affinity.change(pod, other, on: node, namespaceLabels, by: sign)
        for i in spread.indices { spread[i].change(pod, other, on: node, by: Int64(sign)) }
    }

    /// The first reason why the node cannot run the pod; nil if it can. The node must pass both with and without the
    /// nominated pods of equal or higher priority, because these may end up elsewhere.
    func refusal(of node: NodeState) -> Refusal? {
        let competingPods = node.nominatedPods.filter { $0.priority >= pod.priority && $0.key != pod.key }
        if !competingPods.isEmpty {
            var nodeWithNominated = node
            var cycle = self
            for competitor in competingPods {
                nodeWithNominated.add(competitor)
                cycle.change(competitor, on: node.view, by: 1)
            }
            if let refusal = cycle.runFilters(nodeWithNominated) { return refusal }
        }
        return runFilters(node)
    }

    /// Returns the first refusal. `node` includes the node's pods; `node.view` has only the Node's own fields.
    private func runFilters(_ node: NodeState) -> Refusal? {
        if let refusal = checkUnschedulable(node) ?? checkTaints(node) ?? checkNodeAffinity(node) { return refusal }
        if let refusal = checkHostPorts(node) ?? checkResources(node) ?? volumes.refusal(of: node) { return refusal }
        if let refusal = checkTopologySpread(node) ?? checkPodAffinity(node) { return refusal }
        if let refusal = devices?.refusal(of: node.view) { return refusal }
        return pod.neededFeatures.isSubset(of: node.view.features) ? nil : Refusal.features
    }

    /// Checks only the pod's placement constraints: node selection, topology spread and pod affinity.
    private func checkPlacementConstraints(_ node: NodeState) -> Refusal? {
        checkNodeAffinity(node) ?? checkTopologySpread(node) ?? checkPodAffinity(node)
    }

    private func checkUnschedulable(_ node: NodeState) -> Refusal? {
        guard node.view.unschedulable && !pod.tolerates(Self.cordonTaint) else { return nil }
        return .unschedulable
    }

    /// The taint that a pod must tolerate to be scheduled on a cordoned node.
    static let cordonTaint = Taint(key: "node.kubernetes.io/unschedulable", effect: "NoSchedule")

    private func checkTaints(_ node: NodeState) -> Refusal? { node.view.repels(pod) ? .untolerated : nil }

    private func checkNodeAffinity(_ node: NodeState) -> Refusal? {
        guard let constraints = pod.constraints, !constraints.accepts(node.view) else { return nil }
        return .selector
    }

    private func checkHostPorts(_ node: NodeState) -> Refusal? {
        guard !pod.ports.isEmpty, pod.ports.contains(where: { node.ports.contains(where: $0.collides) }) else {
            return nil
        }
        return .ports
    }

    private func checkResources(_ node: NodeState) -> Refusal? {
        let allocatable = node.view.allocatable
        let requests = pod.requests
        var reasons: [String] = []
        var exceedsAllocatable = false
        func check(_ needed: Int64, _ used: Int64, _ limit: Int64, _ reason: @autoclosure () -> String) {
            guard needed > 0, needed > limit &- used else { return }
            reasons.append(reason())
            if needed > limit { exceedsAllocatable = true }
        }
        // The arguments are the amounts that are needed, used and allocatable.
        check(1, Int64(node.pods.count), allocatable.pods, "Too many pods")
        check(requests.milliCPU, node.requested.milliCPU, allocatable.milliCPU, "Insufficient cpu")
        check(requests.memory, node.requested.memory, allocatable.memory, "Insufficient memory")
        check(
            requests.ephemeralStorage, node.requested.ephemeralStorage, allocatable.ephemeralStorage,
            "Insufficient ephemeral-storage")
        if !requests.extended.isEmpty {
            for (name, amount) in requests.extended.sorted(by: { $0.key < $1.key }) {
                check(
                    amount, node.requested.extended[name] ?? 0, allocatable.extended[name] ?? 0, "Insufficient \(name)")
            }
        }
        return reasons.isEmpty ? nil : Refusal(reasons: reasons, isUnresolvable: exceedsAllocatable)
    }

    private func checkTopologySpread(_ node: NodeState) -> Refusal? {
        for counts in spread {
            guard let value = node.view.labels[counts.constraint.topologyKey] else { return .spreadLabel }
            if counts.skew(with: value) > counts.constraint.maxSkew { return .spread }
        }
        return nil
    }

    /// Checks required pod affinity and anti-affinity (InterPodAffinity in kube-scheduler).
    private func checkPodAffinity(_ node: NodeState) -> Refusal? {
        if !affinity.isSatisfied(by: node.view) { return .affinity }
        if affinity.isAntiAffinityViolated(by: node.view) { return .antiAffinity }
        return affinity.violatesExistingAntiAffinity(node.view) ? .othersAntiAffinity : nil
    }
}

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
    package var isFault = false
    /// Whether the device search timed out on this node. Other nodes are still tried.
    package var isOutOfTime = false

    package init(fault: String) {
        reasons = [fault]
        isUnresolvable = true
        isFault = true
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
package struct Cycle: Sendable {
    package let pod: SchedulingPod
    private var affinity: AffinityCounts
    private var spread: [SpreadCounts]
    private let namespaceLabels: [String: [String: String]]
    /// Whether the pod has no constraints and no other pod's anti-affinity matches it.
    private let isIndifferent: Bool
    let volumes: VolumeNeeds
    let devices: DeviceNeeds?

    package init(_ pod: SchedulingPod, _ snapshot: Snapshot) {
        self.pod = pod
        affinity = AffinityCounts(pod, snapshot)
        spread = SpreadCounts.all(pod, snapshot)
        namespaceLabels = snapshot.namespaceLabels
        volumes = VolumeNeeds(pod, snapshot.book)
        devices = DeviceNeeds(pod, snapshot.devices, nodes: snapshot.order.count)
        isIndifferent = pod.constraints == nil && affinity.isTrivial
    }

    /// The reason why the pod's volume or device claims make it unschedulable on every node; "" if there is none.
    var problem: String { volumes.problem.isEmpty ? devices?.problem ?? "" : volumes.problem }

    /// Returns the reason why the node in `slot` does not fit the pod, or nil if it fits. As a fast path, most filters
    /// are skipped if a simple pod fits the free resources of an unrestricted node.
    func refusal(of slot: Int, in snapshot: Snapshot) -> Refusal? {
        let room = snapshot.rooms[slot]
        guard pod.isCounted && room.isOpen && room.takes(pod.requests) else { return refusal(of: snapshot.slots[slot]) }
        return isIndifferent ? nil : unmetConstraint(snapshot.slots[slot])
    }

    /// Simulates adding a pod to the node or removing one. The result is valid only for checks of this node.
    mutating func change(_ other: SchedulingPod, on node: SchedulingNode, by sign: Int) {
        guard !isIndifferent || other.constraints != nil else { return }
        affinity.change(pod, other, on: node, namespaceLabels, by: sign)
        for i in spread.indices { spread[i].change(pod, other, on: node, by: Int64(sign)) }
    }

    /// The first reason why the node cannot run the pod; nil if it can. The node must pass both with and without the
    /// nominated pods of equal or higher priority, because these may end up elsewhere.
    func refusal(of node: NodeState) -> Refusal? {
        let rivals = node.nominees.filter { $0.priority >= pod.priority && $0.key != pod.key }
        if !rivals.isEmpty {
            var crowded = node
            var cycle = self
            for rival in rivals {
                crowded.add(rival)
                cycle.change(rival, on: node.view, by: 1)
            }
            if let refusal = cycle.check(crowded) { return refusal }
        }
        return check(node)
    }

    private func check(_ node: NodeState) -> Refusal? {
        unschedulable(node) ?? taints(node) ?? selector(node) ?? ports(node) ?? fit(node)
            ?? volumes.refusal(of: node) ?? spreading(node) ?? neighbours(node) ?? devices?.refusal(of: node.view)
    }

    /// Checks only the pod's placement constraints: node selection, topology spread and pod affinity.
    private func unmetConstraint(_ node: NodeState) -> Refusal? {
        selector(node) ?? spreading(node) ?? neighbours(node)
    }

    private func unschedulable(_ node: NodeState) -> Refusal? {
        guard node.view.unschedulable && !pod.tolerates(Self.cordon) else { return nil }
        return .unschedulable
    }

    static let cordon = Taint(key: "node.kubernetes.io/unschedulable", effect: "NoSchedule")

    private func taints(_ node: NodeState) -> Refusal? {
        guard node.view.taints.contains(where: { $0.effect != "PreferNoSchedule" && !pod.tolerates($0) }) else {
            return nil
        }
        return .untolerated
    }

    private func selector(_ node: NodeState) -> Refusal? {
        guard let constraints = pod.constraints, !constraints.accepts(node.view) else { return nil }
        return .selector
    }

    private func ports(_ node: NodeState) -> Refusal? {
        guard !pod.ports.isEmpty, pod.ports.contains(where: { node.ports.contains(where: $0.collides) }) else {
            return nil
        }
        return .ports
    }

    private func fit(_ node: NodeState) -> Refusal? {
        let room = node.view.allocatable
        let need = pod.requests
        var reasons: [String] = []
        var hopeless = false
        func check(_ need: Int64, _ used: Int64, _ room: Int64, _ reason: @autoclosure () -> String) {
            guard need > 0, need > room &- used else { return }
            reasons.append(reason())
            if need > room { hopeless = true }
        }
        check(1, Int64(node.pods.count), room.pods, "Too many pods")
        check(need.milliCPU, node.requested.milliCPU, room.milliCPU, "Insufficient cpu")
        check(need.memory, node.requested.memory, room.memory, "Insufficient memory")
        check(
            need.ephemeralStorage, node.requested.ephemeralStorage, room.ephemeralStorage,
            "Insufficient ephemeral-storage")
        if !need.extended.isEmpty {
            for (name, amount) in need.extended.sorted(by: { $0.key < $1.key }) {
                check(
                    amount, node.requested.extended[name] ?? 0, room.extended[name] ?? 0, "Insufficient \(name)")
            }
        }
        return reasons.isEmpty ? nil : Refusal(reasons: reasons, isUnresolvable: hopeless)
    }

    private func spreading(_ node: NodeState) -> Refusal? {
        for counts in spread {
            guard let value = node.view.labels[counts.constraint.topologyKey] else { return .spreadLabel }
            if counts.skew(with: value) > counts.constraint.maxSkew { return .spread }
        }
        return nil
    }

    /// Checks required pod affinity and anti-affinity (InterPodAffinity in kube-scheduler).
    private func neighbours(_ node: NodeState) -> Refusal? {
        if !affinity.isSatisfied(by: node.view) { return .affinity }
        if affinity.isRepelled(by: node.view) { return .antiAffinity }
        return affinity.offends(node.view) ? .othersAntiAffinity : nil
    }
}

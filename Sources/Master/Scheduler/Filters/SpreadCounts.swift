// The filter for hard topology spread constraints. The matching pods in each domain are counted once per decision.
// Preemption can adjust the counts to simulate adding or removing a pod.

import API

/// Matching pods by domain, for one constraint.
package struct SpreadCounts: Sendable {
    package let constraint: SpreadConstraint
    /// The number of matching pods by domain. A domain is one value of the node label `topologyKey`.
    private var counts: [String: Int64] = [:]
    /// The domain with the fewest matching pods; `secondMinimum` is the lowest count of the other domains. Two minimums
    /// are enough, because a preemption simulation changes only one node and thus one domain.
    private var minimum: (value: String, count: Int64) = ("", Int64.max)
    private var secondMinimum = Int64.max
    /// 1 if the constraint's selector matches the pod being scheduled, and otherwise 0.
    private let matchesItself: Int64

    /// Builds the counts for each of the pod's hard constraints. Only nodes that have the topology labels of all these
    /// constraints are counted.
    static func all(_ pod: SchedulingPod, _ snapshot: Snapshot) -> [SpreadCounts] {
        let constraints = (pod.constraints?.spread ?? []).filter(\.isHard)
        guard !constraints.isEmpty else { return [] }
        var all = constraints.map { SpreadCounts($0, pod) }
        for slot in snapshot.sortedSlots {
            let node = snapshot.slots[slot].view
            guard Self.hasLabels(node, constraints) else { continue }
            for i in all.indices where constraints[i].includes(node, for: pod) {
                // Create an entry for the domain, so that a domain without matching pods counts too.
                all[i].counts[node.labels[constraints[i].topologyKey] ?? "", default: 0] += 0
            }
        }
        // A group is a set of pods with equal labels, and `sample` is any one of them. A slot is a node's index.
        snapshot.groups.forEach(in: [pod.namespace]) { group in
            for i in all.indices where constraints[i].selects(group.sample) {
                for (slot, count) in group.podCountBySlot {
                    let node = snapshot.slots[slot].view
                    guard Self.hasLabels(node, constraints), constraints[i].includes(node, for: pod) else { continue }
                    all[i].counts[node.labels[constraints[i].topologyKey] ?? "", default: 0] += Int64(count)
                }
            }
        }
        for i in all.indices { all[i].findMinimums() }
        return all
    }

    static func hasLabels(_ node: SchedulingNode, _ constraints: [SpreadConstraint]) -> Bool {
        constraints.allSatisfy { node.labels[$0.topologyKey] != nil }
    }

    private init(_ constraint: SpreadConstraint, _ pod: SchedulingPod) {
        self.constraint = constraint
        matchesItself = constraint.selector.matches(pod.labels) ? 1 : 0
    }

    private mutating func findMinimums() {
        for (value, count) in counts {
            if count < minimum.count {
                secondMinimum = minimum.count
                minimum = (value, count)
            } else if count < secondMinimum {
                secondMinimum = count
            }
        }
    }

    /// Updates the counts when `other` is added to a node (`sign` is 1) or removed from it (-1). `pod` is the pod
    /// being scheduled.
    mutating func change(_ pod: SchedulingPod, _ other: SchedulingPod, on node: SchedulingNode, by sign: Int64) {
        guard other.namespace == pod.namespace, constraint.selects(other), constraint.includes(node, for: pod),
            let value = node.labels[constraint.topologyKey]
        else { return }
        counts[value, default: 0] += sign
    }

    /// The skew if the pod went into the domain `value`.
    func skew(with value: String) -> Int64 {
        let inDomain = counts[value] ?? 0
        let minimumElsewhere = value == minimum.value ? secondMinimum : minimum.count
        let lowest = counts[value] == nil ? minimumElsewhere : min(inDomain, minimumElsewhere)
        // With fewer domains than `minDomains`, the global minimum is 0. `Int64.max` means that there is no domain.
        let globalMinimum = counts.count < constraint.minDomains ? 0 : lowest
        return inDomain + matchesItself - (globalMinimum == Int64.max ? 0 : globalMinimum)
    }
}

extension SpreadConstraint {
    /// Whether the constraint's `nodeAffinityPolicy` and `nodeTaintsPolicy` include the node in the counts for `pod`.
    func includes(_ node: SchedulingNode, for pod: SchedulingPod) -> Bool {
        if honoursAffinity, let constraints = pod.constraints, !constraints.accepts(node) { return false }
        guard honoursTaints else { return true }
        return node.taints.allSatisfy { $0.effect == "PreferNoSchedule" || pod.tolerates($0) }
    }

    /// Whether the constraint counts the pod `other`. An empty selector matches no pod, as in Kubernetes.
    func selects(_ other: SchedulingPod) -> Bool {
        !other.isBeingDeleted && selector.requirements?.isEmpty == false && selector.matches(other.labels)
    }
}

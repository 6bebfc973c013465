// The filter for required pod affinity and anti-affinity. Matching pods are counted once per decision over all nodes,
// so checking a node takes a few lookups. Preemption can adjust the counts to simulate adding or removing a pod.

import API

/// The number of pods in each topology domain that attract or repel one pod. A domain is one value of a node label.
package struct AffinityCounts: Sendable {
    /// Numbers of pods by the value of one topology label.
    private typealias Counts = [String: Int]
    private let affinityTerms: [PodAffinityTerm]
    private let antiAffinityTerms: [PodAffinityTerm]
    /// For each affinity term, the counts of the pods that match all affinity terms.
    private var affinityCounts: [Counts]
    /// The total of all counts in `affinityCounts`; 0 if no existing pod satisfies the affinity.
    private var affinityMatchTotal = 0
    /// For each anti-affinity term, the counts of the pods that match it.
    private var antiAffinityCounts: [Counts]
    /// The counts of the pods whose own anti-affinity matches this pod, by topology label.
    private var existingAntiAffinityCounts: [String: Counts] = [:]
    /// Whether the pod matches its own affinity terms. If so, the first pod of such a group needs no existing match.
    private let matchesItself: Bool

    /// Counts the pods of the snapshot for `pod`, which is being scheduled. It visits groups (`PodGroup`) of pods with
    /// equal namespace, labels and affinity; `sample` is any one pod of a group.
    init(_ pod: SchedulingPod, _ snapshot: Snapshot) {
        affinityTerms = pod.constraints?.affinity ?? []
        antiAffinityTerms = pod.constraints?.antiAffinity ?? []
        affinityCounts = affinityTerms.map { _ in [:] }
        antiAffinityCounts = antiAffinityTerms.map { _ in [:] }
        matchesItself = affinityTerms.allSatisfy { $0.matches(pod, snapshot.namespaceLabels) }
        snapshot.groups.forEachWithAffinity { group in
            for term in group.sample.constraints?.antiAffinity ?? []
            where term.matches(pod, snapshot.namespaceLabels) {
                snapshot.forEachDomain(of: term.topologyKey, group) {
                    existingAntiAffinityCounts[term.topologyKey, default: [:]][$0, default: 0] += $1
                }
            }
        }
        guard !affinityTerms.isEmpty || !antiAffinityTerms.isEmpty else { return }
        snapshot.groups.forEach(in: PodAffinityTerm.namespaces(of: affinityTerms + antiAffinityTerms)) {
            count($0, snapshot)
        }
    }

    /// Adds a group's pods to the counts of the pod's own affinity and anti-affinity terms.
    private mutating func count(_ group: PodGroup, _ snapshot: Snapshot) {
        if !affinityTerms.isEmpty && affinityTerms.allSatisfy({ $0.matches(group.sample, snapshot.namespaceLabels) }) {
            for (i, term) in affinityTerms.enumerated() {
                snapshot.forEachDomain(of: term.topologyKey, group) {
                    affinityCounts[i][$0, default: 0] += $1
                    affinityMatchTotal += $1
                }
            }
        }
        for (i, term) in antiAffinityTerms.enumerated() where term.matches(group.sample, snapshot.namespaceLabels) {
            snapshot.forEachDomain(of: term.topologyKey, group) { antiAffinityCounts[i][$0, default: 0] += $1 }
        }
    }

    /// Whether no required affinity or anti-affinity affects this pod, neither its own nor another pod's.
    var isTrivial: Bool { affinityTerms.isEmpty && antiAffinityTerms.isEmpty && existingAntiAffinityCounts.isEmpty }

    /// Updates the counts when `other` is added to a node (`sign` is 1) or removed from it (-1). `pod` is the pod
    /// being scheduled.
    mutating func change(
        _ pod: SchedulingPod, _ other: SchedulingPod, on node: SchedulingNode,
        _ namespaceLabels: [String: [String: String]], by sign: Int
    ) {
        if other.constraints?.antiAffinity.isEmpty == false {
            countExistingAntiAffinity(pod, other, on: node, namespaceLabels, by: sign)
        }
        count(other, on: node, namespaceLabels, by: sign)
    }

    /// Adjusts the counts for those anti-affinity terms of `other` that match `pod`.
    private mutating func countExistingAntiAffinity(
        _ pod: SchedulingPod, _ other: SchedulingPod, on node: SchedulingNode,
        _ namespaceLabels: [String: [String: String]], by sign: Int
    ) {
        for term in other.constraints?.antiAffinity ?? [] where term.matches(pod, namespaceLabels) {
            if let value = node.labels[term.topologyKey] {
                existingAntiAffinityCounts[term.topologyKey, default: [:]][value, default: 0] += sign
            }
        }
    }

    /// Adjusts the counts of the pod's own affinity and anti-affinity terms for the single pod `other`.
    private mutating func count(
        _ other: SchedulingPod, on node: SchedulingNode, _ namespaceLabels: [String: [String: String]], by sign: Int
    ) {
        if !affinityTerms.isEmpty && affinityTerms.allSatisfy({ $0.matches(other, namespaceLabels) }) {
            for (i, term) in affinityTerms.enumerated() {
                guard let value = node.labels[term.topologyKey] else { continue }
                affinityCounts[i][value, default: 0] += sign
                affinityMatchTotal += sign
            }
        }
        for (i, term) in antiAffinityTerms.enumerated() where term.matches(other, namespaceLabels) {
            if let value = node.labels[term.topologyKey] { antiAffinityCounts[i][value, default: 0] += sign }
        }
    }

    /// Whether the pod's required affinity allows the node.
    func isSatisfied(by node: SchedulingNode) -> Bool {
        guard !affinityTerms.isEmpty else { return true }
        guard affinityTerms.allSatisfy({ node.labels[$0.topologyKey] != nil }) else { return false }
        if affinityTerms.indices.allSatisfy({ hasPodInDomain(affinityCounts[$0], affinityTerms[$0].topologyKey, node) })
        {
            return true
        }
        return matchesItself && affinityMatchTotal == 0
    }

    /// Whether the pod's own anti-affinity forbids the node.
    func isAntiAffinityViolated(by node: SchedulingNode) -> Bool {
        antiAffinityTerms.indices.contains {
            hasPodInDomain(antiAffinityCounts[$0], antiAffinityTerms[$0].topologyKey, node)
        }
    }

    /// Whether the anti-affinity of an existing pod forbids the node.
    func violatesExistingAntiAffinity(_ node: SchedulingNode) -> Bool {
        existingAntiAffinityCounts.contains { hasPodInDomain($0.value, $0.key, node) }
    }

    /// Whether `counts` has any pod in the node's domain for the topology label `key`.
    private func hasPodInDomain(_ counts: Counts, _ key: String, _ node: SchedulingNode) -> Bool {
        node.labels[key].map { counts[$0, default: 0] > 0 } ?? false
    }
}

extension Snapshot {
    /// Calls `body` for each node with pods of the group, with the node's value of the label `key` and the number of
    /// pods.
    func forEachDomain(of key: String, _ group: PodGroup, _ body: (_ value: String, _ pods: Int) -> Void) {
        for (slot, count) in group.podCountBySlot {
            if let value = slots[slot].view.labels[key] { body(value, count) }
        }
    }
}

extension PodAffinityTerm {
    /// Returns the namespaces that the terms list. Returns nil if a term has a namespace selector, because any
    /// namespace may then match.
    static func namespaces(of affinityTerms: [PodAffinityTerm]) -> Set<String>? {
        guard affinityTerms.allSatisfy({ $0.namespaceSelector == nil }) else { return nil }
        return affinityTerms.reduce(into: []) { $0.formUnion($1.namespaces) }
    }
}

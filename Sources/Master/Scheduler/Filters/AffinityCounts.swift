// The filter for required pod affinity and anti-affinity. Matching pods are counted once per decision over all nodes,
// so checking a node takes a few lookups. Preemption can adjust the counts to simulate adding or removing a pod.

import API

/// The number of pods in each topology domain that attract or repel one pod. A domain is one value of a node label.
package struct AffinityCounts: Sendable {
    /// Numbers of pods by the value of one topology label.
    private typealias Counts = [String: Int]
    private let terms: [PodTerm]
    private let antiTerms: [PodTerm]
    /// For each affinity term, the counts of the pods that match all affinity terms.
    private var wanted: [Counts]
    /// The total of all counts in `wanted`; 0 if no existing pod satisfies the affinity.
    private var attracting = 0
    /// For each anti-affinity term, the counts of the pods that match it.
    private var unwanted: [Counts]
    /// The counts of the pods whose own anti-affinity matches this pod, by topology label.
    private var forbidden: [String: Counts] = [:]
    /// Whether the pod matches its own affinity terms. If so, the first pod of such a group needs no existing match.
    private let matchesItself: Bool

    init(_ pod: SchedulingPod, _ snapshot: Snapshot) {
        terms = pod.constraints?.affinity ?? []
        antiTerms = pod.constraints?.antiAffinity ?? []
        wanted = terms.map { _ in [:] }
        unwanted = antiTerms.map { _ in [:] }
        matchesItself = terms.allSatisfy { $0.matches(pod, snapshot.namespaceLabels) }
        snapshot.groups.eachConcerned { group in
            for term in group.sample.constraints?.antiAffinity ?? []
            where term.matches(pod, snapshot.namespaceLabels) {
                snapshot.eachDomain(of: term.topologyKey, group) {
                    forbidden[term.topologyKey, default: [:]][$0, default: 0] += $1
                }
            }
        }
        guard !terms.isEmpty || !antiTerms.isEmpty else { return }
        snapshot.groups.each(in: PodTerm.namespaces(of: terms + antiTerms)) { count($0, snapshot) }
    }

    private mutating func count(_ group: PodGroup, _ snapshot: Snapshot) {
        if !terms.isEmpty && terms.allSatisfy({ $0.matches(group.sample, snapshot.namespaceLabels) }) {
            for (i, term) in terms.enumerated() {
                snapshot.eachDomain(of: term.topologyKey, group) {
                    wanted[i][$0, default: 0] += $1
                    attracting += $1
                }
            }
        }
        for (i, term) in antiTerms.enumerated() where term.matches(group.sample, snapshot.namespaceLabels) {
            snapshot.eachDomain(of: term.topologyKey, group) { unwanted[i][$0, default: 0] += $1 }
        }
    }

    /// Whether no required affinity or anti-affinity affects this pod, neither its own nor another pod's.
    var isTrivial: Bool { terms.isEmpty && antiTerms.isEmpty && forbidden.isEmpty }

    /// Updates the counts when `other` is added to a node or removed from it.
    mutating func change(
        _ pod: SchedulingPod, _ other: SchedulingPod, on node: SchedulingNode,
        _ namespaceLabels: [String: [String: String]], by sign: Int
    ) {
        if other.constraints?.antiAffinity.isEmpty == false {
            forbid(pod, other, on: node, namespaceLabels, by: sign)
        }
        count(other, on: node, namespaceLabels, by: sign)
    }

    private mutating func forbid(
        _ pod: SchedulingPod, _ other: SchedulingPod, on node: SchedulingNode,
        _ namespaceLabels: [String: [String: String]], by sign: Int
    ) {
        for term in other.constraints?.antiAffinity ?? [] where term.matches(pod, namespaceLabels) {
            if let value = node.labels[term.topologyKey] {
                forbidden[term.topologyKey, default: [:]][value, default: 0] += sign
            }
        }
    }

    private mutating func count(
        _ other: SchedulingPod, on node: SchedulingNode, _ namespaceLabels: [String: [String: String]], by sign: Int
    ) {
        if !terms.isEmpty && terms.allSatisfy({ $0.matches(other, namespaceLabels) }) {
            for (i, term) in terms.enumerated() {
                guard let value = node.labels[term.topologyKey] else { continue }
                wanted[i][value, default: 0] += sign
                attracting += sign
            }
        }
        for (i, term) in antiTerms.enumerated() where term.matches(other, namespaceLabels) {
            if let value = node.labels[term.topologyKey] { unwanted[i][value, default: 0] += sign }
        }
    }

    /// Whether the pod's required affinity allows the node.
    func isSatisfied(by node: SchedulingNode) -> Bool {
        guard !terms.isEmpty else { return true }
        guard terms.allSatisfy({ node.labels[$0.topologyKey] != nil }) else { return false }
        if terms.indices.allSatisfy({ has(wanted[$0], terms[$0].topologyKey, node) }) { return true }
        return matchesItself && attracting == 0
    }

    /// Whether the pod's own anti-affinity forbids the node.
    func isRepelled(by node: SchedulingNode) -> Bool {
        antiTerms.indices.contains { has(unwanted[$0], antiTerms[$0].topologyKey, node) }
    }

    /// Whether the anti-affinity of an existing pod forbids the node.
    func offends(_ node: SchedulingNode) -> Bool {
        forbidden.contains { has($0.value, $0.key, node) }
    }

    private func has(_ counts: Counts, _ key: String, _ node: SchedulingNode) -> Bool {
        node.labels[key].map { counts[$0, default: 0] > 0 } ?? false
    }
}

extension Snapshot {
    /// Calls `body` for each node with pods of the group, with the node's value of the label `key` and the number of
    /// pods.
    func eachDomain(of key: String, _ group: PodGroup, _ body: (_ value: String, _ pods: Int) -> Void) {
        for (slot, count) in group.places {
            if let value = slots[slot].view.labels[key] { body(value, count) }
        }
    }
}

extension PodTerm {
    /// Returns the namespaces that the terms list. Returns nil if a term has a namespace selector, because any
    /// namespace may then match.
    static func namespaces(of terms: [PodTerm]) -> Set<String>? {
        guard terms.allSatisfy({ $0.namespaceSelector == nil }) else { return nil }
        return terms.reduce(into: []) { $0.formUnion($1.namespaces) }
    }
}

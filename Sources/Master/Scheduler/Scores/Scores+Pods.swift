// Scores that depend on the pods already on a node: spreading over nodes and zones, and preferred pod affinity.

import API

extension Scores {
    /// Scores nodes by the pod's soft spread constraints. Without any constraints, pods of one controller spread over
    /// hosts and zones (Kubernetes' default).
    func spreading() -> [Int64]? {
        let all = pod.constraints?.spread ?? []
        guard !all.isEmpty else { return siblings() }
        let soft = all.filter { !$0.isHard }
        guard !soft.isEmpty else { return nil }
        // Nodes that lack the topology label of any constraint are left out and score 0.
        let takesPart = nodes.map { SpreadCounts.hasLabels(snapshot.slots[$0].view, soft) }
        var penalties = [Double](repeating: 0, count: nodes.count)
        for constraint in soft {
            var counts: [String: Int64] = [:]
            for (i, slot) in nodes.enumerated() where takesPart[i] {
                counts[snapshot.slots[slot].view.labels[constraint.topologyKey] ?? "", default: 0] += 0
            }
            snapshot.groups.each(in: [pod.namespace]) { group in
                guard constraint.counts(group.sample) else { return }
                for (slot, count) in group.places {
                    let node = snapshot.slots[slot].view
                    guard let value = node.labels[constraint.topologyKey], let known = counts[value],
                        SpreadCounts.hasLabels(node, soft), constraint.includes(node, for: pod)
                    else { continue }
                    counts[value] = known + Int64(count)
                }
            }
            let weight = Self.logarithm(counts.count + 2)
            for (i, slot) in nodes.enumerated() where takesPart[i] {
                let count = counts[snapshot.slots[slot].view.labels[constraint.topologyKey] ?? ""] ?? 0
                penalties[i] += Double(count) * weight + Double(constraint.maxSkew - 1)
            }
        }
        return Self.inverted(penalties, takesPart)
    }

    /// Scores nodes by the pods of the same controller, with a maximum skew of 3 for hosts and 5 for zones.
    private func siblings() -> [Int64]? {
        guard !pod.controllerUID.isEmpty, let siblings = snapshot.siblings[pod.controllerUID] else { return nil }
        var byZone: [Int: Int64] = [:]
        for (slot, count) in siblings { byZone[snapshot.rooms[slot].zone, default: 0] += count }
        let zones = Set(nodes.map { snapshot.rooms[$0].zone }).count
        let hostWeight = Self.logarithm(nodes.count + 2)
        let zoneWeight = Self.logarithm(zones + 2)
        let penalties = nodes.map { slot -> Double in
            let zone = snapshot.rooms[slot].zone
            let inZone = zone < 0 ? 0 : Double(byZone[zone] ?? 0) * zoneWeight + 4
            return Double(siblings[slot] ?? 0) * hostWeight + 2 + inZone
        }
        return Self.inverted(penalties, nil)
    }

    /// Converts penalties to scores, where the lowest penalty scores 100. Nodes for which `takesPart` is false score 0.
    private static func inverted(_ penalties: [Double], _ takesPart: [Bool]?) -> [Int64]? {
        let rounded = penalties.map { Int64($0.rounded()) }
        var least = Int64.max
        var most: Int64 = 0
        for (i, penalty) in rounded.enumerated() where takesPart?[i] ?? true {
            least = min(least, penalty)
            most = max(most, penalty)
        }
        guard least != Int64.max else { return nil }
        return rounded.indices.map { i in
            guard takesPart?[i] ?? true else { return 0 }
            return most == 0 ? 100 : (most + least - rounded[i]) * 100 / most
        }
    }

    /// A natural logarithm that is good enough for weights and the same on every machine.
    private static func logarithm(_ number: Int) -> Double {
        var rest = Double(max(1, number))
        var whole = 0.0
        while rest >= 2 {
            rest /= 2
            whole += 1
        }
        let y = (rest - 1) / (rest + 1)
        return whole * 0.693147180559945 + 2 * (y + y * y * y / 3 + y * y * y * y * y / 5)
    }

    /// Scores nodes by the pod's preferred affinities, and by those of the pods that are already there.
    func neighbours() -> [Int64]? {
        let mine = pod.constraints.map { $0.preferredAffinity + $0.preferredAntiAffinity } ?? []
        guard !mine.isEmpty || snapshot.groups.hasConcerned else { return nil }
        // The summed weights, by topology key and then by its value.
        var sums: [String: [String: Int64]] = [:]
        if !mine.isEmpty {
            snapshot.groups.each(in: PodTerm.namespaces(of: mine.map(\.term))) { group in
                weigh(pod.constraints?.preferredAffinity ?? [], about: group.sample, group, 1, into: &sums)
                weigh(pod.constraints?.preferredAntiAffinity ?? [], about: group.sample, group, -1, into: &sums)
            }
        }
        snapshot.groups.eachConcerned { group in
            guard let theirs = group.sample.constraints else { return }
            weigh(theirs.preferredAffinity, about: pod, group, 1, into: &sums)
            weigh(theirs.preferredAntiAffinity, about: pod, group, -1, into: &sums)
            weigh(theirs.affinity.map { Weighted(weight: 1, term: $0) }, about: pod, group, 1, into: &sums)
        }
        guard !sums.isEmpty else { return nil }
        let scores = nodes.map { slot in
            let labels = snapshot.slots[slot].view.labels
            return sums.reduce(Int64(0)) { sum, entry in sum + (labels[entry.key].flatMap { entry.value[$0] } ?? 0) }
        }
        guard let least = scores.min(), let most = scores.max(), most > least else { return nil }
        return scores.map { ($0 - least) * 100 / (most - least) }
    }

    /// For each term that matches `target`, adds the term's weight to the topology domain of every pod in `group`.
    private func weigh(
        _ terms: [Weighted<PodTerm>], about target: SchedulingPod, _ group: PodGroup, _ sign: Int64,
        into sums: inout [String: [String: Int64]]
    ) {
        for preference in terms where preference.term.matches(target, snapshot.namespaceLabels) {
            let key = preference.term.topologyKey
            snapshot.eachDomain(of: key, group) {
                sums[key, default: [:]][$0, default: 0] += sign * preference.weight * Int64($1)
            }
        }
    }
}

// Scores that depend on the pods already on a node: spreading over nodes and zones, and preferred pod affinity.

import API

extension Scores {
    /// Scores nodes by the pod's soft spread constraints. Without any constraints, pods of one controller or
    /// Service spread over hosts and zones (Kubernetes' default).
    func topologySpreadScores() -> [Int64]? {
        // Like all scores, the result has one value for each of `nodes`, or is nil if it does not apply. `nodes` holds
        // slots, which are indexes into `snapshot.slots`.
        let all = pod.constraints?.spread ?? []
        guard !all.isEmpty else { return profile.defaultSpread == nil ? defaultSpreadScores() : nil }
        let softConstraints = all.filter { !$0.isHard }
        guard !softConstraints.isEmpty else { return nil }
        // Nodes that lack the topology label of any constraint are left out and score 0.
        let isEligible = nodes.map { SpreadCounts.hasLabels(snapshot.slots[$0].view, softConstraints) }
        var penalties = [Double](repeating: 0, count: nodes.count)
        for constraint in softConstraints {
            var counts: [String: Int64] = [:]
            for (i, slot) in nodes.enumerated() where isEligible[i] {
                // Create an entry for the domain, so that a domain without matching pods counts too.
                counts[snapshot.slots[slot].view.labels[constraint.topologyKey] ?? "", default: 0] += 0
            }
            snapshot.groups.forEach(in: [pod.namespace]) { group in
                // A group is a set of pods with equal labels and affinity, and `sample` is any one of them.
                guard constraint.selects(group.sample) else { return }
                for (slot, count) in group.podCountBySlot {
                    let node = snapshot.slots[slot].view
                    guard let value = node.labels[constraint.topologyKey], let current = counts[value],
                        SpreadCounts.hasLabels(node, softConstraints), constraint.includes(node, for: pod)
                    else { continue }
                    counts[value] = current + Int64(count)
                }
            }
            // As in kube-scheduler, a pod weighs log(number of domains + 2).
            let weight = Self.logarithm(counts.count + 2)
            for (i, slot) in nodes.enumerated() where isEligible[i] {
                let count = counts[snapshot.slots[slot].view.labels[constraint.topologyKey] ?? ""] ?? 0
                penalties[i] += Double(count) * weight + Double(constraint.maxSkew - 1)
            }
        }
        return Self.scoresFromPenalties(penalties, isEligible)
    }

    /// The number of pods that all Services of this pod select too, by slot; nil if no Service selects the pod.
    private func servicePodCounts() -> [Int: Int64]? {
        var shared: [String: String] = [:]
        for selector in (snapshot.serviceSelectors[pod.namespace] ?? [:]).values
        where selector.allSatisfy({ pod.labels[$0.key] == $0.value }) {
            shared.merge(selector) { same, _ in same }
        }
        if shared.isEmpty { return nil }
        var counts: [Int: Int64] = [:]
        snapshot.groups.forEach(in: [pod.namespace]) { group in
            guard !group.sample.isBeingDeleted, shared.allSatisfy({ group.sample.labels[$0.key] == $0.value }) else {
                return
            }
            for (slot, count) in group.podCountBySlot { counts[slot, default: 0] += Int64(count) }
        }
        return counts
    }

    /// Scores nodes by the pods of the same controller or Services, with a maximum skew of 3 for hosts and 5 for zones.
    private func defaultSpreadScores() -> [Int64]? {
        let ofServices: [Int: Int64]? = pod.isSpreadByController ? nil : servicePodCounts()
        guard let podCounts = ofServices ?? snapshot.controllerPodCounts[pod.controllerUID] else { return nil }
        // `podCounts` is keyed by slot. Zones are numbered, and -1 stands for a node without a zone.
        var byZone: [Int: Int64] = [:]
        for (slot, count) in podCounts { byZone[snapshot.totals[slot].zone, default: 0] += count }
        let zones = Set(nodes.map { snapshot.totals[$0].zone }).count
        let hostWeight = Self.logarithm(nodes.count + 2)
        let zoneWeight = Self.logarithm(zones + 2)
        let penalties = nodes.map { slot -> Double in
            let zone = snapshot.totals[slot].zone
            // As in `topologySpreadScores`, each penalty includes `maxSkew - 1`: 4 for zones and 2 for hosts.
            let inZone = zone < 0 ? 0 : Double(byZone[zone] ?? 0) * zoneWeight + 4
            return Double(podCounts[slot] ?? 0) * hostWeight + 2 + inZone
        }
        return Self.scoresFromPenalties(penalties, nil)
    }

    /// Converts penalties to scores, where the lowest penalty scores 100. Nodes for which `isEligible` is false score
    /// 0.
    private static func scoresFromPenalties(_ penalties: [Double], _ isEligible: [Bool]?) -> [Int64]? {
        let rounded = penalties.map { Int64($0.rounded()) }
        var lowest = Int64.max
        var highest: Int64 = 0
        for (i, penalty) in rounded.enumerated() where isEligible?[i] ?? true {
            lowest = min(lowest, penalty)
            highest = max(highest, penalty)
        }
        guard lowest != Int64.max else { return nil }
        return rounded.indices.map { i in
            guard isEligible?[i] ?? true else { return 0 }
            return highest == 0 ? 100 : (highest + lowest - rounded[i]) * 100 / highest
        }
    }

    /// A natural logarithm that is good enough for weights and the same on every machine.
    private static func logarithm(_ number: Int) -> Double {
        var mantissa = Double(max(1, number))
        var exponent = 0.0
        while mantissa >= 2 {
            mantissa /= 2
            exponent += 1
        }
        // The number is now `mantissa` times 2 to the power of `exponent`.
        // The logarithm of `mantissa` comes from the series of 2 * artanh(y).
        let y = (mantissa - 1) / (mantissa + 1)
        let ln2: Double = 0.693147180559945
        return exponent * ln2 + 2 * (y + y * y * y / 3 + y * y * y * y * y / 5)
    }

    /// Scores nodes by the pod's preferred affinities, and by those of the pods that are already there.
    func podAffinityScores() -> [Int64]? {
        let ownPreferences = pod.constraints.map { $0.preferredAffinity + $0.preferredAntiAffinity } ?? []
        guard !ownPreferences.isEmpty || snapshot.groups.hasAnyWithAffinity else { return nil }
        // The summed weights, by topology key and then by its value.
        var sums: [String: [String: Int64]] = [:]
        if !ownPreferences.isEmpty {
            snapshot.groups.forEach(in: PodAffinityTerm.namespaces(of: ownPreferences.map(\.term))) { group in
                addWeights(pod.constraints?.preferredAffinity ?? [], about: group.sample, group, 1, into: &sums)
                addWeights(pod.constraints?.preferredAntiAffinity ?? [], about: group.sample, group, -1, into: &sums)
            }
        }
        snapshot.groups.forEachWithAffinity { group in
            guard let otherConstraints = group.sample.constraints else { return }
            addWeights(otherConstraints.preferredAffinity, about: pod, group, 1, into: &sums)
            addWeights(otherConstraints.preferredAntiAffinity, about: pod, group, -1, into: &sums)
            // An existing pod's required affinity attracts this pod too, with the weight 1.
            addWeights(
                otherConstraints.affinity.map { Weighted(weight: 1, term: $0) }, about: pod, group, 1, into: &sums)
        }
        guard !sums.isEmpty else { return nil }
        let scores = nodes.map { slot in
            let labels = snapshot.slots[slot].view.labels
            return sums.reduce(Int64(0)) { sum, entry in sum + (labels[entry.key].flatMap { entry.value[$0] } ?? 0) }
        }
        guard let lowest = scores.min(), let highest = scores.max(), highest > lowest else { return nil }
        return scores.map { ($0 - lowest) * 100 / (highest - lowest) }
    }

    /// For each term that matches `target`, adds the term's weight to the topology domain of every pod in `group`.
    /// `sign` is 1 for affinity and -1 for anti-affinity.
    private func addWeights(
        _ terms: [Weighted<PodAffinityTerm>], about target: SchedulingPod, _ group: PodGroup, _ sign: Int64,
        into sums: inout [String: [String: Int64]]
    ) {
        for preference in terms where preference.term.matches(target, snapshot.namespaceLabels) {
            let key = preference.term.topologyKey
            snapshot.forEachDomain(of: key, group) {
                sums[key, default: [:]][$0, default: 0] += sign * preference.weight * Int64($1)
            }
        }
    }
}

// Scores the feasible nodes for a pod. Each plugin gives a node 0 to 100 points, weighted by the pod's profile. The
// caller breaks ties randomly. No I/O.

import API

/// Scores of the feasible nodes for one pod.
struct Scores {
    let pod: SchedulingPod
    /// The nodes to score, as slots of the snapshot.
    let nodes: [Int]
    let snapshot: Snapshot
    let profile: SchedulerProfile

    init(_ pod: SchedulingPod, _ nodes: [Int], _ snapshot: Snapshot) {
        self.pod = pod
        self.nodes = nodes
        self.snapshot = snapshot
        profile = pod.scheduler ?? SchedulerProfile()
    }

    /// The weighted total for each node, in the order given.
    func total(_ devices: DeviceFilter? = nil) -> [Int64] {
        var total = resourceScores()
        // A plugin returns nil if it does not apply to the pod or would not distinguish the nodes.
        func add(_ scores: [Int64]?, of plugin: ScorePlugin) {
            guard let scores else { return }
            let weight: Int64 = profile.weight(plugin)
            for i in total.indices { total[i] &+= weight &* scores[i] }
        }
        add(profile.resources.map(configuredResourceScores), of: .resources)
        add(taintScores(), of: .taints)
        add(nodeAffinityScores(), of: .nodeAffinity)
        add(topologySpreadScores(), of: .spread)
        add(podAffinityScores(), of: .podAffinity)
        add(imageLocalityScores(), of: .images)
        add(devices?.scores(of: nodes.map { snapshot.slots[$0].view.name }).map { Self.normalized($0) }, of: .devices)
        return total
    }

    /// The plugin NodeResourcesFit with the profile's own strategy. An extended resource counts only for pods that
    /// request it.
    private func configuredResourceScores(_ scoring: ResourceScoring) -> [Int64] {
        nodes.map { slot in
            let (totals, node) = (snapshot.totals[slot], snapshot.slots[slot])
            return scoring.score { name in
                switch name {
                case "cpu": return (totals.scoredCPU &+ pod.scoredCPU, totals.cpu)
                case "memory": return (totals.scoredMemory &+ pod.scoredMemory, totals.memory)
                case "ephemeral-storage": return (totals.usedStorage &+ pod.requests.ephemeralStorage, totals.storage)
                default:
                    guard let request = pod.requests.extended[name], request > 0 else { return nil }
                    return (
                        node.requested.extended[name, default: 0] &+ request, node.view.allocatable.extended[name] ?? 0
                    )
                }
            }
        }
    }

    /// The weighted sum of the plugins BalancedAllocation and, with its default strategy, NodeResourcesFit.
    private func resourceScores() -> [Int64] {
        // The `scored` amounts count a missing request as 100m CPU or 200 MiB; the `used` amounts are the real
        // requests. A node's `cpu` and `memory` are its allocatable amounts.
        let cpu = pod.scoredCPU
        let memory = pod.scoredMemory
        let hasRequests = pod.requests.milliCPU > 0 || pod.requests.memory > 0
        let fitWeight: Int64 = profile.resources == nil ? profile.weight(.resources) : 0
        let balanceWeight: Int64 = profile.weight(.balance)
        return snapshot.totals.withUnsafeBufferPointer { totals in
            nodes.map { slot in
                let nodeTotals = totals[slot]
                var score: Int64 = 0
                // The number of resources over which the score is averaged.
                var weights: Int64 = 0
                if nodeTotals.cpu > 0 {
                    score += Self.freePercent(nodeTotals.scoredCPU &+ cpu, of: nodeTotals.cpu)
                    weights += 1
                }
                if nodeTotals.memory > 0 {
                    score += Self.freePercent(nodeTotals.scoredMemory &+ memory, of: nodeTotals.memory)
                    weights += 1
                }
                let fit: Int64 = weights > 0 ? score / weights : 0
                return fitWeight &* fit &+ (hasRequests ? balanceWeight * balanceScore(nodeTotals) : 0)
            }
        }
    }

    /// The percentage of a resource that remains free. A negative sum has overflowed, so it counts as full.
    private static func freePercent(_ used: Int64, of capacity: Int64) -> Int64 {
        (used > capacity || used < 0) ? 0 : (capacity &- used) &* 100 / capacity
    }

    /// The used part of a resource, from 0 to 1. A negative sum has overflowed, so it counts as full.
    private static func usedFraction(_ used: Int64, of capacity: Int64) -> Double {
        used < 0 ? 1 : min(1, Double(used) / Double(capacity))
    }

    /// Scores how much the pod evens out the node's CPU and memory utilization, from 50 to 100. A pod that changes
    /// nothing scores 75.
    private func balanceScore(_ nodeTotals: NodeTotals) -> Int64 {
        guard nodeTotals.cpu > 0, nodeTotals.memory > 0 else { return 75 }
        // 100 if CPU and memory are equally utilized after adding these requests, and 50 at the worst.
        func evenness(_ cpu: Int64, _ memory: Int64) -> Int64 {
            let difference =
                Self.usedFraction(nodeTotals.usedCPU &+ cpu, of: nodeTotals.cpu)
                - Self.usedFraction(nodeTotals.usedMemory &+ memory, of: nodeTotals.memory)
            return Int64((1 - abs(difference) / 2) * 100)
        }
        return 50 + (50 + evenness(pod.requests.milliCPU, pod.requests.memory) - evenness(0, 0)) / 2
    }

    /// Scores nodes by their untolerated PreferNoSchedule taints; fewer are better.
    private func taintScores() -> [Int64]? {
        guard nodes.contains(where: { snapshot.totals[$0].hasPreferNoScheduleTaint }) else { return nil }
        let counts = nodes.map { slot in
            Int64(snapshot.slots[slot].view.taints.count { $0.effect == "PreferNoSchedule" && !pod.tolerates($0) })
        }
        return counts.contains { $0 > 0 } ? Self.normalized(counts, reversed: true) : nil
    }

    /// Scores nodes by the summed weights of the preferred node affinity terms that they match.
    private func nodeAffinityScores() -> [Int64]? {
        guard let preferences = pod.constraints?.preferredNodes, !preferences.isEmpty else { return nil }
        return Self.normalized(
            nodes.map { slot in
                let node = snapshot.slots[slot].view
                return preferences.reduce(0) {
                    $1.term.matches(name: node.name, labels: node.labels) ? $0 + $1.weight : $0
                }
            })
    }

    /// Scores the images that a node already has, by size up to a cap. An image that few nodes have counts less, so
    /// that pods do not all follow the first one.
    private func imageLocalityScores() -> [Int64]? {
        // kube-scheduler's thresholds: up to 23 MiB scores 0, and 1000 MiB per container scores 100.
        let bytesMin: Int64 = 23 << 20
        let bytesMax = (1000 << 20) * Int64(max(1, pod.images.count))
        let total = Double(max(1, snapshot.sortedSlots.count))
        var sums = [Int64](repeating: 0, count: nodes.count)
        for image in pod.images {
            guard let sizeBySlot = snapshot.images[image] else { continue }
            let share = Double(sizeBySlot.count) / total
            for (i, slot) in nodes.enumerated() {
                guard let bytes = sizeBySlot[slot] else { continue }
                // Clamp the size that the node reports, so that the conversion back to an integer cannot trap.
                let clampedBytes = min(max(0, Double(bytes)), 1e15)
                sums[i] &+= Int64(clampedBytes * share)
            }
        }
        guard sums.contains(where: { $0 > bytesMin }) else { return nil }
        return sums.map { (min(max($0, bytesMin), bytesMax) - bytesMin) * 100 / (bytesMax - bytesMin) }
    }

    /// Scales the scores to 0...100, relative to the greatest. With `reversed`, the greatest becomes 0.
    static func normalized(_ scores: [Int64], reversed: Bool = false) -> [Int64] {
        let greatest = scores.max() ?? 0
        guard greatest > 0 else { return scores.map { _ in reversed ? 100 : 0 } }
        return scores.map { reversed ? 100 - $0 * 100 / greatest : $0 * 100 / greatest }
    }
}

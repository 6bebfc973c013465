// Scores the feasible nodes for a pod. Each plugin gives a node 0 to 100 points, weighted as in kube-scheduler. The
// caller breaks ties randomly. No I/O.

import API

/// Scores of the feasible nodes for one pod.
struct Scores {
    let pod: SchedulingPod
    /// The nodes to score, as slots of the snapshot.
    let nodes: [Int]
    let snapshot: Snapshot

    init(_ pod: SchedulingPod, _ nodes: [Int], _ snapshot: Snapshot) {
        self.pod = pod
        self.nodes = nodes
        self.snapshot = snapshot
    }

    /// The weighted total for each node, in the order given.
    func total(_ devices: DeviceNeeds? = nil) -> [Int64] {
        var total = resources()
        func add(_ scores: [Int64]?, weight: Int64) {
            guard let scores else { return }
            for i in total.indices { total[i] &+= weight &* scores[i] }
        }
        add(tolerance(), weight: 3)
        add(preferredNodes(), weight: 2)
        add(spreading(), weight: 2)
        add(neighbours(), weight: 2)
        add(images(), weight: 1)
        add(devices?.scores(of: nodes.map { snapshot.slots[$0].view.name }).map { Self.normalized($0) }, weight: 2)
        return total
    }

    /// The plugins LeastAllocated and BalancedAllocation, each with weight 1.
    private func resources() -> [Int64] {
        let cpu = pod.scoredCPU
        let memory = pod.scoredMemory
        let asks = pod.requests.milliCPU > 0 || pod.requests.memory > 0
        return snapshot.rooms.withUnsafeBufferPointer { rooms in
            nodes.map { slot in
                let room = rooms[slot]
                var score: Int64 = 0
                var weights: Int64 = 0
                if room.cpu > 0 {
                    score += Self.left(room.scoredCPU &+ cpu, of: room.cpu)
                    weights += 1
                }
                if room.memory > 0 {
                    score += Self.left(room.scoredMemory &+ memory, of: room.memory)
                    weights += 1
                }
                return (weights > 0 ? score / weights : 0) + (asks ? balance(room) : 0)
            }
        }
    }

    private static func left(_ used: Int64, of room: Int64) -> Int64 {
        used > room || used < 0 ? 0 : (room &- used) &* 100 / room
    }

    /// The used part of a resource, from 0 to 1. A negative sum has overflowed, so it counts as full.
    private static func part(_ used: Int64, of room: Int64) -> Double {
        used < 0 ? 1 : min(1, Double(used) / Double(room))
    }

    /// Scores how much the pod evens out the node's CPU and memory utilization, from 50 to 100. A pod that changes
    /// nothing scores 75.
    private func balance(_ room: NodeRoom) -> Int64 {
        guard room.cpu > 0, room.memory > 0 else { return 75 }
        func evenness(_ cpu: Int64, _ memory: Int64) -> Int64 {
            let difference =
                Self.part(room.usedCPU &+ cpu, of: room.cpu) - Self.part(room.usedMemory &+ memory, of: room.memory)
            return Int64((1 - abs(difference) / 2) * 100)
        }
        return 50 + (50 + evenness(pod.requests.milliCPU, pod.requests.memory) - evenness(0, 0)) / 2
    }

    /// Scores nodes by their untolerated PreferNoSchedule taints; fewer are better.
    private func tolerance() -> [Int64]? {
        guard nodes.contains(where: { snapshot.rooms[$0].isAvoided }) else { return nil }
        let counts = nodes.map { slot in
            Int64(snapshot.slots[slot].view.taints.count { $0.effect == "PreferNoSchedule" && !pod.tolerates($0) })
        }
        return counts.contains { $0 > 0 } ? Self.normalized(counts, reversed: true) : nil
    }

    private func preferredNodes() -> [Int64]? {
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
    private func images() -> [Int64]? {
        let low: Int64 = 23 << 20
        let high = (1000 << 20) * Int64(max(1, pod.images.count))
        let total = Double(max(1, snapshot.order.count))
        var sums = [Int64](repeating: 0, count: nodes.count)
        for image in pod.images {
            guard let holders = snapshot.images[image] else { continue }
            let share = Double(holders.count) / total
            for (i, slot) in nodes.enumerated() {
                if let bytes = holders[slot] { sums[i] &+= Int64(min(max(0, Double(bytes)), 1e15) * share) }
            }
        }
        guard sums.contains(where: { $0 > low }) else { return nil }
        return sums.map { (min(max($0, low), high) - low) * 100 / (high - low) }
    }

    /// Scales the scores to 0...100, relative to the greatest.
    static func normalized(_ scores: [Int64], reversed: Bool = false) -> [Int64] {
        let greatest = scores.max() ?? 0
        guard greatest > 0 else { return scores.map { _ in reversed ? 100 : 0 } }
        return scores.map { reversed ? 100 - $0 * 100 / greatest : $0 * 100 / greatest }
    }
}

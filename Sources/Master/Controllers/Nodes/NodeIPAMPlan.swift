// Assigns each node a pod CIDR for each IP family. It takes the lowest free CIDR, so the result is deterministic. No
// CIDR is assigned twice, because the controller plans all nodes under one queue key and waits until its cache shows
// the last assignment. No I/O.

import API

package enum NodeIPAMPlan {
    /// `ranges` has the cluster CIDR of each IP family, the primary one first. A node keeps the pod CIDRs that it has,
    /// and gets one for each family that it lacks.
    package static func changes(_ nodes: [NodeView], _ ranges: [PodRange]) -> [Change] {
        var pools = ranges.map { Pool(range: $0) }
        for text in nodes.flatMap(\.podCIDRs) { for i in pools.indices { pools[i].markUsed(text) } }
        // A nil family is a pod CIDR that cannot be parsed. Such a node is left alone.
        let incomplete = nodes.filter { node in
            !node.podFamilies.contains(nil) && ranges.contains { !node.podFamilies.contains($0.family) }
        }
        var changes: [Change] = []
        for node in incomplete.sorted(by: { ($0.createdAt, $0.name) < ($1.createdAt, $1.name) }) {
            let missing = pools.indices.filter { !node.podFamilies.contains(pools[$0].range.family) }
            guard missing.allSatisfy({ pools[$0].advanceToFree() }) else {
                changes.append(
                    .event(
                        NewEvent(
                            node.reference, warning: true, "CIDRNotAvailable",
                            "Node \(node.name) status is now: CIDRNotAvailable")))
                continue
            }
            let all = node.podCIDRs + missing.compactMap { pools[$0].take() }
            let patch: JSON = [
                "metadata": ["resourceVersion": .string(node.resourceVersion)],
                "spec": ["podCIDR": .string(all[0]), "podCIDRs": .array(all.map { .string($0) })]
            ]
            changes.append(.patch(.nodes, node.target, .merge, patch))
        }
        return changes
    }

    /// Whether a node has fewer pod CIDRs than the cluster has IP families.
    static func isIncomplete(_ node: NodeView, _ ranges: [PodRange]) -> Bool { node.podCIDRs.count < ranges.count }

    /// The allocator for one cluster CIDR. It identifies each per-node CIDR by its index.
    private struct Pool {
        let range: PodRange
        private var used: Set<UInt32> = []
        private var next: UInt32 = 0

        init(range: PodRange) { self.range = range }

        mutating func markUsed(_ text: String) {
            if let indexes = range.indexes(of: text) { used.formUnion(indexes) }
        }

        /// Moves `next` to the first free index. Returns false if none is free.
        mutating func advanceToFree() -> Bool {
            while next < range.count && used.contains(next) { next += 1 }
            return next < range.count
        }

        mutating func take() -> String? {
            guard advanceToFree() else { return nil }
            used.insert(next)
            return range.text(next)
        }
    }
}

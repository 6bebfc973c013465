// Assigns each node a pod CIDR for each IP family. A node whose Node was deleted gets back the CIDR in which its pods
// still run; any other gets the lowest free one. No CIDR is assigned twice, because the controller plans all nodes
// under one queue key and waits until its cache shows the last assignment. No I/O.

import API

package enum NodeIPAMPlan {
    /// `ranges` has the cluster CIDR of each IP family, the primary one first. A node keeps the pod CIDRs that it has,
    /// and gets one for each family that it lacks. `pods` must include those of the nodes that lack one or do not
    /// exist.
    package static func changes(_ nodes: [NodeView], _ ranges: [PodRange], pods: [PodView] = []) -> [Change] {
        let addressed = pods.filter { !$0.isOnHostNetwork && !$0.isFinished }
        var pools = ranges.map { Pool(range: $0, pods: addressed) }
        for node in nodes {
            for case let range? in node.podRanges { for i in pools.indices { pools[i].markUsed(range) } }
        }
        func lacks(_ node: NodeView, _ family: IPFamily) -> Bool { !node.podRanges.contains { $0?.family == family } }
        // A node with a pod CIDR that cannot be parsed is left alone.
        let incomplete = nodes.filter { node in
            ranges.contains { lacks(node, $0.family) } && !node.podRanges.contains(nil)
        }
        var changes: [Change] = []
        // Returning nodes come first, because the last free CIDRs may be theirs.
        let returning = Set(incomplete.map(\.name).filter { name in pools.contains { $0.earlier(of: name) != nil } })
        func rank(_ node: NodeView) -> (Int, Int64, String) {
            (returning.contains(node.name) ? 0 : 1, node.createdAt, node.name)
        }
        for node in incomplete.sorted(by: { rank($0) < rank($1) }) {
            let missing = pools.indices.filter { lacks(node, pools[$0].range.family) }
            guard missing.allSatisfy({ pools[$0].hasFree }) else {
                changes.append(
                    .event(
                        NewEvent(
                            node.reference, warning: true, "CIDRNotAvailable",
                            "Node \(node.name) status is now: CIDRNotAvailable")))
                continue
            }
            let all = node.podCIDRs + missing.compactMap { pools[$0].take(for: node.name) }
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
        /// The CIDRs in which each node's pods have addresses, with the number of these pods.
        private var occupiedByNode: [String: [UInt32: Int]] = [:]
        private var occupied: Set<UInt32> = []
        private var used: Set<UInt32> = []
        /// Every CIDR before this one is used or occupied.
        private var next: UInt32 = 0

        init(range: PodRange, pods: [PodView]) {
            self.range = range
            for pod in pods {
                for address in pod.addresses.compactMap({ IPAddress($0) }) {
                    guard let index = range.indexes(of: CIDR(address))?.lowerBound else { continue }
                    occupiedByNode[pod.nodeName, default: [:]][index, default: 0] += 1
                    occupied.insert(index)
                }
            }
        }

        var hasFree: Bool { used.count < range.count }

        mutating func markUsed(_ taken: CIDR) {
            if let indexes = range.indexes(of: taken) { used.formUnion(indexes) }
        }

        /// The free CIDR with most of the node's pods.
        func earlier(of node: String) -> UInt32? {
            let free = (occupiedByNode[node] ?? [:]).filter { !used.contains($0.key) }
            return free.max { ($0.value, $1.key) < ($1.value, $0.key) }?.key
        }

        /// Takes the node's earlier CIDR, or else the lowest without any pod. One in which pods of
        /// another node run is the last resort.
        mutating func take(for node: String) -> String? {
            while next < range.count && (used.contains(next) || occupied.contains(next)) { next += 1 }
            let lowest = next < range.count ? next : occupied.subtracting(used).min()
            guard let index = earlier(of: node) ?? lowest else { return nil }
            used.insert(index)
            return range.text(index)
        }
    }
}

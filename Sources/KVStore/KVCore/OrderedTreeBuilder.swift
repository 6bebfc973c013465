// Bulk-loads an `OrderedTree` from records that arrive in key order, from disk or from a snapshot. It fills leaves
// completely and needs no searches or copies. It must fail if the records are out of order.

/// Call `append` for each record, then `finish` once.
package struct OrderedTreeBuilder {
    private var leaves: [TreeNode] = []
    private var records: [KeyValue] = []
    private var last: Key?
    private var isOrdered = true

    package init() { records.reserveCapacity(OrderedTree.widthMax) }

    package mutating func append(_ record: KeyValue) {
        if let last, !(last < record.key) { isOrdered = false }
        last = record.key
        records.append(record)
        if records.count == OrderedTree.widthMax { closeLeaf() }
    }

    private mutating func closeLeaf() {
        leaves.append(TreeNode(records: records))
        records = []
        records.reserveCapacity(OrderedTree.widthMax)
    }

    /// The finished tree; nil if the keys were out of order or one was repeated.
    package mutating func finish() -> OrderedTree? {
        guard isOrdered else { return nil }
        if !records.isEmpty { closeLeaf() }
        var tree = OrderedTree()
        var level = leaves.map { (smallest: $0.records[0].key, node: $0) }
        leaves = []
        while level.count > 1 { level = Self.parentLevel(level) }
        if let top = level.first { tree.root = top.node }
        return tree
    }

    /// Builds the next level up, grouping neighbouring nodes evenly so that no parent is underfull.
    private static func parentLevel(_ level: [(smallest: Key, node: TreeNode)]) -> [(smallest: Key, node: TreeNode)] {
        let groups = (level.count + OrderedTree.widthMax - 1) / OrderedTree.widthMax
        return (0..<groups).map { group in
            let start = level.count * group / groups
            let end = level.count * (group + 1) / groups
            let part = level[start..<end]
            let children = part.map(\.node)
            let node = TreeNode(
                separators: part.dropFirst().map(\.smallest), children: children,
                count: children.reduce(0) { $0 + $1.count })
            return (part[part.startIndex].smallest, node)
        }
    }
}

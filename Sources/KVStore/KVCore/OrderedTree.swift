// The store's current state: a copy-on-write B+ tree of records in key order. A write copies only the nodes on its
// path, so readers on any thread can keep an immutable snapshot while the single writer continues. A shared node is
// never modified: every mutation first checks that the node is uniquely referenced.
import Glibc
import Synchronization

/// A node of the tree. A leaf holds records; an inner node holds children, and a lower bound on the keys of each child
/// except the first. It is `@unchecked Sendable` because it is changed only while a single tree references it.
final class TreeNode: @unchecked Sendable {
    var records: [KeyValue]
    var separators: [Key]
    var children: [TreeNode]
    /// The number of records in this subtree.
    var count: Int
    /// No record in this subtree was modified after this revision.
    var newest: Revision
    /// The Bloom filters of the records in a leaf or below a parent of leaves, a cache for searches by content (see
    /// `Signature.swift`). Empty until the first such search after the subtree changed.
    let signatures = Mutex<[Signature]>([])

    init(records: [KeyValue], newest: Revision? = nil) {
        self.records = records
        separators = []
        children = []
        count = records.count
        self.newest = newest ?? records.reduce(.zero) { max($0, $1.modRevision) }
    }

    init(separators: [Key], children: [TreeNode], count: Int, newest: Revision? = nil) {
        records = []
        self.separators = separators
        self.children = children
        self.count = count
        self.newest = newest ?? children.reduce(.zero) { max($0, $1.newest) }
    }

    var isLeaf: Bool { children.isEmpty }
    var width: Int { isLeaf ? records.count : children.count }

    func copy() -> TreeNode {
        if isLeaf { return TreeNode(records: records, newest: newest) }
        return TreeNode(separators: separators, children: children, count: count, newest: newest)
    }
}

/// Records in key order; copying it is O(1).
package struct OrderedTree: Sendable {
    /// The maximum width of a node. While readers hold a snapshot, a write copies one node of each level, so narrow
    /// nodes keep writes cheap.
    static let widthMax = 16
    /// A narrower node is merged with a neighbour if both fit into one.
    static let widthMin = 4
    var root = TreeNode(records: [])

    package init() {}

    package var count: Int { root.count }

    package func get(_ key: Key) -> KeyValue? {
        var node = root
        while !node.isLeaf { node = node.children[Self.childIndex(node.separators, key)] }
        let i = Self.lowerBound(node.records, key)
        return i < node.records.count && node.records[i].key == key ? node.records[i] : nil
    }

    /// Stores the record and returns the previous one.
    @discardableResult
    package mutating func put(_ record: KeyValue) -> KeyValue? {
        var record = record
        return put(&record) { _, _ in }
    }

    /// Like `put`, but if the key exists, `carryOver(&new, old)` can update the new record in the same descent.
    mutating func put(_ record: inout KeyValue, _ carryOver: (inout KeyValue, KeyValue) -> Void) -> KeyValue? {
        let (previous, split) = Self.put(&root, &record, carryOver)
        if let split { grow(split) }
        return previous
    }

    @discardableResult
    package mutating func remove(_ key: Key) -> KeyValue? {
        guard get(key) != nil else { return nil }
        let previous = Self.remove(&root, key)
        while root.children.count == 1 { root = root.children[0] }
        return previous
    }

    /// Adds a level after the root was split.
    private mutating func grow(_ split: Split) {
        root = TreeNode(
            separators: [split.separator], children: [root, split.right], count: root.count + split.right.count)
    }
}

// MARK: Search

extension OrderedTree {
    /// The first index whose key is not below `key`.
    static func lowerBound(_ records: [KeyValue], _ key: Key) -> Int {
        records.withUnsafeBufferPointer { records in
            key.bytes.withUnsafeBytes { bytes in
                var low = 0
                var high = records.count
                while low < high {
                    let middle = (low + high) / 2
                    if compare(records[middle].key.bytes, bytes) < 0 { low = middle + 1 } else { high = middle }
                }
                return low
            }
        }
    }

    /// The index of the child whose subtree would hold `key`.
    static func childIndex(_ separators: [Key], _ key: Key) -> Int {
        separators.withUnsafeBufferPointer { separators in
            key.bytes.withUnsafeBytes { bytes in
                var low = 0
                var high = separators.count
                while low < high {
                    let middle = (low + high) / 2
                    if compare(separators[middle].bytes, bytes) > 0 { high = middle } else { low = middle + 1 }
                }
                return low
            }
        }
    }

    /// Returns a negative number, zero or a positive number, in the order of `Key`.
    @inline(__always)
    private static func compare(_ left: borrowing [UInt8], _ right: UnsafeRawBufferPointer) -> Int {
        left.withUnsafeBytes { left in
            let count = min(left.count, right.count)
            if count > 0, let a = left.baseAddress, let b = right.baseAddress {
                let order = memcmp(a, b, count)
                if order != 0 { return Int(order) }
            }
            return left.count - right.count
        }
    }

    /// How many records have a key below `key`.
    package func rank(_ key: Key) -> Int {
        var node = root
        var rank = 0
        while !node.isLeaf {
            let index = Self.childIndex(node.separators, key)
            for i in 0..<index { rank += node.children[i].count }
            node = node.children[index]
        }
        return rank + Self.lowerBound(node.records, key)
    }

    package func count(_ range: KeyRange) -> Int {
        let upper = range.upper.map { rank($0) } ?? count
        return max(0, upper - rank(range.lower))
    }

    /// Visits the records of a range in key order until `body` returns false.
    package func forEach(_ range: KeyRange, _ body: (KeyValue) throws -> Bool) rethrows {
        try forEachLeaf(range) { leaf, positions in
            try leaf.records.withUnsafeBufferPointer { records in try positions.allSatisfy { try body(records[$0]) } }
        }
    }

    /// Visits the records of a range that were modified after a revision, in key order. It skips unchanged subtrees, so
    /// its cost depends on the number of changes, not of records.
    package func forEach(_ range: KeyRange, modifiedAfter revision: Revision, _ body: (KeyValue) -> Void) {
        forEachLeaf(range, modifiedAfter: revision) { leaf, positions in
            for position in positions where leaf.records[position].modRevision > revision {
                body(leaf.records[position])
            }
            return true
        }
    }

    /// Calls `body` with each leaf of a range and the positions of the range's records in it, until `body` returns
    /// false. With `revision`, it may skip leaves without a later record.
    func forEachLeaf(
        _ range: KeyRange, modifiedAfter revision: Revision? = nil, _ body: (TreeNode, Range<Int>) throws -> Bool
    ) rethrows {
        _ = try Self.visitLeaves(root, from: range.lower, upTo: range.upper, revision, body)
    }

    /// Returns false once `body` has. A bound is nil if the whole node lies within it.
    private static func visitLeaves(
        _ node: TreeNode, from lower: Key?, upTo upper: Key?, _ revision: Revision?,
        _ body: (TreeNode, Range<Int>) throws -> Bool
    ) rethrows -> Bool {
        if let revision, node.newest <= revision { return true }
        if node.isLeaf {
            let first = lower.map { lowerBound(node.records, $0) } ?? 0
            let end = upper.map { lowerBound(node.records, $0) } ?? node.records.count
            return try first >= end || body(node, first..<end)
        }
        let first = lower.map { childIndex(node.separators, $0) } ?? 0
        let last = upper.map { childIndex(node.separators, $0) } ?? node.children.count - 1
        return try first > last
            || (first...last).allSatisfy {
                try visitLeaves(
                    node.children[$0], from: $0 == first ? lower : nil, upTo: $0 == last ? upper : nil, revision, body)
            }
    }
}

// MARK: Change

extension OrderedTree {
    /// The result of splitting a node: its new right sibling, and the lower bound of the keys in that sibling.
    struct Split {
        var separator: Key
        var right: TreeNode
    }

    /// Stores the record in a subtree. Returns the previous record, and the split if `node` became too wide.
    private static func put(
        _ node: inout TreeNode, _ record: inout KeyValue, _ carryOver: (inout KeyValue, KeyValue) -> Void
    ) -> (KeyValue?, Split?) {
        if !isKnownUniquelyReferenced(&node) { node = node.copy() }
        node.newest = max(node.newest, record.modRevision)
        node.signatures.withLock { $0 = [] }
        guard !node.isLeaf else { return putLeaf(node, &record, carryOver) }
        let index = childIndex(node.separators, record.key)
        let (previous, split) = put(&node.children[index], &record, carryOver)
        if previous == nil { node.count += 1 }
        guard let split else { return (previous, nil) }
        node.separators.insert(split.separator, at: index)
        node.children.insert(split.right, at: index + 1)
        return (previous, node.children.count > widthMax ? splitInner(node) : nil)
    }

    private static func putLeaf(
        _ node: TreeNode, _ record: inout KeyValue, _ carryOver: (inout KeyValue, KeyValue) -> Void
    ) -> (KeyValue?, Split?) {
        let i = lowerBound(node.records, record.key)
        if i < node.records.count, node.records[i].key == record.key {
            let previous = node.records[i]
            carryOver(&record, previous)
            node.records[i] = record
            return (previous, nil)
        }
        node.records.insert(record, at: i)
        node.count += 1
        return (nil, node.records.count > widthMax ? splitLeaf(node, appending: i == node.count - 1) : nil)
    }

    /// Splits an overfull leaf in half. If the new key was the last one, the left leaf stays full instead, so that keys
    /// that arrive in order fill their leaves.
    private static func splitLeaf(_ node: TreeNode, appending: Bool) -> Split {
        let middle = appending ? widthMax : node.records.count / 2
        let right = TreeNode(records: Array(node.records[middle...]))
        node.records = Array(node.records[..<middle])
        node.count = node.records.count
        return Split(separator: right.records[0].key, right: right)
    }

    private static func splitInner(_ node: TreeNode) -> Split {
        let middle = node.children.count / 2
        let children = Array(node.children[middle...])
        let count = children.reduce(0) { $0 + $1.count }
        let right = TreeNode(separators: Array(node.separators[middle...]), children: children, count: count)
        let separator = node.separators[middle - 1]
        node.children = Array(node.children[..<middle])
        node.separators = Array(node.separators[..<(middle - 1)])
        node.count -= count
        return Split(separator: separator, right: right)
    }

    /// Removes a key from a subtree. The key must exist.
    private static func remove(_ node: inout TreeNode, _ key: Key) -> KeyValue {
        if !isKnownUniquelyReferenced(&node) { node = node.copy() }
        node.count -= 1
        node.signatures.withLock { $0 = [] }
        if node.isLeaf { return node.records.remove(at: lowerBound(node.records, key)) }
        let index = childIndex(node.separators, key)
        let previous = remove(&node.children[index], key)
        if node.children[index].width < widthMin { mergeChild(node, index) }
        return previous
    }

    /// Merges an underfull child with a neighbour, if both fit into one node.
    private static func mergeChild(_ node: TreeNode, _ index: Int) {
        guard node.children.count > 1 else { return }
        let left = index > 0 ? index - 1 : index
        let a = node.children[left]
        let b = node.children[left + 1]
        guard a.width + b.width <= widthMax else { return }
        let merged =
            a.isLeaf
            ? TreeNode(records: a.records + b.records)
            : TreeNode(
                separators: a.separators + [node.separators[left]] + b.separators, children: a.children + b.children,
                count: a.count + b.count)
        node.children[left] = merged
        node.children.remove(at: left + 1)
        node.separators.remove(at: left)
    }
}

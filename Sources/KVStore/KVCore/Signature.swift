// Searching a range by content without reading most of its values. Each record has a signature: a Bloom filter of the
// terms that the store's user finds in its value. A leaf of the tree keeps the signatures of its records from the first
// search until it changes, so they are right for every view that has the leaf, and nothing has to follow the changes.
// A search may visit records without the terms; it must never leave out one that has them.
import Synchronization

/// A set of terms in 128 bits. It may seem to contain a term that was not added.
package struct Signature: Hashable, Sendable {
    /// With three bits, a record with six terms seems to have a given other one in about 1 of 400 cases.
    private static let bitsOfTerm = 3
    private var bits: UInt128

    package static let empty = Signature(bits: 0)
    /// For a value whose terms cannot be read: every search visits it.
    package static let everything = Signature(bits: .max)

    package mutating func insert(_ term: some Sequence<UInt8>) {
        var hash = mix64(term.reduce(0) { ($0 ^ UInt64($1)) &* 0x100_0000_01b3 })
        for _ in 0..<Self.bitsOfTerm {
            bits |= 1 &<< UInt128(hash & 127)
            hash >>= 7
        }
    }

    package func mayContain(_ other: Signature) -> Bool { bits & other.bits == other.bits }
}

extension KVView {
    /// Visits, in key order, the records whose signature may contain `wanted`; the body answers false to stop. `sign`
    /// gets records as they are stored. Its results are kept: all callers in a process must pass the same function.
    package func forEach(
        _ range: KeyRange, containing wanted: Signature, sign: (KeyValue) -> Signature, _ body: (KeyValue) -> Bool
    ) {
        if wanted == .empty { return forEach(range, body) }
        tree.forEachLeaf(range) { leaf, places in
            let signatures = leaf.signatures.withLock { kept in
                if kept.isEmpty { kept = leaf.records.map(sign) }
                return kept
            }
            for place in places where signatures[place].mayContain(wanted) {
                if !body(opened(leaf.records[place])) { return false }
            }
            return true
        }
    }
}

extension OrderedTree {
    /// Visits the leaves of a range with the places of its records in them, until the body answers false.
    fileprivate func forEachLeaf(_ range: KeyRange, _ body: (TreeNode, Range<Int>) -> Bool) {
        _ = Self.visitLeaves(root, from: range.lower, upTo: range.upper, body)
    }

    /// A bound is nil for a node that lies wholly on its inner side.
    private static func visitLeaves(
        _ node: TreeNode, from lower: Key?, upTo upper: Key?, _ body: (TreeNode, Range<Int>) -> Bool
    ) -> Bool {
        if node.isLeaf {
            let first = lower.map { lowerBound(node.records, $0) } ?? 0
            let end = upper.map { lowerBound(node.records, $0) } ?? node.records.count
            return first >= end || body(node, first..<end)
        }
        let first = lower.map { childIndex(node.separators, $0) } ?? 0
        let last = upper.map { childIndex(node.separators, $0) } ?? node.children.count - 1
        return first > last
            || (first...last).allSatisfy {
                visitLeaves(node.children[$0], from: $0 == first ? lower : nil, upTo: $0 == last ? upper : nil, body)
            }
    }
}

// Searches a key range by content without reading most values. Each record has a signature: a Bloom filter of the
// search terms (such as labels) that the caller extracts from its value. A tree leaf and its parent cache the
// signatures from the first search until the leaf changes, so writes only drop them. A search may visit records that
// do not match, but must never skip one that does.
import Synchronization

/// A 128-bit Bloom filter of terms. False positives are possible.
package struct Signature: Hashable, Sendable {
    /// With three bits per term, a record with six terms has a false-positive rate of about 1 in 400.
    private static let bitsPerTerm = 3
    private var bits: UInt128

    package static let empty = Signature(bits: 0)
    /// The signature of a value whose terms cannot be read. It matches every search.
    package static let everything = Signature(bits: .max)

    package mutating func insert(_ term: some Sequence<UInt8>) {
        // An FNV-style hash of the term. Each group of 7 bits then selects one of the 128 bits.
        var hash = mix64(term.reduce(0) { ($0 ^ UInt64($1)) &* 0x100_0000_01b3 })
        for _ in 0..<Self.bitsPerTerm {
            bits |= 1 &<< UInt128(hash & 127)
            hash >>= 7
        }
    }

    package func mayContain(_ other: Signature) -> Bool { (bits & other.bits) == other.bits }
}

extension KVView {
    /// Visits, in key order, the records whose signature may contain `wanted`, until `body` returns false. `sign`
    /// computes the signature of a stored, possibly encrypted record. Its results are cached in the tree, so all
    /// callers in a process must pass the same function.
    package func forEach(
        _ range: KeyRange, containing wanted: Signature, sign: (KeyValue) -> Signature, _ body: (KeyValue) -> Bool
    ) {
        if wanted == .empty { return forEach(range, body) }
        // A parent of leaves caches their signatures in one array, so that a search touches only leaves with a match.
        // Each leaf gets `widthMax` slots. The unused ones are empty, which never contains `wanted`.
        func signatures(of node: TreeNode) -> [Signature] {
            node.signatures.withLock { cached in
                guard cached.isEmpty else { return cached }
                cached = node.records.map(sign)
                cached.reserveCapacity(node.children.count * OrderedTree.widthMax)
                for leaf in node.children {
                    cached += signatures(of: leaf)
                    cached += repeatElement(Signature.empty, count: OrderedTree.widthMax - leaf.count)
                }
                return cached
            }
        }
        // `ranks` are the positions of the range's records within the subtree. Returns false once `body` has.
        func visit(_ node: TreeNode, _ ranks: Range<Int>) -> Bool {
            let isLeaf: Bool = node.isLeaf
            if isLeaf || (ranks.count == node.count && node.children[0].isLeaf) {
                let slots: [Signature] = signatures(of: node)
                for slot in isLeaf ? ranks : slots.indices where slots[slot].mayContain(wanted) {
                    let leaf: TreeNode = isLeaf ? node : node.children[slot / OrderedTree.widthMax]
                    // `opened` decrypts the value.
                    if !body(opened(leaf.records[slot % OrderedTree.widthMax])) { return false }
                }
                return true
            }
            var start: Int = 0
            for child in node.children {
                let shifted: Range<Int> = (ranks.lowerBound - start)..<(ranks.upperBound - start)
                let part: Range<Int> = shifted.clamped(to: 0..<child.count)
                if !part.isEmpty, !visit(child, part) { return false }
                start += child.count
            }
            return true
        }
        let first: Int = tree.rank(range.lower)
        _ = visit(tree.root, first..<(first + tree.count(range)))
    }
}

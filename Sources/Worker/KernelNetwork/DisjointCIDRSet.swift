// A set of non-overlapping CIDRs. Two CIDRs are either nested or disjoint, so a few lookups detect an overlap, even
// with thousands of nodes.
import API

struct DisjointCIDRSet {
    /// The prefix lengths of all CIDRs that may be added.
    private let prefixLengths: [Int]
    private var ranges: Set<CIDR> = []
    /// The recorded ranges and all ranges that contain one of them, for each of `prefixLengths`.
    private var enclosingRanges: Set<CIDR> = []

    init(prefixLengths: Set<Int>) { self.prefixLengths = prefixLengths.sorted() }

    /// Adds all of `new` and returns true, or adds nothing and returns false if one overlaps a recorded range.
    mutating func add(_ new: [CIDR]) -> Bool {
        // For each new range, the ranges of the known prefix lengths that contain it, including the range itself.
        let supernets = new.map { range in
            prefixLengths.filter { $0 <= range.prefix }.map { CIDR(range.address, clamping: $0) }
        }
        // A new range overlaps if it contains a recorded range, or lies within one.
        guard !new.contains(where: enclosingRanges.contains), !supernets.joined().contains(where: ranges.contains)
        else {
            return false
        }
        ranges.formUnion(new)
        for supernetsOfRange in supernets { enclosingRanges.formUnion(supernetsOfRange) }
        return true
    }
}

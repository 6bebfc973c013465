// A set of non-overlapping CIDRs. Two CIDRs are either nested or disjoint, so a few lookups detect an overlap, even
// with thousands of nodes.
import API

struct RangeBook {
    /// The prefix lengths of all CIDRs that may be added.
    private let lengths: [Int]
    private var ranges: Set<CIDR> = []
    /// The recorded ranges and all ranges that contain one of them, for each of `lengths`.
    private var around: Set<CIDR> = []

    init(lengths: Set<Int>) { self.lengths = lengths.sorted() }

    /// Adds all of `new` and returns true, or adds nothing and returns false if one overlaps a recorded range.
    mutating func add(_ new: [CIDR]) -> Bool {
        let cuts = new.map { range in
            lengths.filter { $0 <= range.prefix }.map { CIDR(range.address, clamping: $0) }
        }
        guard !new.contains(where: around.contains), !cuts.joined().contains(where: ranges.contains) else {
            return false
        }
        ranges.formUnion(new)
        for cut in cuts { around.formUnion(cut) }
        return true
    }
}

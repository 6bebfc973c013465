// A set of non-overlapping CIDRs. Two CIDRs are either nested or disjoint, so a few lookups detect an overlap, even
// with thousands of nodes.
import API

struct RangeBook {
    /// The lengths of all prefixes that may come.
    private let lengths: [Int]
    private var ranges: Set<CIDR> = []
    /// All shorter prefixes of the recorded ranges, that is, every range that contains one of them.
    private var around: Set<CIDR> = []

    init(lengths: Set<Int>) { self.lengths = lengths.sorted() }

    /// Adds all of them; false, and none is added, when one overlaps a range of the book.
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

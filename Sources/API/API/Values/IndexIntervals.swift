// Sets of a Job's completion indexes, in the notation of its status: `1,3-5,7`. They are stored as ordered ranges, so
// 100,000 consecutive indexes take one range. Pure; malformed intervals are skipped.

package struct IndexIntervals: Sendable, Hashable {
    /// The ranges in ascending order. They neither overlap nor touch.
    package private(set) var ranges: [ClosedRange<Int64>] = []

    package init() {}

    /// Parses the notation of the status. Indexes at or above `completions` are ignored.
    package init(_ text: String, below completions: Int64) {
        for part in text.split(separator: ",") {
            let bounds = part.split(separator: "-", omittingEmptySubsequences: false).map { Int64($0) }
            guard let first = bounds.first ?? nil, let last = bounds.count > 1 ? bounds[1] : first, first >= 0 else {
                continue
            }
            if first >= completions { break }
            append(first, min(last, completions - 1))
        }
    }

    /// `indexes` may be in any order and contain duplicates.
    package init(_ indexes: some Sequence<Int64>) {
        for index in indexes.sorted() { append(index, index) }
    }

    /// Adds an interval at the end, and merges it with the last range if they touch. An interval that starts before
    /// that range is out of order and is dropped.
    private mutating func append(_ first: Int64, _ last: Int64) {
        guard first <= last else { return }
        if let lastRange = ranges.last, first <= lastRange.upperBound + 1 {
            if lastRange.lowerBound <= first {
                ranges[ranges.count - 1] = lastRange.lowerBound...max(last, lastRange.upperBound)
            }
        } else {
            ranges.append(first...last)
        }
    }

    package var count: Int64 { ranges.reduce(0) { $0 + $1.upperBound - $1.lowerBound + 1 } }
    package var isEmpty: Bool { ranges.isEmpty }

    package func contains(_ index: Int64) -> Bool {
        var low = 0
        var high = ranges.count
        while low < high {
            let middle = (low + high) / 2
            if ranges[middle].upperBound < index { low = middle + 1 } else { high = middle }
        }
        return low < ranges.count && ranges[low].lowerBound <= index
    }

    package func union(_ other: IndexIntervals) -> IndexIntervals {
        var result = IndexIntervals()
        var (left, right) = (ranges[...], other.ranges[...])
        while let next = [left.first, right.first].compactMap({ $0 }).min(by: { $0.lowerBound < $1.lowerBound }) {
            if left.first == next { left = left.dropFirst() } else { right = right.dropFirst() }
            result.append(next.lowerBound, next.upperBound)
        }
        return result
    }

    /// The number of indexes that are in both sets.
    package func common(with other: IndexIntervals) -> Int64 {
        var count: Int64 = 0
        var (left, right) = (ranges[...], other.ranges[...])
        while let leftRange = left.first, let rightRange = right.first {
            let overlap =
                min(leftRange.upperBound, rightRange.upperBound) - max(leftRange.lowerBound, rightRange.lowerBound) + 1
            count += max(0, overlap)
            if leftRange.upperBound < rightRange.upperBound {
                left = left.dropFirst()
            } else {
                right = right.dropFirst()
            }
        }
        return count
    }

    /// The first `limit` indexes below `completions` that are not in the set.
    package func missing(below completions: Int64, limit: Int) -> [Int64] {
        var missingIndexes: [Int64] = []
        var next: Int64 = 0
        // A sentinel range at the end makes the loop visit the gap after the last real range.
        for range in ranges + [completions...max(completions, Int64.max - 1)] {
            while next < min(range.lowerBound, completions) && missingIndexes.count < limit {
                missingIndexes.append(next)
                next += 1
            }
            if missingIndexes.count >= limit { break }
            next = max(next, range.upperBound + 1)
        }
        return missingIndexes
    }

    /// The set in the notation of a Job's status.
    package var text: String {
        ranges.map { range in
            let (first, last) = (range.lowerBound, range.upperBound)
            // Two neighbours are written `1,2`, and longer runs `1-3`.
            return first == last ? "\(first)" : "\(first)\(last == first + 1 ? "," : "-")\(last)"
        }.joined(separator: ",")
    }
}

extension IndexIntervals {
    /// The lowest index that is in both sets.
    package func firstCommon(with other: IndexIntervals) -> Int64? {
        var (left, right) = (ranges[...], other.ranges[...])
        while let leftRange = left.first, let rightRange = right.first {
            let low = max(leftRange.lowerBound, rightRange.lowerBound)
            if low <= min(leftRange.upperBound, rightRange.upperBound) { return low }
            if leftRange.upperBound < rightRange.upperBound {
                left = left.dropFirst()
            } else {
                right = right.dropFirst()
            }
        }
        return nil
    }
}

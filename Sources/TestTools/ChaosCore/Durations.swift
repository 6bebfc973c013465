// Durations in few bytes: counts in steps that grow by a quarter of their power of two, so that a run of any length
// needs the same memory. A percentile is exact to about a tenth.

/// How often which duration was seen, in microseconds.
package struct Durations: Sendable, Equatable {
    private static let stepsMax = 160
    private var counts: [UInt32] = []
    package private(set) var count = 0
    package private(set) var longest = 0

    package init() {}

    package mutating func add(_ microseconds: Int) {
        let step = Self.step(of: microseconds)
        if counts.count <= step { counts += [UInt32](repeating: 0, count: step + 1 - counts.count) }
        counts[step] &+= 1
        count += 1
        longest = max(longest, microseconds)
    }

    package mutating func add(_ other: Durations) {
        if counts.count < other.counts.count {
            counts += [UInt32](repeating: 0, count: other.counts.count - counts.count)
        }
        for step in other.counts.indices { counts[step] &+= other.counts[step] }
        count += other.count
        longest = max(longest, other.longest)
    }

    /// The duration that this part of all (0.5: half) did not exceed; 0 when there is none.
    package func percentile(_ part: Double) -> Int {
        guard count > 0 else { return 0 }
        let rank = min(count, max(1, Int((Double(count) * part).rounded(.up))))
        var sum = 0
        for step in counts.indices {
            sum += Int(counts[step])
            if sum >= rank { return min(longest, Self.end(of: step)) }
        }
        return longest
    }

    private static func step(of microseconds: Int) -> Int {
        let value = max(4, microseconds)
        let power = Int.bitWidth - 1 - value.leadingZeroBitCount
        return min(stepsMax - 1, (power - 2) * 4 + (value >> (power - 2)) & 3)
    }

    /// The longest duration that a step counts.
    private static func end(of step: Int) -> Int { ((4 + step & 3 + 1) << (step / 4)) - 1 }
}

/// Single values, such as the pauses that faults caused.
package struct Spread: Sendable, Equatable {
    private var sorted: [Int]

    /// nil: the awaited event did not happen.
    package private(set) var missing: Int

    package init(_ values: [Int?]) {
        sorted = values.compactMap { $0 }.sorted()
        missing = values.count - sorted.count
    }

    package var count: Int { sorted.count }

    package func percentile(_ part: Double) -> Int? {
        sorted.isEmpty ? nil : sorted[min(sorted.count - 1, Int(Double(sorted.count) * part))]
    }

    /// `missingWords` says what a missing value means.
    package func text(_ missingWords: String) -> String {
        guard let least = sorted.first, let most = sorted.last, let median = percentile(0.5),
            let p90 = percentile(0.9), let p99 = percentile(0.99)
        else { return "\(missing) \(missingWords)" }
        return "min \(least), median \(median), p90 \(p90), p99 \(p99), max \(most)"
            + (missing == 0 ? "" : "; \(missing) \(missingWords)")
    }
}

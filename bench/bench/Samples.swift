// The latencies of one measurement and their percentiles. Pure.
import System

extension Clock {
    static func nanoseconds() -> UInt64 { UInt64(steady()) }
    static func seconds() -> Double { Double(steady()) / 1e9 }
}

/// Durations in nanoseconds.
struct Samples {
    private(set) var values: [UInt64] = []
    private var isSorted = false

    mutating func add(_ nanoseconds: UInt64) {
        values.append(nanoseconds)
        isSorted = false
    }

    var count: Int { values.count }

    /// In milliseconds; nil without samples.
    mutating func percentile(_ part: Double) -> Double? {
        if !isSorted { values.sort() }
        isSorted = true
        return values.nearestRank(part).map { Double($0) / 1e6 }
    }
}

extension Array {
    /// Of sorted values: the least one that `part` of all do not exceed. The 99th of 100 for 0.99.
    func nearestRank(_ part: Double) -> Element? {
        // Without the margin, 100 * 0.07 would be rounded up to 8.
        let rank = Int((Double(count) * part - 1e-9).rounded(.up))
        return isEmpty ? nil : self[Swift.max(1, rank) - 1]
    }
}

extension Collection where Element == Double {
    var median: Double? {
        guard !isEmpty else { return nil }
        let ordered = sorted()
        let middle = ordered.count / 2
        return ordered.count % 2 == 1 ? ordered[middle] : (ordered[middle - 1] + ordered[middle]) / 2
    }
}

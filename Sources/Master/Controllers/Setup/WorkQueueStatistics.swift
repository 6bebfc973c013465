// Counters and histograms of a controller's work queue, for metrics.

package struct WorkQueueStatistics: Sendable {
    /// Upper bounds of waiting times in seconds, as upstream's.
    package static let seconds: [Double] = [1e-8, 1e-7, 1e-6, 1e-5, 1e-4, 1e-3, 0.01, 0.1, 1, 10, 100, 1000]

    /// The number of keys that are waiting now.
    package var depth = 0
    /// The number of keys that have been added, not counting those that were already pending.
    package var adds = 0
    /// The number of keys in each bucket of waiting time, not cumulative. A wait beyond the last bound is counted only
    /// in `waits`.
    package private(set) var buckets = [UInt64](repeating: 0, count: seconds.count)
    /// The number of recorded waits. `waitedSeconds` is their sum.
    package private(set) var waits: UInt64 = 0
    package private(set) var waitedSeconds = 0.0

    package init() {}

    static func + (left: WorkQueueStatistics, right: WorkQueueStatistics) -> WorkQueueStatistics {
        var sum: WorkQueueStatistics = left
        sum.depth += right.depth
        sum.adds += right.adds
        sum.buckets = zip(left.buckets, right.buckets).map(+)
        sum.waits += right.waits
        sum.waitedSeconds += right.waitedSeconds
        return sum
    }

    /// Records how long a key was in the queue.
    mutating func waited(_ nanoseconds: Int64) {
        let seconds = Double(nanoseconds) / 1e9
        if let bucket = Self.seconds.firstIndex(where: { seconds <= $0 }) { buckets[bucket] += 1 }
        waits += 1
        waitedSeconds += seconds
    }
}

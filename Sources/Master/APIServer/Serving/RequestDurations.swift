// The two request-duration histograms: total time, and time without waiting for webhooks or a seat (the SLI metric).
// Most requests wait for neither, so only the differences from the first histogram are recorded, and the second is
// computed at scrape time.
import NetHTTP
import Synchronization

final class RequestDurations: Sendable {
    private static let buckets = [
        0.005, 0.025, 0.05, 0.1, 0.2, 0.4, 0.6, 0.8, 1, 1.25, 1.5, 2, 3, 4, 5, 6, 8, 10, 15, 20, 30, 45, 60
    ]
    /// The number of leading buckets that the SLI histogram merges into one, because upstream's begins at 0.05 s.
    private static let mergedBuckets = 3
    /// The position of the label `dry_run`, which the SLI histogram lacks.
    private static let dryRunLabelIndex = 1

    /// For requests with the same labels: the change of each bucket's count when waiting time is subtracted, and the
    /// total waiting time.
    private struct Correction {
        var buckets = [Int64](repeating: 0, count: RequestDurations.buckets.count)
        var seconds = 0.0
    }
    private let totalDuration: MetricFamily
    private let sliDuration: MetricFamily
    private let corrections = Mutex<[[String]: Correction]>([:])

    init(_ registry: MetricsRegistry) {
        totalDuration = registry.histogram(
            "apiserver_request_duration_seconds", help: "Seconds from a request to its answer.",
            labels: ["component", "dry_run", "group", "resource", "scope", "subresource", "verb", "version"],
            buckets: Self.buckets)
        sliDuration = registry.histogram(
            "apiserver_request_sli_duration_seconds",
            help: "Seconds from a request to its answer, without waiting for webhooks and for a seat.",
            labels: ["component", "group", "resource", "scope", "subresource", "verb", "version"],
            buckets: Array(Self.buckets[(Self.mergedBuckets - 1)...]))
        registry.onCollect { [weak self] in self?.computeSLI() }
    }

    /// Records a request's duration and waiting time. `labels` are those of the first metric family, where `dry_run` is
    /// the second label.
    func observe(_ seconds: Double, waited: Double, _ labels: [String]) {
        totalDuration.observe(seconds, labels)
        guard waited > 0 else { return }
        let (totalBucket, sliBucket) = (Self.bucket(seconds), Self.bucket(max(0, seconds - waited)))
        corrections.withLock { corrections in
            if corrections[labels] == nil, corrections.count >= MetricFamily.seriesMax { return }
            if let totalBucket { corrections[labels, default: Correction()].buckets[totalBucket] -= 1 }
            if let sliBucket { corrections[labels, default: Correction()].buckets[sliBucket] += 1 }
            corrections[labels, default: Correction()].seconds += min(waited, seconds)
        }
    }

    /// The labels of all requests so far, as given to `observe`.
    var observedLabels: [[String]] { totalDuration.histograms.map(\.values) }

    func remove(_ labels: [String]) {
        totalDuration.remove(labels)
        corrections.withLock { $0[labels] = nil }
        sliDuration.remove(labels.enumerated().filter { $0.offset != Self.dryRunLabelIndex }.map(\.element))
    }

    /// The index of the bucket for a duration; nil if it exceeds the last bound.
    private static func bucket(_ seconds: Double) -> Int? { buckets.firstIndex { seconds <= $0 } }

    private func computeSLI() {
        // Reads the corrections before the histogram, so that every correction's request is already in the histogram.
        let corrections = corrections.withLock { $0 }
        var sums: [[String]: (buckets: [Int64], seconds: Double, count: UInt64)] = [:]
        for (labels, series) in totalDuration.histograms {
            let correction = corrections[labels] ?? Correction()
            let key = labels.enumerated().filter { $0.offset != Self.dryRunLabelIndex }.map(\.element)
            var sum = sums[key] ?? (buckets: Correction().buckets, seconds: 0, count: 0)
            for index in sum.buckets.indices where index < series.buckets.count {
                sum.buckets[index] += Int64(series.buckets[index]) + correction.buckets[index]
            }
            sum.seconds += series.sum - correction.seconds
            sum.count += series.count
            sums[key] = sum
        }
        for (labels, sum) in sums {
            let first = sum.buckets[..<Self.mergedBuckets].reduce(0, +)
            let all = [first] + sum.buckets[Self.mergedBuckets...]
            sliDuration.set(buckets: all.map { UInt64(max(0, $0)) }, sum: sum.seconds, count: sum.count, labels)
        }
    }
}

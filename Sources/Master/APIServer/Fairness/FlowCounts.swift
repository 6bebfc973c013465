// Request counters for one FlowSchema and priority level. Updating the metrics registry would cost more than a small
// request, so the registry reads these counters only when it is scraped.
import Synchronization

final class FlowCounts: Sendable {
    /// Upper bounds in seconds.
    static let secondsBuckets = [0, 0.005, 0.02, 0.05, 0.1, 0.2, 0.5, 1, 2, 5, 10, 15, 30]
    static let lengthBuckets: [Double] = [0, 10, 25, 50, 100, 250, 500, 1000]
    static let seatBuckets: [Double] = [1, 2, 4, 8, 16, 32, 64, 100]

    struct Histogram: Sendable {
        let bounds: [Double]
        private(set) var buckets: [UInt64]
        private(set) var sum = 0.0
        private(set) var count: UInt64 = 0

        init(_ bounds: [Double]) {
            self.bounds = bounds
            buckets = [UInt64](repeating: 0, count: bounds.count)
        }

        mutating func add(_ value: Double, times: Int = 1) {
            sum += value * Double(times)
            count += UInt64(times)
            if let place = bounds.firstIndex(where: { value <= $0 }) { buckets[place] += UInt64(times) }
        }
    }

    struct Values: Sendable {
        var dispatched = 0
        /// The number of requests that took one seat without waiting. To keep them cheap, they are added to the wait
        /// and seat histograms only in `now`.
        var plain = 0
        var refused: [SeatQueues.Refusal: Int] = [:]
        var executing = 0
        var executingSeats = 0
        var waiting = 0
        var waitingSeats = 0
        var waited = Histogram(secondsBuckets)
        var waitedUntilRejected = Histogram(secondsBuckets)
        var executed = Histogram(secondsBuckets)
        var lengths = Histogram(lengthBuckets)
        var widths = Histogram(seatBuckets)
    }

    private let values = Mutex(Values())

    var now: Values {
        var now = values.withLock { $0 }
        now.widths.add(1, times: now.plain)
        now.waited.add(0, times: now.plain)
        return now
    }

    func seated(_ width: Int, after seconds: Double) {
        values.withLock { values in
            values.dispatched += 1
            values.executing += 1
            values.executingSeats += width
            if width == 1 && seconds == 0 {
                values.plain += 1
            } else {
                values.widths.add(Double(width))
                values.waited.add(seconds)
            }
        }
    }

    func ended(_ width: Int, after seconds: Double) {
        values.withLock { values in
            values.executing -= 1
            values.executingSeats -= width
            values.executed.add(seconds)
        }
    }

    func queued(_ width: Int, length: Int) {
        values.withLock { values in
            values.waiting += 1
            values.waitingSeats += width
            values.lengths.add(Double(length))
        }
    }

    func unqueued(_ width: Int) {
        values.withLock { values in
            values.waiting -= 1
            values.waitingSeats -= width
        }
    }

    func refused(_ refusal: SeatQueues.Refusal, after seconds: Double) {
        values.withLock { values in
            values.refused[refusal, default: 0] += 1
            values.waitedUntilRejected.add(seconds)
        }
    }
}

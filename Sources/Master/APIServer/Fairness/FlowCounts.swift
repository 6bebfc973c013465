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
            if let index = bounds.firstIndex(where: { value <= $0 }) { buckets[index] += UInt64(times) }
        }
    }

    struct Values: Sendable {
        var dispatched = 0
        /// The number of requests that took one seat without waiting. To keep them cheap, they are added to the wait
        /// and seat histograms only in `snapshot`.
        var immediateSingleSeat = 0
        var refused: [SeatQueues.Refusal: Int] = [:]
        var executing = 0
        var executingSeats = 0
        var waiting = 0
        var waitingSeats = 0
        var waitSeconds = Histogram(secondsBuckets)
        var rejectedWaitSeconds = Histogram(secondsBuckets)
        var executionSeconds = Histogram(secondsBuckets)
        var queueLengths = Histogram(lengthBuckets)
        var seatsPerRequest = Histogram(seatBuckets)
    }

    private let values = Mutex(Values())

    var snapshot: Values {
        var snapshot = values.withLock { $0 }
        snapshot.seatsPerRequest.add(1, times: snapshot.immediateSingleSeat)
        snapshot.waitSeconds.add(0, times: snapshot.immediateSingleSeat)
        return snapshot
    }

    /// Counts a request that got its seats after waiting `seconds`. Here and below, `width` is its number of seats.
    func recordDispatch(_ width: Int, after seconds: Double) {
        values.withLock { values in
            values.dispatched += 1
            values.executing += 1
            values.executingSeats += width
            if width == 1 && seconds == 0 {
                values.immediateSingleSeat += 1
            } else {
                values.seatsPerRequest.add(Double(width))
                values.waitSeconds.add(seconds)
            }
        }
    }

    /// Counts a request that has released its seats after holding them for `seconds`.
    func recordCompletion(_ width: Int, after seconds: Double) {
        values.withLock { values in
            values.executing -= 1
            values.executingSeats -= width
            values.executionSeconds.add(seconds)
        }
    }

    /// `length` is the length of the request's queue, including the request.
    func recordEnqueue(_ width: Int, length: Int) {
        values.withLock { values in
            values.waiting += 1
            values.waitingSeats += width
            values.queueLengths.add(Double(length))
        }
    }

    func recordDequeue(_ width: Int) {
        values.withLock { values in
            values.waiting -= 1
            values.waitingSeats -= width
        }
    }

    func recordRefusal(_ refusal: SeatQueues.Refusal, after seconds: Double) {
        values.withLock { values in
            values.refused[refusal, default: 0] += 1
            values.rejectedWaitSeconds.add(seconds)
        }
    }
}

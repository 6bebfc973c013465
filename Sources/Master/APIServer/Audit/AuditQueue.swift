// The queue of audit events for one backend. It decides which batch is sent and when; `AuditSender` asks it after each
// change. No I/O: the time is an argument, in seconds of a monotonic clock.
import Kinds
import NIOCore

package struct AuditQueue<Entry: Sendable>: Sendable {
    package enum Step: Sendable {
        case deliver([Entry])
        /// Ask again after this many seconds.
        case wait(seconds: Double)
        /// Nothing is to be done until the queue changes.
        case idle
    }

    /// The size limit of the queue. Beyond it, new events are dropped in the mode `batch`, and new requests wait
    /// otherwise.
    private static var bytesMax: Int { 64 << 20 }
    /// The maximum number of events in one delivery in the blocking modes.
    private static var blockingBatchMax: Int { 1000 }

    private let delivery: AuditDelivery
    private let deliveriesMax: Int
    private var entries = CircularBuffer<(entry: Entry, bytes: Int)>()
    private var bytes = 0
    private var deliveriesInFlight = 0
    /// When the oldest waiting entry was queued.
    private var oldestQueuedAt = 0.0
    /// The time of the next scheduled check of the queue.
    private var nextCheckAt: Double?
    /// The token bucket of the rate limit; each batch costs one token.
    private var tokens: Double
    private var tokensRefilledAt = 0.0
    /// Whether the log is shutting down, so that batches are sent at once, whatever their size.
    private var isEnding = false

    /// `deliveriesMax` is the number of batches that may be in flight at once.
    package init(_ delivery: AuditDelivery, deliveriesMax: Int) {
        self.delivery = delivery
        self.deliveriesMax = deliveriesMax
        tokens = Double(delivery.throttle?.burst ?? 0)
    }

    package var isIdle: Bool { entries.isEmpty && deliveriesInFlight == 0 }
    package var isFull: Bool { entries.count >= delivery.bufferEventsMax || bytes >= Self.bytesMax }

    /// Queues an event. Returns false if there is no room and the event is lost.
    package mutating func add(_ entry: Entry, bytes size: Int, now: Double) -> Bool {
        if delivery.mode == .batch && isFull { return false }
        if entries.isEmpty { oldestQueuedAt = now }
        entries.append((entry, size))
        bytes += size
        return true
    }

    /// The next step. After `.deliver`, the caller must call `delivered` when the backend has finished the batch.
    package mutating func next(now: Double) -> Step {
        guard !entries.isEmpty, deliveriesInFlight < deliveriesMax else { return .idle }
        if let until = earliestSendTime(now) {
            // An earlier `.wait` ends soon enough, so no second timer is needed.
            if let nextCheckAt, nextCheckAt <= until, nextCheckAt > now { return .idle }
            nextCheckAt = until
            return .wait(seconds: until - now)
        }
        deliveriesInFlight += 1
        oldestQueuedAt = now
        return .deliver(takeBatch())
    }

    package mutating func delivered() { deliveriesInFlight -= 1 }

    package mutating func end() { isEnding = true }

    /// The time until which the next batch must wait; nil if it may be sent now.
    private mutating func earliestSendTime(_ now: Double) -> Double? {
        guard delivery.mode == .batch, !isEnding else { return nil }
        let batchDeadline = oldestQueuedAt + delivery.batchWaitSeconds
        if entries.count < delivery.batchEventsMax && now < batchDeadline { return batchDeadline }
        guard let throttle = delivery.throttle else { return nil }
        tokens = min(Double(throttle.burst), tokens + (now - tokensRefilledAt) * throttle.batchesPerSecond)
        tokensRefilledAt = now
        // Compares with slightly less than one token, to allow for rounding errors.
        guard tokens >= 0.999 else { return now + (1 - tokens) / throttle.batchesPerSecond }
        tokens -= 1
        return nil
    }

    private mutating func takeBatch() -> [Entry] {
        let eventsMax = delivery.mode == .batch ? delivery.batchEventsMax : Self.blockingBatchMax
        var batch: [Entry] = []
        var size = 0
        while batch.count < eventsMax, let first = entries.first {
            if !batch.isEmpty && size + first.bytes > delivery.batchBytesMax { break }
            size += first.bytes
            batch.append(entries.removeFirst().entry)
        }
        bytes -= size
        return batch
    }
}

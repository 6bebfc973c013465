// The work queue of a control loop. A key is never queued twice or processed twice at the same time, and a failed key
// is retried with exponential back-off. No I/O: the loop owns the tasks and timers.
import Polling

/// A queue of distinct keys.
package struct KeyQueue: Sendable {
    package static let backoffMilliseconds: Backoff<Int64> = Backoff(from: 10, upTo: 10_000)

    /// The keys in the order of arrival. Those before `head` have been taken.
    private var order: [String] = []
    private var head = 0
    /// The queued keys, each with the time at which it was added.
    private var queued: [String: Int64] = [:]
    /// The time that the most recently taken key spent in the queue.
    private(set) var lastWait: Int64 = 0
    private var running: Set<String> = []
    /// The keys that were added while being processed. `done` queues them again.
    private var dirty: Set<String> = []
    /// The number of consecutive failures of each key.
    private var failures: [String: Int] = [:]

    package init() {}

    package var count: Int { queued.count }
    var runningCount: Int { running.count }

    /// Whether the key's last attempt has failed.
    func hasFailed(_ key: String) -> Bool { failures[key] != nil }

    /// Whether the key has failed so often in a row that its back-off is at the limit.
    func keepsFailing(_ key: String) -> Bool { failures[key, default: 0] > 11 }

    /// Adds a key, and returns false if it was already pending. `now` can be in any unit and is used only for
    /// `lastWait`.
    @discardableResult
    package mutating func add(_ key: String, at now: Int64 = 0) -> Bool {
        if running.contains(key) { return dirty.insert(key).inserted }
        if queued[key] != nil { return false }
        queued[key] = now
        order.append(key)
        return true
    }

    /// Removes and returns the next key. The key counts as being processed until `done` is called.
    package mutating func take(at now: Int64 = 0) -> String? {
        guard head < order.count else { return nil }
        let key = order[head]
        head += 1
        // Drop the taken keys only once they make up most of the array, so that `take` is amortized O(1).
        if head > 1024 && head * 2 > order.count {
            order.removeFirst(head)
            head = 0
        }
        lastWait = now &- (queued.removeValue(forKey: key) ?? now)
        running.insert(key)
        return key
    }

    /// Ends the processing of a key. If it failed, returns the back-off in milliseconds after which the caller should
    /// add the key again.
    package mutating func done(_ key: String, failed: Bool, at now: Int64 = 0) -> Int64? {
        running.remove(key)
        if dirty.remove(key) != nil { add(key, at: now) }
        guard failed else {
            failures[key] = nil
            return nil
        }
        failures[key, default: 0] += 1
        return Self.backoffMilliseconds.pause(after: failures[key, default: 0])
    }
}

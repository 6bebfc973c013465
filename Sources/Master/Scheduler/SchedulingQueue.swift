// The scheduling queue. It holds ready pods in priority order, pods in back-off, and unschedulable pods that wait for a
// helpful change. It stores only keys; the pods are in `SchedulerCore`. No I/O: the time is an argument, in
// milliseconds.
import HeapModule
import Polling

/// The queue of pods that wait for a node.
package struct SchedulingQueue: Sendable {
    private static let backoffMilliseconds: Backoff<Int64> = Backoff(from: 1_000, upTo: 10_000)
    /// An unschedulable pod is retried after this time even if nothing has changed.
    package static let unschedulableMillisecondsMax: Int64 = 300_000

    /// The state of a pod in the queue.
    private enum Phase: Sendable {
        case ready
        /// Returned by `next`; the outcome is not reported yet.
        case inFlight
        case backoff
        /// The pod is unschedulable and waits for a cluster change.
        case unschedulable
    }

    private struct Entry: Sendable {
        var priority: Int64
        /// The queue's `serial` when the pod last became ready, which gives the order of arrival.
        var serial: UInt64
        var attempts: Int
        /// The time at which `next` last returned the pod.
        var lastAttempt: Int64
        var phase: Phase
        /// The time at which a pod in back-off or an unschedulable pod becomes ready again.
        var due: Int64
    }

    /// An element of the heap of ready pods, which is ordered by priority and then by arrival.
    private struct ReadyItem: Sendable, Comparable {
        var priority: Int64
        var serial: UInt64
        var key: String
        static func < (left: ReadyItem, right: ReadyItem) -> Bool {
            left.priority != right.priority ? left.priority > right.priority : left.serial < right.serial
        }
    }

    /// An element of the heap of waiting pods, which is ordered by the time at which they become ready.
    private struct RetryTimer: Sendable, Comparable {
        var due: Int64
        var serial: UInt64
        var key: String
        static func < (left: RetryTimer, right: RetryTimer) -> Bool {
            (left.due, left.serial) < (right.due, right.serial)
        }
    }

    private var entries: [String: Entry] = [:]
    private var readyHeap: Heap<ReadyItem> = []
    /// A heap of the times at which waiting pods become ready. Outdated entries are dropped when they reach the top.
    private var timerHeap: Heap<RetryTimer> = []
    private var unschedulableKeys: Set<String> = []
    /// Increases whenever a pod becomes ready. A heap element is outdated if its serial differs from its pod's entry.
    private var serial: UInt64 = 0

    package init() {}

    package var count: Int { entries.count }

    /// Adds a pod as ready. A pod that is already queued keeps its state, unless `forceReady` is set or its priority
    /// has changed.
    package mutating func add(_ key: String, priority: Int64, forceReady: Bool = false) {
        if let entry = entries[key] {
            if forceReady || entry.priority != priority { makeReady(key, entry.attempts, entry.lastAttempt, priority) }
            return
        }
        makeReady(key, 0, 0, priority)
    }

    package mutating func remove(_ key: String) {
        entries[key] = nil
        unschedulableKeys.remove(key)
    }

    /// The next pod to schedule. It stays in the queue until `remove`, `markUnschedulable` or `markFailed`.
    package mutating func next(now: Int64) -> String? {
        promoteDuePods(now)
        while let item = readyHeap.popMin() {
            guard let entry = entries[item.key], entry.serial == item.serial, case .ready = entry.phase else {
                continue
            }
            entries[item.key]?.attempts += 1
            entries[item.key]?.lastAttempt = now
            entries[item.key]?.phase = .inFlight
            return item.key
        }
        return nil
    }

    /// Records that the pod fits no node. It then waits for a change.
    package mutating func markUnschedulable(_ key: String, now: Int64) {
        park(key, .unschedulable, until: now &+ Self.unschedulableMillisecondsMax)
    }

    /// Records that an attempt failed. The pod is tried again after its back-off.
    package mutating func markFailed(_ key: String, now: Int64) {
        guard let entry = entries[key] else { return }
        park(key, .backoff, until: now &+ Self.backoffMilliseconds.pause(after: entry.attempts))
    }

    /// Handles a change: unschedulable pods that it may help are tried again after their back-off.
    package mutating func handleChange(now: Int64, mayHelp: (String) -> Bool) {
        let helped = unschedulableKeys.filter(mayHelp).compactMap { key in entries[key].map { (key: key, entry: $0) } }
        for (key, entry) in helped.sorted(by: { $0.entry.serial < $1.entry.serial }) {
            let until = entry.lastAttempt &+ Self.backoffMilliseconds.pause(after: entry.attempts)
            if until <= now {
                makeReady(key, entry.attempts, entry.lastAttempt, entry.priority)
            } else {
                park(key, .backoff, until: until)
            }
        }
    }

    /// Makes every pod ready and clears its back-off. Called when leadership changes.
    package mutating func reset() {
        for (key, entry) in entries.sorted(by: { $0.value.serial < $1.value.serial }) {
            makeReady(key, 0, 0, entry.priority)
        }
    }

    /// The time at which `next` may return a pod again; nil if only a change can make one ready.
    package mutating func deadline() -> Int64? {
        // The time 0 is in the past, so it means at once.
        if !readyHeap.isEmpty { return 0 }
        while let first = timerHeap.min {
            if isCurrent(first) { return first.due }
            _ = timerHeap.popMin()
        }
        return nil
    }

    /// Keeps a pod waiting in the given phase until `due`.
    private mutating func park(_ key: String, _ phase: Phase, until due: Int64) {
        guard let entry = entries[key] else { return }
        entries[key]?.phase = phase
        entries[key]?.due = due
        if case .unschedulable = phase { unschedulableKeys.insert(key) } else { unschedulableKeys.remove(key) }
        timerHeap.insert(RetryTimer(due: due, serial: entry.serial, key: key))
        // Compact the heap when most of it is outdated.
        if timerHeap.count > 1024 && timerHeap.count > 4 * entries.count {
            timerHeap = Heap(timerHeap.unordered.filter(isCurrent))
        }
    }

    /// Whether the timer's pod still waits for this timer.
    private func isCurrent(_ timer: RetryTimer) -> Bool {
        guard let entry = entries[timer.key], entry.serial == timer.serial, entry.due == timer.due else { return false }
        switch entry.phase {
        case .backoff, .unschedulable: return true
        case .ready, .inFlight: return false
        }
    }

    private mutating func makeReady(_ key: String, _ attempts: Int, _ lastAttempt: Int64, _ priority: Int64) {
        serial += 1
        entries[key] = Entry(
            priority: priority, serial: serial, attempts: attempts, lastAttempt: lastAttempt, phase: .ready, due: 0)
        unschedulableKeys.remove(key)
        readyHeap.insert(ReadyItem(priority: priority, serial: serial, key: key))
    }

    private mutating func promoteDuePods(_ now: Int64) {
        while let first = timerHeap.min, first.due <= now {
            _ = timerHeap.popMin()
            guard isCurrent(first), let entry = entries[first.key] else { continue }
            makeReady(first.key, entry.attempts, entry.lastAttempt, entry.priority)
        }
    }
}

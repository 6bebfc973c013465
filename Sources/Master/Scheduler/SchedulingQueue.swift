// The scheduling queue. It holds ready pods in priority order, pods in back-off, and unschedulable pods that wait for a
// helpful change. It stores only keys; the pods are in `SchedulerCore`. No I/O: the time is an argument, in
// milliseconds.

/// The queue of pods that wait for a node.
package struct SchedulingQueue: Sendable {
    package static let backoffMillisecondsMin: Int64 = 1_000
    package static let backoffMillisecondsMax: Int64 = 10_000
    /// An unschedulable pod is retried after this time even if nothing has changed.
    package static let unschedulableMillisecondsMax: Int64 = 300_000

    /// The state of a pod in the queue.
    private enum Place: Sendable {
        case ready
        /// Returned by `next`; the outcome is not reported yet.
        case decided
        case backoff
        /// The pod is unschedulable and waits for a cluster change.
        case refused
    }

    private struct Entry: Sendable {
        var priority: Int64
        var serial: UInt64
        var attempts: Int
        var lastAttempt: Int64
        var place: Place
        /// The time at which a pod in back-off or an unschedulable pod becomes ready again.
        var due: Int64
    }

    /// An element of the heap of ready pods, which is ordered by priority and then by arrival.
    private struct Turn: Sendable {
        var priority: Int64
        var serial: UInt64
        var key: String
        static func before(_ left: Turn, _ right: Turn) -> Bool {
            left.priority != right.priority ? left.priority > right.priority : left.serial < right.serial
        }
    }

    private struct Alarm: Sendable {
        var due: Int64
        var serial: UInt64
        var key: String
        static func before(_ left: Alarm, _ right: Alarm) -> Bool {
            (left.due, left.serial) < (right.due, right.serial)
        }
    }

    private var entries: [String: Entry] = [:]
    private var turns: [Turn] = []
    /// A heap of the times at which waiting pods become ready. Outdated entries are dropped when they reach the top.
    private var alarms: [Alarm] = []
    private var refusedKeys: Set<String> = []
    /// Increases whenever a pod becomes ready. A heap element is outdated if its serial differs from its pod's entry.
    private var serial: UInt64 = 0

    package init() {}

    package var count: Int { entries.count }

    /// Adds a pod as ready. A pod that is already queued keeps its state, unless `again` is set or its priority has
    /// changed.
    package mutating func add(_ key: String, priority: Int64, again: Bool = false) {
        if let entry = entries[key] {
            if again || entry.priority != priority { makeReady(key, entry.attempts, entry.lastAttempt, priority) }
            return
        }
        makeReady(key, 0, 0, priority)
    }

    package mutating func remove(_ key: String) {
        entries[key] = nil
        refusedKeys.remove(key)
    }

    /// The next pod to schedule. It stays in the queue until `remove`, `refused` or `failed` is called.
    package mutating func next(now: Int64) -> String? {
        wake(now)
        while let turn = turns.popFirst(Turn.before) {
            guard let entry = entries[turn.key], entry.serial == turn.serial, case .ready = entry.place else {
                continue
            }
            entries[turn.key]?.attempts += 1
            entries[turn.key]?.lastAttempt = now
            entries[turn.key]?.place = .decided
            return turn.key
        }
        return nil
    }

    /// Records that the pod fits no node. It then waits for a change.
    package mutating func refused(_ key: String, now: Int64) {
        rest(key, .refused, until: now &+ Self.unschedulableMillisecondsMax)
    }

    /// Records that an attempt failed. The pod is tried again after its back-off.
    package mutating func failed(_ key: String, now: Int64) {
        guard let entry = entries[key] else { return }
        rest(key, .backoff, until: now &+ Self.backoff(entry.attempts))
    }

    /// Handles a change: unschedulable pods that it may help are tried again after their back-off.
    package mutating func changed(now: Int64, helps: (String) -> Bool) {
        let woken = refusedKeys.filter(helps).compactMap { key in entries[key].map { (key, $0) } }
        for (key, entry) in woken.sorted(by: { $0.1.serial < $1.1.serial }) {
            let until = entry.lastAttempt &+ Self.backoff(entry.attempts)
            if until <= now {
                makeReady(key, entry.attempts, entry.lastAttempt, entry.priority)
            } else {
                rest(key, .backoff, until: until)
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
        if !turns.isEmpty { return 0 }
        while let first = alarms.first {
            if isValid(first) { return first.due }
            _ = alarms.popFirst(Alarm.before)
        }
        return nil
    }

    private static func backoff(_ attempts: Int) -> Int64 {
        min(backoffMillisecondsMax, backoffMillisecondsMin << Int64(min(max(attempts - 1, 0), 10)))
    }

    private mutating func rest(_ key: String, _ place: Place, until due: Int64) {
        guard let entry = entries[key] else { return }
        entries[key]?.place = place
        entries[key]?.due = due
        if case .refused = place { refusedKeys.insert(key) } else { refusedKeys.remove(key) }
        alarms.push(Alarm(due: due, serial: entry.serial, key: key), Alarm.before)
        if alarms.count > 1024 && alarms.count > 4 * entries.count {
            alarms = alarms.filter(isValid).sorted(by: Alarm.before)
        }
    }

    private func isValid(_ alarm: Alarm) -> Bool {
        guard let entry = entries[alarm.key], entry.serial == alarm.serial, entry.due == alarm.due else { return false }
        switch entry.place {
        case .backoff, .refused: return true
        case .ready, .decided: return false
        }
    }

    private mutating func makeReady(_ key: String, _ attempts: Int, _ lastAttempt: Int64, _ priority: Int64) {
        serial += 1
        entries[key] = Entry(
            priority: priority, serial: serial, attempts: attempts, lastAttempt: lastAttempt, place: .ready, due: 0)
        refusedKeys.remove(key)
        turns.push(Turn(priority: priority, serial: serial, key: key), Turn.before)
    }

    private mutating func wake(_ now: Int64) {
        while let first = alarms.first, first.due <= now {
            _ = alarms.popFirst(Alarm.before)
            guard isValid(first), let entry = entries[first.key] else { continue }
            makeReady(first.key, entry.attempts, entry.lastAttempt, entry.priority)
        }
    }
}

/// A binary heap in an array.
extension Array {
    mutating func push(_ element: Element, _ before: (Element, Element) -> Bool) {
        append(element)
        var i = count - 1
        while i > 0, before(self[i], self[(i - 1) / 2]) {
            swapAt(i, (i - 1) / 2)
            i = (i - 1) / 2
        }
    }

    mutating func popFirst(_ before: (Element, Element) -> Bool) -> Element? {
        guard let first else { return nil }
        let last = removeLast()
        guard !isEmpty else { return first }
        self[0] = last
        var i = 0
        while true {
            var least = i
            for child in [2 * i + 1, 2 * i + 2] where child < count && before(self[child], self[least]) {
                least = child
            }
            if least == i { return first }
            swapAt(i, least)
            i = least
        }
    }
}

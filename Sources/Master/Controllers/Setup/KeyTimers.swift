// The times at which a loop's delayed keys are due. A timer must not outlive its object for long, because a deadline
// or a time to live may be months away. No I/O: times are milliseconds of the monotonic clock.

package struct KeyTimers: Sendable {
    /// Fewer timers are not worth a list of all keys.
    private static let sweepCountMin: Int = 64
    private static let sweepMilliseconds: Int64 = 60_000

    private var dueAt: [String: Int64] = [:]
    private var sweepAt: Int64 = .min

    package init() {}

    /// Each key has one timer, and the earliest time wins. Returns whether this one did.
    package mutating func set(_ key: String, due: Int64) -> Bool {
        if let scheduled = dueAt[key], scheduled <= due { return false }
        dueAt[key] = due
        return true
    }

    package func has(_ key: String, due: Int64) -> Bool { dueAt[key] == due }

    package mutating func remove(_ key: String) { dueAt[key] = nil }

    /// Whether the caller should call `sweep` now.
    package mutating func beginSweep(now: Int64) -> Bool {
        guard dueAt.count >= Self.sweepCountMin, now >= sweepAt else { return false }
        sweepAt = now + Self.sweepMilliseconds
        return true
    }

    /// Ends the distant timers of keys that do not exist, and returns those keys. The caller reconciles them once
    /// more, which sets a new timer if work is left.
    package mutating func sweep(existing: Set<String>) -> [String] {
        let gone: [String] = dueAt.filter { $0.value > sweepAt && !existing.contains($0.key) }.keys.sorted()
        for key in gone { dueAt[key] = nil }
        return gone
    }
}

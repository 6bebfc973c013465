// Tells a busy thread of the API from a hanging one. Each thread reports several times a second. The time is an
// argument, in monotonic milliseconds.

package struct ThreadPulses: Sendable {
    /// No request computes for so long.
    package static let hangMilliseconds: Int = 10_000

    private var latest: [Int]

    package init(threads: Int, now: Int) { latest = Array(repeating: now, count: threads) }

    package mutating func note(thread: Int, now: Int) { latest[thread] = now }

    package func hasHangingThread(now: Int) -> Bool { latest.contains { now - $0 >= Self.hangMilliseconds } }
}

// A monotonic clock for durations that only this master measures. The wall clock is used only for timestamps in
// objects, because setting it back would lengthen a wait.

enum MonotonicClock {
    private static let start = ContinuousClock.now

    /// Monotonic nanoseconds since the first reading.
    static var nanoseconds: Int64 { Int64((ContinuousClock.now - start) / .nanoseconds(1)) }

    static var milliseconds: Int64 { nanoseconds / 1_000_000 }
}

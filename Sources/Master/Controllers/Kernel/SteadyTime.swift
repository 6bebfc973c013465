// The clock for durations that only this master measures. The wall clock is for times in objects: it can be set back, and
// a wait by it would then last as much longer.

enum SteadyTime {
    private static let start = ContinuousClock.now

    /// Monotonic nanoseconds since the first reading.
    static var nanoseconds: Int64 { Int64((ContinuousClock.now - start) / .nanoseconds(1)) }

    static var milliseconds: Int64 { nanoseconds / 1_000_000 }
}

// The common clock of a process's periodic tasks. Waking an idle process costs more than most of their rounds, so they
// all wake at the same two moments of each second.

package enum Beat {
    private static let interval: Duration = .milliseconds(500)
    private static let origin: ContinuousClock.Instant = .now

    /// Sleeps until the last beat within `period`, so a loop with short rounds runs once in each period. Throws if the
    /// task is cancelled.
    package static func sleep(atMost period: Duration) async throws {
        let start: ContinuousClock.Instant = origin
        try await Task.sleep(until: start + last(within: period, after: .now - start))
    }

    /// The time of the last beat within `period`, or the end of a period that has no beat. Times count from the first
    /// beat.
    package static func last(within period: Duration, after now: Duration) -> Duration {
        let beat: Duration = interval * Int((now + period) / interval)
        return beat > now ? beat : now + period
    }
}

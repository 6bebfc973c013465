// The one way in which a pause grows after failures. It has no clock: the caller sleeps, or notes when to try again.

/// A pause that doubles with each failure in a row, up to a limit. `Time` is a `Duration`, or a count of any unit.
///
///     var backoff = Backoff<Duration>(from: .milliseconds(10), upTo: .seconds(1))
///     while try await !isDone() { try await Task.sleep(for: backoff.next()) }
package struct Backoff<Time: AdditiveArithmetic & Comparable & Sendable>: Sendable, Equatable {
    private let first: Time
    private let limit: Time
    private var failures: Int = 0

    package init(from first: Time, upTo limit: Time) {
        precondition(first > .zero, "a pause of \(first) cannot double")
        self.first = first
        self.limit = limit
    }

    /// Counts a failure, and returns the pause after it.
    package mutating func next() -> Time {
        failures += 1
        return pause(after: failures)
    }

    package mutating func reset() { failures = 0 }

    /// The pause after so many failures in a row, for a caller that counts them itself. It is never below the first.
    package func pause(after failures: Int) -> Time {
        var pause = min(first, limit)
        var doublings = failures - 1
        while doublings > 0, pause < limit {
            pause += min(pause, limit - pause)
            doublings -= 1
        }
        return pause
    }
}

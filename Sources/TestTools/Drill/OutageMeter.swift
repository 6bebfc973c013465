// Adds up the time in which the user's application failed its probe. A sum, and not the longest pause, because an
// application that fails every second request has no long pause. No I/O.
import ChaosCore

/// The failures of one probe during one fault.
package struct Outage: Sendable, Equatable {
    /// The URL or the command.
    package var probe: String
    package var milliseconds: Int = 0
    package var failedAttempts: Int = 0
    package var lastFailure: String?
    /// Whether the latest attempt passed.
    package var hasEnded: Bool = true

    package init(probe: String) { self.probe = probe }
}

/// Attempts follow each other. One that fails counts from its beginning to the beginning of the next.
package struct OutageMeter: Sendable {
    private var outage: Outage
    private var failingSince: Moment?
    private var latestBegan: Moment?

    package init(probe: String) { outage = Outage(probe: probe) }

    package mutating func record(began: Moment, failure: String?) {
        latestBegan = began
        if let failure {
            (outage.failedAttempts, outage.lastFailure) = (outage.failedAttempts + 1, failure)
            failingSince = failingSince ?? began
        } else if let since = failingSince.take() {
            outage.milliseconds += max(0, began - since)
        }
    }

    /// Whether the latest attempt passed, and began at `moment` or later.
    package func hasPassed(since moment: Moment) -> Bool { failingSince == nil && latestBegan ?? .min >= moment }

    /// The outage since the last call, so that no failure falls between two faults.
    package mutating func take(at now: Moment) -> Outage {
        if let since = failingSince {
            (outage.milliseconds, outage.hasEnded, failingSince) = (outage.milliseconds + now - since, false, now)
        }
        defer { outage = Outage(probe: outage.probe) }
        return outage
    }
}

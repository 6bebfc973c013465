// The timing events that the scheduler reports for its metrics.

package enum SchedulerMeasure: Sendable {
    package enum Result: String, Sendable { case scheduled, unschedulable, error }

    /// The duration of the search for a node.
    case algorithm(Duration)
    /// The result and duration of a scheduling attempt, from the start of its search to the end of its writes.
    case attempt(Result, Duration, profile: String)
    /// A pod was scheduled: its total waiting time and its number of attempts.
    case scheduled(after: Duration, attempts: Int)
    /// The time spent waiting for a pod's PersistentVolumeClaims to be bound.
    case volumes(Duration)
}

/// The time since which each pod has been waiting, by uid.
struct WaitingTimes: Sendable {
    private struct Wait {
        var since: ContinuousClock.Instant
        var attempts = 0
    }
    private var waits: [String: Wait] = [:]

    mutating func begin(_ uid: String) { if waits[uid] == nil { waits[uid] = Wait(since: .now) } }

    mutating func recordAttempt(_ uid: String) { waits[uid]?.attempts += 1 }

    mutating func end(_ uid: String) -> (waited: Duration, attempts: Int)? {
        waits.removeValue(forKey: uid).map { (.now - $0.since, $0.attempts) }
    }
}

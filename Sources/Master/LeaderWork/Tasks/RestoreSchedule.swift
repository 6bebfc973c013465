// Decides when each group of default objects is compared with the stored ones. A group that fails holds up no other.
// Times count from the start of the term. No I/O.
import Polling

package struct RestoreSchedule: Sendable {
    /// The time between a change and the comparison. It lets a user delete an object and create its replacement, and
    /// limits the writes if another program keeps undoing ours.
    package static let grace: Duration = .seconds(4)
    private static let backoff: Backoff<Duration> = Backoff(from: .milliseconds(200), upTo: .seconds(30))

    private var dueTimes: [DefaultObjects: Duration] = [:]
    /// The groups whose last attempt has failed.
    private var pauses: [DefaultObjects: Backoff<Duration>] = [:]

    /// All of `groups` are due at once.
    package init(_ groups: [DefaultObjects]) { for group in groups { dueTimes[group] = .zero } }

    package var hasFailures: Bool { !pauses.isEmpty }

    /// The time of the next comparison; nil if none is needed.
    package var nextTime: Duration? { dueTimes.values.min() }

    /// Asks for a comparison at `time` or earlier.
    package mutating func request(_ group: DefaultObjects, at time: Duration) {
        dueTimes[group] = min(dueTimes[group] ?? time, time)
    }

    /// Removes and returns the groups that are due, in the order of their creation.
    package mutating func takeDue(now: Duration) -> [DefaultObjects] {
        let due = DefaultObjects.allCases.filter { group in dueTimes[group].map { $0 <= now } == true }
        for group in due { dueTimes[group] = nil }
        return due
    }

    package mutating func succeeded(_ group: DefaultObjects) { pauses[group] = nil }

    package mutating func failed(_ group: DefaultObjects, now: Duration) {
        let pause = pauses[group, default: Self.backoff].next()
        request(group, at: now + pause)
    }
}

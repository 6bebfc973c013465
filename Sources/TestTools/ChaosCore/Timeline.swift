// The times of a run: what clients achieved in each interval, the pauses between their acknowledged writes, and when
// faults began and ended. A long run has longer intervals, not more memory.

/// Milliseconds since the run began.
package typealias Moment = Int

/// The end of a client's request.
package enum Outcome: Sendable {
    case acknowledged
    /// The server said no, or could not be reached.
    case refused
    /// The connection ended before the answer: the request may have been executed.
    case unknown
}

/// Requests by time, in at most `intervalsMax` intervals of equal length.
package struct Series: Sendable {
    package struct Interval: Sendable {
        package var acknowledged = 0
        package var failed = 0
        package var durations = Durations()
    }

    static let intervalsMax = 600
    package private(set) var intervalMilliseconds = 500
    package private(set) var intervals: [Interval] = []

    package init() {}

    package mutating func add(_ outcome: Outcome, began: Moment, ended: Moment) {
        while max(0, ended) / intervalMilliseconds >= Self.intervalsMax { halve() }
        let place = max(0, ended) / intervalMilliseconds
        while intervals.count <= place { intervals.append(Interval()) }
        if outcome == .acknowledged {
            intervals[place].acknowledged += 1
            intervals[place].durations.add((ended - began) * 1000)
        } else {
            intervals[place].failed += 1
        }
    }

    /// Each two intervals become one.
    private mutating func halve() {
        var joined: [Interval] = []
        for first in stride(from: 0, to: intervals.count, by: 2) {
            var interval = intervals[first]
            if first + 1 < intervals.count {
                interval.acknowledged += intervals[first + 1].acknowledged
                interval.failed += intervals[first + 1].failed
                interval.durations.add(intervals[first + 1].durations)
            }
            joined.append(interval)
        }
        intervals = joined
        intervalMilliseconds *= 2
    }
}

/// The longest pause between acknowledged requests since a fault began.
package struct GapMeter: Sendable {
    private var last: Moment?
    private var longest = 0
    private var count = 0

    package init() {}

    package mutating func begin(_ now: Moment) { (last, longest, count) = (now, 0, 0) }

    package mutating func acknowledge(_ now: Moment) {
        guard let last else { return }
        longest = max(longest, now - last)
        count += 1
        self.last = max(last, now)
    }

    /// Milliseconds; nil when nothing was acknowledged since the beginning.
    package func gap(_ now: Moment) -> Int? {
        guard let last, count > 0 else { return nil }
        return max(longest, now - last)
    }
}

/// One fault, or several at once, with their effects.
package struct Strike: Sendable {
    /// `kill@leader`, `pause@follower+loss@all`
    package var name: String
    package var hosts: [String]
    /// The hosts that the title names, if not all of them.
    package var namedHosts: [String]?
    package var began: Moment
    /// When the faults were ended; nil: they still act.
    package var ended: Moment?
    /// When every host and member worked again; nil: not yet, or not in time.
    package var healed: Moment?
    /// Pods on these hosts, or the way to them, were affected.
    package var touchesWorkers: Bool
    /// Milliseconds of the longest pause between acknowledged writes; nil: there was none.
    package var gap: Int?
    /// Milliseconds until a deployment that was scaled during the fault was ready.
    package var scaled: Int?

    package init(name: String, hosts: [String], began: Moment, touchesWorkers: Bool) {
        self.name = name
        self.hosts = hosts
        self.began = began
        self.touchesWorkers = touchesWorkers
    }

    /// `kill@leader (m2)`
    package var title: String {
        let names: [String] = namedHosts ?? hosts
        return names.isEmpty ? name : "\(name) (\(names.joined(separator: " ")))"
    }
}

extension [Strike] {
    /// The fault that a failure is to be looked for in: the last one that had begun.
    package func blame(_ at: Moment) -> String {
        guard let strike = last(where: { $0.began <= at }) else { return "before the first fault" }
        if let ended = strike.ended, at > ended { return "\(seconds(at - ended)) s after \(strike.title)" }
        return "\(seconds(at - strike.began)) s into \(strike.title)"
    }

    /// Whether a fault on a worker can explain a failure at this time. `after`: milliseconds that its effect may last.
    package func touchedWorkers(_ at: Moment, after: Int) -> Bool {
        contains { $0.touchesWorkers && $0.began <= at && at <= ($0.healed ?? .max - after) + after }
    }
}

/// `12.3`, from milliseconds.
package func seconds(_ milliseconds: Int) -> String {
    "\(milliseconds / 1000).\(abs(milliseconds) / 100 % 10)"
}

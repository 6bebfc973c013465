// The requests of the tested user that were refused or had no effect: whether it repeats them without a pause, and which
// rights it lacks. No I/O.
import API
import ChaosCore

package struct RefusalLog: Sendable {
    /// Refusals that follow each other closely.
    private struct Streak {
        /// A longer pause between a refusal and the next attempt ends a streak.
        private static let pauseMillisecondsMax: Int = 500
        /// A hot loop has this many attempts, with shorter pauses than this on average. A back-off that doubles 5 ms,
        /// as that of controller-runtime does, ends its streak after eight attempts.
        static let hotLoop: (attempts: Int, pauseMilliseconds: Int) = (100, 50)
        private static let periodMilliseconds: Int = 500
        private(set) var count: Int = 0
        private var pauseMilliseconds: Int = 0
        private var first: Moment = 0
        private var last: Moment = 0
        private var countOfFirstPeriod: Int = 0
        private var period: (number: Int, count: Int) = (0, 0)

        /// Many workers that back off make many attempts too, but most of them at the beginning.
        var isHot: Bool {
            count >= Self.hotLoop.attempts && pauseMilliseconds < count * Self.hotLoop.pauseMilliseconds
                && period.number > 0 && 2 * period.count >= countOfFirstPeriod
        }

        mutating func add(began: Moment, at now: Moment) {
            if count == 0 || began - last > Self.pauseMillisecondsMax {
                self = Streak()
                (first, last) = (now, began)
            }
            (count, pauseMilliseconds, last) = (count + 1, pauseMilliseconds + max(0, began - last), now)
            let number: Int = (now - first) / Self.periodMilliseconds
            period = (number, number == period.number ? period.count + 1 : 1)
            if number == 0 { countOfFirstPeriod = count }
        }
    }

    private static let callsMax: Int = 10_000
    private var streaks: [APICall: Streak] = [:]
    /// The streaks of creations whose names were new, by resource.
    private var newNames: [APICall: Streak] = [:]
    /// The attempts of the longest hot one of these. It is a loop only if the operator has fewer objects to make.
    private var hotCreations: [APICall: Int] = [:]
    /// The last write that was in vain for at least the third time in a streak. The operator is not at rest then.
    package private(set) var lastRepetition: (at: Moment, call: APICall)?
    package private(set) var hotLoops: Set<APICall> = []
    /// Calls that the user has no right to make, without the names of their objects.
    package private(set) var forbidden: Set<APICall> = []

    package init() {}

    /// Records the answer to a request that has arrived at `began`. To read that an object is absent is no refusal.
    /// A write that `isIdle` has changed nothing. Many reconciliations may send the same one, so it is no hot loop.
    package mutating func record(_ call: APICall, status: Int, isIdle: Bool, began: Moment, at now: Moment) {
        guard !call.resource.resource.isEmpty, !call.resource.isEvents else { return }
        guard status >= 400 || isIdle, !(status == 404 && call.verb == .read && call.name != nil) else {
            if call.verb != .watch { streaks[call] = nil }
            return
        }
        if streaks.count >= Self.callsMax { (streaks, newNames) = ([:], [:]) }
        if call.verb == .create, streaks[call] == nil, !isIdle {
            newNames[call.right, default: Streak()].add(began: began, at: now)
            if let streak = newNames[call.right], streak.isHot, hotCreations.count < Self.callsMax {
                hotCreations[call.right] = max(streak.count, hotCreations[call.right] ?? 0)
            }
        }
        var streak: Streak = streaks[call] ?? Streak()
        streak.add(began: began, at: now)
        streaks[call] = streak
        if call.isWork, streak.count >= 3 { lastRepetition = (now, call) }
        if !isIdle, streak.isHot, hotLoops.count < Self.callsMax { hotLoops.insert(call) }
    }

    /// The loops that give each attempt another name. The operator makes `usual` writes without faults.
    func loopsWithNewNames(usual: Int) -> [APICall] {
        hotCreations.filter { $0.value >= usual + Streak.hotLoop.attempts }.map(\.key)
    }

    package mutating func forbid(_ call: APICall) {
        if forbidden.count < Self.callsMax { forbidden.insert(call.right) }
    }
}

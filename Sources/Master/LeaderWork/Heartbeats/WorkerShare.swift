// Decides how fast a master sends workers away. Workers leave a master that fails and would not return by themselves, so
// the next failure would hit more of them. A master's share is measured in heartbeats. No I/O.
import Polling

package struct WorkerShare: Sendable {
    private static let windowMilliseconds: Int64 = 2 * FailoverTimes.Heartbeat.interval
    /// With fewer heartbeats a second, all of a master's workers can reconnect at once.
    private static let crowdRate: Double = 50
    /// A master may have this much more than the mean.
    private static let tolerance: Double = 1.1
    /// The time in which the workers above the mean are asked to leave.
    private static let sheddingSeconds: Double = 10
    /// Bounds the handshakes: it makes 50 moves a second.
    private static let sheddingRateMax: Double = 25
    /// Without a crowd, each worker moves about twice an hour.
    package static let calmChance: Double = 1.0 / 1800
    /// A master that gains no workers in so many windows cannot take any, for example because they do not reach it.
    private static let fruitlessMax: Int = 3

    /// Heartbeats a second in the last whole window.
    private var rate: Double = 0
    private var count: Int = 0
    private var windowStart: Int64
    /// While this master is crowded: the lowest rate among the others, and the windows since that last rose.
    private var progress: (lowest: Double, fruitless: Int)?
    /// The chance that a worker is asked to reconnect within a second.
    package private(set) var chance: Double = WorkerShare.calmChance

    /// Here and below, `now` is in milliseconds of the monotonic clock.
    package init(now: Int64) { windowStart = now }

    /// Counts a heartbeat. Returns true if it is time to `compare`.
    package mutating func countHeartbeat(now: Int64) -> Bool {
        count += 1
        guard now - windowStart >= Self.windowMilliseconds else { return false }
        (rate, count, windowStart) = (rate(now: now), 0, now)
        chance = rate < Self.crowdRate ? Self.calmChance : chance
        return rate >= Self.crowdRate
    }

    /// This master's heartbeats a second.
    package func rate(now: Int64) -> Double {
        let elapsed: Int64 = now - windowStart
        return elapsed >= Self.windowMilliseconds ? Double(count) * 1000 / Double(elapsed) : rate
    }

    /// `others` are the rates of the other masters that can take workers.
    package mutating func compare(with others: [Double]) {
        let mean: Double = (rate + others.reduce(0, +)) / Double(others.count + 1)
        chance = Self.calmChance
        guard let lowest = others.min(), rate >= Self.crowdRate, rate > mean * Self.tolerance else {
            return progress = nil
        }
        if let last = progress, lowest <= last.lowest {
            progress = (lowest, min(last.fruitless + 1, Self.fruitlessMax))
        } else {
            progress = (lowest, 0)
        }
        guard progress?.fruitless != Self.fruitlessMax else { return }
        chance = min((rate - mean) / Self.sheddingSeconds, Self.sheddingRateMax) / rate
    }
}

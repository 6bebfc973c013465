// Computes how many seats each priority level gets: its nominal share of the master's seats, adjusted by what levels
// lend to each other according to demand. No I/O.
import API
import Objects

/// The settings of a PriorityLevelConfiguration that determine its seats.
package struct LevelSettings: Sendable, Equatable {
    package let name: String
    package let uid: String
    package let isExempt: Bool
    /// `nominalConcurrencyShares`.
    package let shares: Int64
    package let lendablePercent: Int64
    /// The limit on borrowed seats, in percent of the nominal seats; nil for no limit.
    let borrowingPercent: Int64?
    /// The number of queues. This and the next two values are 0 if the level does not queue.
    package let queues: Int
    /// `handSize`: the number of queues that one flow may use.
    package let hand: Int
    /// `queueLengthLimit`.
    package let lengthMax: Int

    package init(_ level: JSON) {
        let spec = level["spec"] ?? [:]
        name = level.name
        uid = level.uid
        isExempt = spec[text: "type"] == "Exempt"
        let settings = spec[isExempt ? "exempt" : "limited"] ?? [:]
        shares = max(0, settings["nominalConcurrencyShares"]?.int ?? (isExempt ? 0 : 30))
        lendablePercent = min(100, max(0, settings["lendablePercent"]?.int ?? 0))
        borrowingPercent = settings["borrowingLimitPercent"]?.int.map { max(0, $0) }
        let response = settings["limitResponse"] ?? [:]
        let queuing = response[text: "type"] == "Queue" ? response["queuing"] : nil
        func count(_ member: String, _ defaultValue: Int64) -> Int {
            queuing == nil ? 0 : Int(max(1, queuing?[member]?.int ?? defaultValue))
        }
        queues = count("queues", 64)
        hand = count("handSize", 8)
        lengthMax = count("queueLengthLimit", 50)
    }
}

/// A priority level's nominal seats, and its lower and upper limits when levels lend seats to each other.
package struct SeatLimits: Sendable, Equatable {
    package var nominal = 0
    package var lower = 0
    package var upper = 0

    package init(nominal: Int = 0, lower: Int = 0, upper: Int = 0) {
        self.nominal = nominal
        self.lower = lower
        self.upper = upper
    }

    /// Divides `seats` among the priority levels, and returns their limits in the same order.
    package static func of(_ levels: [LevelSettings], seats: Int) -> [SeatLimits] {
        let sum = levels.reduce(0.0) { $0 + Double($1.shares) }
        return levels.map { level in
            let exactShare = sum > 0 ? Double(seats) * Double(level.shares) / sum : 0
            let nominal = Int(exactShare.rounded(.up))
            let lendable = Int((Double(nominal) * Double(level.lendablePercent) / 100).rounded())
            let borrowable = level.borrowingPercent.map { percent in
                Int(min(Double(seats), (Double(nominal) * Double(percent) / 100).rounded()))
            }
            return SeatLimits(nominal: nominal, lower: nominal - lendable, upper: nominal + (borrowable ?? seats))
        }
    }
}

/// The number of seats that the requests of a level needed in one period.
package struct SeatDemand: Sendable, Equatable {
    package var highest = 0
    package var average = 0.0
    package var deviation = 0.0
    /// The smoothed demand. It falls slowly, so that a level with occasional demand keeps some seats.
    var smoothed = 0.0
    /// The smoothing coefficient: the weight of the old value in each period.
    package static let smoothingCoefficient = 0.977

    package init() {}

    /// Records the statistics of a finished period, and updates `smoothed`.
    package mutating func take(highest: Int, average: Double, deviation: Double) {
        self.highest = highest
        self.average = average
        self.deviation = deviation
        let envelope = average + deviation
        smoothed = max(envelope, Self.smoothingCoefficient * smoothed + (1 - Self.smoothingCoefficient) * envelope)
    }
}

/// Redistributes seats among the priority levels according to their demand (borrowing in API Priority and Fairness).
package enum SeatLending {
    package struct Level: Sendable {
        package var limits: SeatLimits
        package var demand: SeatDemand
        package var isExempt: Bool

        package init(limits: SeatLimits, demand: SeatDemand, isExempt: Bool = false) {
            self.limits = limits
            self.demand = demand
            self.isExempt = isExempt
        }

        /// The seats that the level is entitled to while it needs them.
        package var entitlement: Int {
            isExempt ? max(limits.lower, demand.highest) : max(limits.lower, min(limits.nominal, demand.highest))
        }
        /// The seats that the level would like to have.
        package var target: Double { max(Double(entitlement), demand.smoothed) }
    }

    package struct Outcome: Sendable, Equatable {
        /// The seats of each priority level, in the order of the levels.
        package var seats: [Int]
        /// The fraction of its target that each level gets, within its limits; 0 if the seats do not cover all
        /// entitlements.
        package var fraction: Double
    }

    /// Divides the sum of all nominal seats among the levels. Exempt levels get their entitlement first.
    package static func share(_ levels: [Level]) -> Outcome {
        let total = levels.reduce(0) { $0 + $1.limits.nominal }
        let limited = levels.filter { !$0.isExempt }
        let available = total - levels.filter(\.isExempt).reduce(0) { $0 + $1.entitlement }
        let lowerSum = limited.reduce(0) { $0 + $1.limits.lower }
        let entitlement = limited.reduce(0) { $0 + $1.entitlement }
        if available <= entitlement {
            // Exempt requests hold so many seats that no level gets its full entitlement.
            let coveredFraction =
                entitlement > lowerSum ? max(0, Double(available - lowerSum) / Double(entitlement - lowerSum)) : 0
            return Outcome(
                seats: levels.map { level in
                    if level.isExempt { return level.entitlement }
                    return level.limits.lower
                        + Int((Double(level.entitlement - level.limits.lower) * coveredFraction).rounded())
                }, fraction: 0)
        }
        let fraction = fraction(limited, sum: Double(available))
        return Outcome(
            seats: levels.map { $0.isExempt ? $0.entitlement : Int(seats($0, fraction).rounded()) }, fraction: fraction)
    }

    /// The seats of a level at this fraction of its target. A target counts as at least 0.001, so that idle levels can
    /// absorb spare seats.
    private static func seats(_ level: Level, _ fraction: Double) -> Double {
        min(Double(level.limits.upper), max(Double(level.entitlement), fraction * max(0.001, level.target)))
    }

    /// Finds by bisection the fraction at which all levels together have `sum` seats.
    private static func fraction(_ levels: [Level], sum: Double) -> Double {
        func total(_ fraction: Double) -> Double { levels.reduce(0) { $0 + seats($1, fraction) } }
        var low = 0.0
        var high = 1.0
        while total(high) < sum, high < 1e9 { high *= 2 }
        for _ in 0..<60 {
            let middle = (low + high) / 2
            if total(middle) < sum { low = middle } else { high = middle }
        }
        return high
    }
}

// Tracks the maximum, average and standard deviation of a value over time. API Priority and Fairness uses it to measure
// each priority level's demand for seats. No I/O.

struct DemandMeter: Sendable {
    package private(set) var value = 0
    private var highest = 0
    private var sum = 0.0
    private var squares = 0.0
    private var beganAt: Double
    private var changedAt: Double

    init(now: Double) {
        beganAt = now
        changedAt = now
    }

    mutating func set(_ value: Int, now: Double) {
        count(now)
        self.value = value
        highest = max(highest, value)
    }

    private mutating func count(_ now: Double) {
        let elapsed = max(0, now - changedAt)
        changedAt = max(now, changedAt)
        sum += elapsed * Double(value)
        squares += elapsed * Double(value) * Double(value)
    }

    /// Passes the statistics of the current period to `demand`, and begins the next period.
    mutating func take(into demand: inout SeatDemand, now: Double) {
        count(now)
        let seconds = changedAt - beganAt
        if seconds > 0 {
            let average = sum / seconds
            let variance = max(0, squares / seconds - average * average)
            demand.take(highest: highest, average: average, deviation: variance.squareRoot())
        }
        (highest, sum, squares, beganAt) = (value, 0, 0, changedAt)
    }
}

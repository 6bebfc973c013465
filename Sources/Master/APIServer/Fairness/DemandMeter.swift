// Tracks the maximum, average and standard deviation of a value over time. API Priority and Fairness uses it to measure
// each priority level's demand for seats. No I/O.

struct DemandMeter: Sendable {
    package private(set) var value = 0
    private var highest = 0
    /// The value and its square, integrated over the seconds of the current period.
    private var sum = 0.0
    private var sumOfSquares = 0.0
    private var periodStart: Double
    private var changedAt: Double

    init(now: Double) {
        periodStart = now
        changedAt = now
    }

    mutating func set(_ value: Int, now: Double) {
        accumulate(now)
        self.value = value
        highest = max(highest, value)
    }

    private mutating func accumulate(_ now: Double) {
        let elapsed = max(0, now - changedAt)
        changedAt = max(now, changedAt)
        sum += elapsed * Double(value)
        sumOfSquares += elapsed * Double(value) * Double(value)
    }

    /// Passes the statistics of the current period to `demand`, and begins the next period.
    mutating func endPeriod(into demand: inout SeatDemand, now: Double) {
        accumulate(now)
        let seconds = changedAt - periodStart
        if seconds > 0 {
            let average = sum / seconds
            let variance = max(0, sumOfSquares / seconds - average * average)
            demand.take(highest: highest, average: average, deviation: variance.squareRoot())
        }
        (highest, sum, sumOfSquares, periodStart) = (value, 0, 0, changedAt)
    }
}

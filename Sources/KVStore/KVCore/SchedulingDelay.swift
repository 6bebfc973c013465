// Measures this process's scheduling delay: how long after its planned time each timer tick ran. On an overloaded
// machine the other members are probably delayed too, so a silent member is probably still alive.

/// `ReplicaCore` uses it to extend the election timeout.
struct SchedulingDelay: Sendable {
    /// The two largest delays within one period of `periodMilliseconds`.
    private struct Period: Sendable {
        var largest: Int64 = 0
        var secondLargest: Int64 = 0

        mutating func record(_ delay: Int64) {
            if delay > largest {
                (largest, secondLargest) = (delay, largest)
            } else if delay > secondLargest {
                secondLargest = delay
            }
        }
    }
    static let periodMilliseconds: Int64 = 5000
    private var current = Period()
    private var previous = Period()
    private var periodStart: Int64
    /// The planned time of the last recorded tick.
    private var lastPlanned = Int64.min

    init(now: Int64) { periodStart = now }

    /// The second-largest delay of the last five to ten seconds. The largest is ignored, because a single late tick
    /// usually comes from a one-off pause, for example of a virtual machine.
    var milliseconds: Int64 { max(current.secondLargest, previous.secondLargest) }

    /// Records that the tick planned for `planned` ran at `now`. Repeated calls for the same tick have no effect.
    mutating func record(planned: Int64, now: Int64) {
        guard now >= planned, planned != lastPlanned else { return }
        lastPlanned = planned
        if now - periodStart >= Self.periodMilliseconds {
            previous = now - periodStart < 2 * Self.periodMilliseconds ? current : Period()
            current = Period()
            periodStart = now
        }
        current.record(now - planned)
    }
}

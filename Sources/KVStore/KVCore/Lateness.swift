// Measures this process's scheduling delay: how long after its planned time each timer tick ran. On an overloaded
// machine the other members are probably delayed too, so a silent member is probably still alive.

struct Lateness: Sendable {
    /// The two largest delays within one period of `spanMilliseconds`.
    private struct Span: Sendable {
        var worst: Int64 = 0
        var second: Int64 = 0

        mutating func note(_ late: Int64) {
            if late > worst { (worst, second) = (late, worst) } else if late > second { second = late }
        }
    }
    static let spanMilliseconds: Int64 = 5000
    private var present = Span()
    private var last = Span()
    private var began: Int64
    /// The planned time of the last recorded tick.
    private var noted = Int64.min

    init(now: Int64) { began = now }

    /// The second-largest delay of the last five to ten seconds. The largest is ignored, because a single late tick
    /// usually comes from a one-off pause, for example of a virtual machine.
    var milliseconds: Int64 { max(present.second, last.second) }

    /// Records that the tick planned for `planned` ran at `now`. Repeated calls for the same tick have no effect.
    mutating func note(planned: Int64, now: Int64) {
        guard now >= planned, planned != noted else { return }
        noted = planned
        if now - began >= Self.spanMilliseconds {
            last = now - began < 2 * Self.spanMilliseconds ? present : Span()
            present = Span()
            began = now
        }
        present.note(now - planned)
    }
}

// The only thread's queue of work, ordered by virtual time. Swift's tasks, the API servers' event loops and the
// simulation's own timers all wait here, so one seed decides the order of everything.
import CVirtual
import HeapModule

typealias Milliseconds = Int64

/// The virtual clock and the work that is due on it. A process has one, because the clock is the process's own.
final class Timeline: @unchecked Sendable {
    static let shared = Timeline()
    /// The monotonic clock at the start, in nanoseconds.
    private static let start: Int64 = 1_000_000_000_000
    /// A task waits up to this many nanoseconds for a thread.
    private static let threadWaitMax: Int64 = 100_000

    private enum Work {
        case job(UnsafeMutableRawPointer)
        case closure(() -> Void)
    }
    private struct Item: Comparable {
        var due: Int64
        var serial: Int
        var work: Work

        static func < (left: Item, right: Item) -> Bool { (left.due, left.serial) < (right.due, right.serial) }
        static func == (left: Item, right: Item) -> Bool { left.serial == right.serial }
    }

    /// The monotonic clock.
    private(set) var nanoseconds = start
    /// The source of all delays and choices during a run.
    var chance = Chance(0)
    private var heap: Heap<Item> = []
    private var serial = 0

    var now: Milliseconds { (nanoseconds - Self.start) / 1_000_000 }

    /// Takes over the clocks and the global executor of this process.
    static func install() {
        virtual_set_time(start)
        virtual_set_wall { Machine.wallClockOffset }
        virtual_take_jobs { job, due in
            let wait = Timeline.shared.chance.number(0...Timeline.threadWaitMax)
            Timeline.shared.push(min(due, .max - wait) + wait, .job(job))
        }
    }

    func seed(_ seed: UInt64) {
        chance = Chance(seed ^ 0x7469_6d65)
        virtual_seed(chance.next())
    }

    /// Closures that are due at the same time run in the order of the calls.
    func at(nanoseconds due: Int64, _ work: @escaping () -> Void) { push(due, .closure(work)) }

    func after(_ delay: Milliseconds, _ work: @escaping () -> Void) {
        at(nanoseconds: nanoseconds + max(0, delay) * 1_000_000, work)
    }

    /// Runs all work in order until the condition holds.
    func run(until isDone: () -> Bool) {
        while !isDone() {
            guard let item = heap.popMin() else {
                preconditionFailure("every task waits and no timer is set, at \(now) ms")
            }
            nanoseconds = max(nanoseconds, item.due)
            virtual_set_time(nanoseconds)
            switch item.work {
            case .job(let job): virtual_run(job)
            case .closure(let work): work()
            }
        }
    }

    private func push(_ due: Int64, _ work: Work) {
        serial += 1
        heap.insert(Item(due: max(due, nanoseconds), serial: serial, work: work))
    }
}

var timeline: Timeline { Timeline.shared }

/// Suspends the task for this virtual time. Cancellation does not end the pause.
func pause(_ time: Milliseconds) async {
    await withCheckedContinuation { continuation in timeline.after(time) { continuation.resume() } }
}

/// Suspends the task for a random time in this range.
func pause(_ range: ClosedRange<Milliseconds>) async { await pause(timeline.chance.number(range)) }

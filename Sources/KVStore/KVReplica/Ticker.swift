// A repeating timer on an event loop that asks for the next interval each time. A cancelled task may still run if the
// loop had already picked it, so each task has a number and stale ones do nothing.
import NIOCore

/// Unchecked: only its event loop touches it.
package final class Ticker: @unchecked Sendable {
    private let eventLoop: any EventLoop
    private let wait: () -> TimeAmount
    private let tick: () -> Void
    private var next: Scheduled<Void>?
    private var number: UInt64 = 0
    private var isStopped = false

    package init(_ eventLoop: any EventLoop, wait: @escaping () -> TimeAmount, tick: @escaping () -> Void) {
        self.eventLoop = eventLoop
        self.wait = wait
        self.tick = tick
    }

    /// Cancels the scheduled tick, and schedules a new one after the interval that `wait` returns.
    package func restart() {
        guard !isStopped else { return }
        next?.cancel()
        number += 1
        let mine = number
        next = eventLoop.scheduleTask(in: wait()) { [self] in
            guard mine == number else { return }
            tick()
            if mine == number { restart() }
        }
    }

    package func stop() {
        isStopped = true
        number += 1
        next?.cancel()
        next = nil
    }
}

// A repeating timer on an event loop that asks for the next interval each time. A cancelled task may still run if the
// loop had already picked it, so each task has a number and stale ones do nothing.
import NIOCore

/// Unchecked: only its event loop touches it.
package final class Ticker: @unchecked Sendable {
    private let eventLoop: any EventLoop
    private let wait: () -> TimeAmount
    private let tick: () -> Void
    private var scheduledTick: Scheduled<Void>?
    private var generation: UInt64 = 0
    private var isStopped = false

    package init(_ eventLoop: any EventLoop, wait: @escaping () -> TimeAmount, tick: @escaping () -> Void) {
        self.eventLoop = eventLoop
        self.wait = wait
        self.tick = tick
    }

    /// Cancels the scheduled tick, and schedules a new one after the interval that `wait` returns.
    package func restart() {
        guard !isStopped else { return }
        scheduledTick?.cancel()
        generation += 1
        let scheduledGeneration = generation
        scheduledTick = eventLoop.scheduleTask(in: wait()) { [self] in
            guard scheduledGeneration == generation else { return }
            tick()
            if scheduledGeneration == generation { restart() }
        }
    }

    package func stop() {
        isStopped = true
        generation += 1
        scheduledTick?.cancel()
        scheduledTick = nil
    }
}

// The work queue of one controller: deduplicated keys, a limited number of concurrent reconciliations, and back-off
// after failures. It runs only while this master leads, and drops keys at other times.

import API
import Synchronization

/// Runs one controller.
package final class Loop: Sendable {
    /// Reconciles one key and returns the outcome.
    package typealias Work = @Sendable (_ key: String, ActingLeader) async -> Performed

    private struct State {
        var queue = KeyQueue()
        var expectations = Expectations()
        var leader: ActingLeader?
        /// Incremented at each leadership change. Results and timers of an earlier term are ignored.
        var term = 0
        var timers: [String: Int64] = [:]
        /// Queue metrics across all terms.
        var figures = QueueFigures()

        mutating func add(_ key: String) { if queue.add(key, at: SteadyTime.nanoseconds) { figures.adds += 1 } }

        mutating func take() -> String? {
            guard let key = queue.take(at: SteadyTime.nanoseconds) else { return nil }
            figures.waited(queue.lastWait)
            return key
        }
    }

    package let name: String
    private let width: Int
    private let caches: Caches
    private let seed: @Sendable () -> [String]
    private let work: Work
    private let state = Mutex(State())

    /// `seed` lists all keys, which are enqueued when leadership begins. Up to `width` keys are reconciled at once.
    package init(
        _ name: String, _ setup: ControllerSetup, width: Int = 8, seed: @escaping @Sendable () -> [String],
        work: @escaping Work
    ) {
        self.name = name
        self.width = width
        caches = setup.caches
        self.seed = seed
        self.work = work
        setup.add(self)
    }

    /// The current statistics of the work queue.
    var figures: QueueFigures {
        state.withLock { state in
            var figures = state.figures
            figures.depth = state.queue.count
            return figures
        }
    }

    package func enqueue(_ key: String) {
        state.withLock { state in
            guard state.leader != nil else { return }
            state.add(key)
            pump(&state)
        }
    }

    package func activate(_ leader: ActingLeader) {
        let term = state.withLock { state in
            state = State(leader: leader.named(name), term: state.term + 1, figures: state.figures)
            return state.term
        }
        // List the keys only after activation. Changes enqueue their own keys from now on, so no object is missed.
        let keys = seed()
        state.withLock { state in
            guard state.term == term else { return }
            for key in keys { state.add(key) }
            pump(&state)
        }
    }

    package func deactivate() {
        state.withLock { $0 = State(term: $0.term + 1, figures: $0.figures) }
    }

    private func pump(_ state: inout State) {
        guard let leader = state.leader else { return }
        let term = state.term
        while state.queue.runningCount < width, let key = state.take() {
            Task { await self.handle(key, leader, term) }
        }
    }

    private func handle(_ key: String, _ leader: ActingLeader, _ term: Int) async {
        let open = state.withLock {
            $0.term == term ? $0.expectations.open(for: key, now: SteadyTime.milliseconds) : nil
        }
        guard let open else { return }
        // Check the caches without holding the loop's lock, to avoid a deadlock: cache handlers take that lock while
        // they hold a cache's lock.
        guard open.allSatisfy({ caches.isMet($0) }) else { return finish(key, Performed(again: 5), term) }
        state.withLock { if $0.term == term { $0.expectations.met(for: key) } }
        let performed = await work(key, leader)
        // The write may still commit. A plan that does not see it could create or delete a second pod.
        if performed.failures.contains(where: \.isInDoubt) { await leader.settleWrites(caches.copies) }
        finish(key, performed, term)
    }

    private func finish(_ key: String, _ performed: Performed, _ term: Int) {
        state.withLock { state in
            guard state.term == term else { return }
            state.expectations.expect(performed.written, for: key, now: SteadyTime.milliseconds)
            let delay = state.queue.done(key, failed: !performed.failures.isEmpty, at: SteadyTime.nanoseconds)
            if let wait = [delay, performed.again].compactMap({ $0 }).min() { later(key, wait, &state, term) }
            pump(&state)
        }
    }

    /// Schedules a key for later. Each key has one timer, and the earliest time wins.
    private func later(_ key: String, _ milliseconds: Int64, _ state: inout State, _ term: Int) {
        let due = SteadyTime.milliseconds &+ milliseconds
        if let known = state.timers[key], known <= due { return }
        state.timers[key] = due
        Task {
            do { try await Task.sleep(for: .milliseconds(milliseconds)) } catch { return }
            self.state.withLock { state in
                guard state.term == term, state.timers[key] == due else { return }
                state.timers[key] = nil
                state.add(key)
                self.pump(&state)
            }
        }
    }
}

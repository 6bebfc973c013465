// The work queue of one controller: deduplicated keys, a limited number of concurrent reconciliations, and back-off
// after failures. It runs only while this master leads, and drops keys at other times.

import API
import Synchronization

/// Runs one controller.
package final class Loop: Sendable {
    /// Reconciles one key and returns the outcome.
    package typealias Work = @Sendable (_ key: String, ActingLeader) async -> ReconcileResult

    private struct State {
        var queue = KeyQueue()
        /// For each key, the writes that the caches must show before it is reconciled again.
        var expectations = Expectations()
        /// The access to the API for the current term; nil while this master does not lead.
        var leader: ActingLeader?
        /// Incremented at each leadership change. Results and timers of an earlier term are ignored.
        var term = 0
        /// The closed gates of caches that the loop has read. It takes no key until they are open.
        var awaited: [CacheGate] = []
        var timers: KeyTimers = KeyTimers()
        /// Queue metrics across all terms.
        var statistics = WorkQueueStatistics()
        /// For the keys that are pending only because of `enqueue(_:forOutput:)`, the writes that were reported.
        var outputs: [String: [ExpectedWrite]] = [:]

        @discardableResult
        mutating func add(_ key: String) -> Bool {
            outputs[key] = nil
            let isNew: Bool = queue.add(key, at: MonotonicClock.nanoseconds)
            if isNew { statistics.adds += 1 }
            return isNew
        }

        mutating func take() -> String? {
            guard let key = queue.take(at: MonotonicClock.nanoseconds) else { return nil }
            statistics.waited(queue.lastWait)
            return key
        }
    }

    /// A timer's task sleeps in steps of this length, so that it ends soon after its timer or its term.
    private static let sleepMillisecondsMax: Int64 = 300_000

    package let name: String
    /// False if `--controllers` switches the loop off.
    private let isEnabled: Bool
    private let workersMax: Int
    private let caches: Caches
    private let monitor: LoopMonitor
    private let initialKeys: @Sendable () -> [String]
    private let work: Work
    private let state = Mutex(State())

    /// `width` is the number of workers: up to that many keys are reconciled at once. `seed` lists the initial keys,
    /// which are enqueued when leadership begins.
    package init(
        _ name: String, _ setup: ControllerSetup, width: Int = 8, seed: @escaping @Sendable () -> [String],
        work: @escaping Work
    ) {
        self.name = name
        isEnabled = !setup.options.settings.choice.disabledLoops.contains(name)
        workersMax = width
        caches = setup.caches
        monitor = setup.options.monitor
        initialKeys = seed
        self.work = work
        setup.add(self)
        caches.gates.onOpen { [weak self] in self?.resume() }
    }

    /// The resources whose caches the loop waits for.
    var awaitedResources: [GroupVersionResource] { state.withLock { $0.awaited.filter(\.isClosed).map(\.resource) } }

    /// The current statistics of the work queue.
    var statistics: WorkQueueStatistics {
        state.withLock { state in
            var statistics = state.statistics
            statistics.depth = state.queue.count
            return statistics
        }
    }

    /// Whether the loop takes keys. A handler may skip its work otherwise, because activation enqueues all keys.
    var isActive: Bool { state.withLock { $0.leader != nil } }

    package func enqueue(_ key: String) {
        state.withLock { state in
            guard state.leader != nil else { return }
            state.add(key)
            startWorkers(&state)
        }
    }

    /// For a change of an object that the key's plan writes, and completes in one step. The key is not planned again if
    /// the change is its own last write. `object` is nil after a deletion.
    func enqueue(_ key: String, forOutput object: JSON?, of resource: GroupVersionResource) {
        guard let revision = object.flatMap({ UInt64($0.resourceVersion) }) else { return enqueue(key) }
        state.withLock { state in
            guard state.leader != nil else { return }
            let earlier: [ExpectedWrite]? = state.outputs[key]
            if state.add(key) || earlier != nil {
                state.outputs[key] = (earlier ?? []) + [.revision(resource, revision)]
            }
            startWorkers(&state)
        }
    }

    func enqueue(_ key: String, afterMilliseconds delay: Int64) {
        state.withLock { if $0.leader != nil { scheduleRequeue(key, delay, &$0, $0.term) } }
    }

    package func activate(_ leader: ActingLeader) {
        guard isEnabled else { return }
        let term = state.withLock { state in
            state = State(leader: leader.forComponent(name), term: state.term + 1, statistics: state.statistics)
            return state.term
        }
        // List the keys only after activation. Changes enqueue their own keys from now on, so no object is missed.
        enqueueAll(term)
    }

    private func enqueueAll(_ term: Int) {
        let keys: [String] = allKeys(term)
        state.withLock { state in
            guard state.term == term else { return }
            for key in keys { state.add(key) }
            startWorkers(&state)
        }
    }

    private func allKeys(_ term: Int) -> [String] {
        let reads: StaleReads = StaleReads()
        defer { wait(for: reads.end(), term) }
        return StaleReads.$current.withValue(reads) { initialKeys() }
    }

    private func wait(for gates: [CacheGate], _ term: Int) {
        guard !gates.isEmpty else { return }
        state.withLock { state in
            guard state.term == term else { return }
            for gate in gates where !state.awaited.contains(where: { $0 === gate }) { state.awaited.append(gate) }
        }
        // The gates may have opened since they were read.
        resume()
    }

    /// Goes on if all awaited gates are open. What the loop has noted from the stale caches is reset with its keys, as
    /// for a new leader.
    private func resume() {
        let term: Int? = state.withLock { state in
            guard !state.awaited.isEmpty, !state.awaited.contains(where: \.isClosed) else { return nil }
            state.awaited = []
            return state.term
        }
        if let term { enqueueAll(term) }
    }

    package func deactivate() {
        state.withLock { $0 = State(term: $0.term + 1, statistics: $0.statistics) }
    }

    /// Starts a task for each queued key, up to the limit. The caller holds the lock.
    private func startWorkers(_ state: inout State) {
        guard let leader = state.leader, state.awaited.isEmpty else { return }
        let term = state.term
        while state.queue.runningCount < workersMax, let key = state.take() {
            // Each task priority has threads of its own. On those of the informers and the scheduler, every step of a
            // write would wait behind their backlog.
            Task(priority: .high) { await self.handle(key, leader, term) }
        }
    }

    /// Reconciles a key, unless the caches do not show its earlier writes yet: then the key is retried in 5 ms.
    private func handle(_ key: String, _ leader: ActingLeader, _ term: Int) async {
        let now: Int64 = MonotonicClock.milliseconds
        if state.withLock({ $0.expectations.isOverdue(key, now: now) }) { await caches.gates.catchUp() }
        let expectedWrites = state.withLock {
            $0.term == term ? $0.expectations.unobservedWrites(for: key, now: now) : nil
        }
        guard let expectedWrites else { return }
        // Check the caches without holding the loop's lock, to avoid a deadlock: cache handlers take that lock while
        // they hold a cache's lock.
        guard expectedWrites.allSatisfy({ caches.isMet($0) }) else {
            return finish(key, ReconcileResult(requeueAfter: 5), term)
        }
        let outputs: [ExpectedWrite]? = state.withLock { state in
            guard state.term == term else { return nil }
            state.expectations.clear(for: key)
            let outputs: [ExpectedWrite]? = state.outputs.removeValue(forKey: key)
            return state.queue.hasFailed(key) ? nil : outputs
        }
        if outputs?.allSatisfy(expectedWrites.contains) == true { return finish(key, ReconcileResult(), term) }
        let item: LoopMonitor.Item = LoopMonitor.Item(loop: name, key: key)
        let reads: StaleReads = StaleReads()
        let attempt: ReconcileResult? = await StaleReads.$current.withValue(reads) {
            await monitor.runAsync(item) { await work(key, leader) }
        }
        var result: ReconcileResult = attempt ?? .retryInOneSecond
        let closedGates: [CacheGate] = reads.end()
        // The write may still commit. A plan that does not see it could create or delete a second pod.
        if result.failures.contains(where: \.isOutcomeUnknown) { await leader.waitForPendingWrites(caches.gates) }
        if !closedGates.isEmpty { result = ReconcileResult(written: result.written, requeueAfter: 0) }
        wait(for: closedGates, term)
        finish(key, result, term)
        sweepTimers(term)
    }

    private func sweepTimers(_ term: Int) {
        let now: Int64 = MonotonicClock.milliseconds
        guard state.withLock({ $0.term == term && $0.timers.beginSweep(now: now) }) else { return }
        let existing: Set<String> = Set(allKeys(term))
        state.withLock { state in
            guard state.term == term else { return }
            for key in state.timers.sweep(existing: existing) { state.add(key) }
            startWorkers(&state)
        }
    }

    private func finish(_ key: String, _ result: ReconcileResult, _ term: Int) {
        state.withLock { state in
            guard state.term == term else { return }
            state.expectations.expect(result.written, for: key, now: MonotonicClock.milliseconds)
            if state.queue.keepsFailing(key) {
                monitor.report(LoopMonitor.Item(loop: name, key: key), failure: result.failures.first?.error.message)
            }
            let delay = state.queue.done(key, failed: !result.failures.isEmpty, at: MonotonicClock.nanoseconds)
            if let wait = [delay, result.requeueAfter].compactMap({ $0 }).min() {
                scheduleRequeue(key, wait, &state, term)
            }
            startWorkers(&state)
        }
    }

    /// Schedules a key for later. Each key has one timer, and the earliest time wins.
    private func scheduleRequeue(_ key: String, _ milliseconds: Int64, _ state: inout State, _ term: Int) {
        let due = MonotonicClock.milliseconds &+ milliseconds
        guard state.timers.set(key, due: due) else { return }
        Task {
            var left: Int64 = milliseconds
            repeat {
                let step: Int64 = min(left, Self.sleepMillisecondsMax)
                do { try await Task.sleep(for: .milliseconds(step)) } catch { return }
                left = step == left ? 0 : due &- MonotonicClock.milliseconds
            } while left > 0 && self.state.withLock({ $0.term == term && $0.timers.has(key, due: due) })
            self.state.withLock { state in
                guard state.term == term, state.timers.has(key, due: due) else { return }
                state.timers.remove(key)
                state.add(key)
                self.startWorkers(&state)
            }
        }
    }
}

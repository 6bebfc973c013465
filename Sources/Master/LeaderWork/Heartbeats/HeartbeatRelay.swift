// Brings workers' heartbeats to the leader's node controller: at once on the leader, and in batches from the other
// masters. A heartbeat is confirmed only when the leader has it, so a worker whose master is cut off finds out.
import API
import NIOCore
import NetHTTP
import Polling
import Synchronization

package final class HeartbeatRelay: Sendable {
    package enum Outcome: Sendable {
        case heard
        /// The leader takes no heartbeats: it is older, in safe mode, or without its node controller.
        case notTaken
        case unknown
    }

    package typealias Reply = @Sendable (Outcome) -> Void

    private struct State {
        var waiting: [String: Waiter] = [:]
        var isSending: Bool = false
    }

    /// A struct, because Swift would wrap a bare closure again at each access of the lock.
    private struct Waiter {
        let reply: Reply
    }

    private static let batchInterval: TimeAmount = .milliseconds(50)
    private static let patience: TimeAmount = .milliseconds(FailoverTimes.Heartbeat.relayPatience)
    private static let deliveryTimeMax: TimeAmount = .milliseconds(FailoverTimes.Heartbeat.relayMax)

    private let loop: UrgentLoop?
    private let hear: @Sendable ([String]) -> Outcome
    private let forward: @Sendable ([String], TimeAmount) async -> Outcome
    private let failures: SeriesCounter
    private let state: Mutex<State> = Mutex(State())

    /// `hear` gives heartbeats to this master, and returns `unknown` unless it leads. `forward` sends them to the
    /// leader, and must return within the given time. Without a `loop`, the relay runs as other tasks do.
    package init(
        on loop: UrgentLoop?, _ metrics: MetricsRegistry, hear: @escaping @Sendable ([String]) -> Outcome,
        forward: @escaping @Sendable ([String], TimeAmount) async -> Outcome
    ) {
        let family: MetricFamily = metrics.counter(
            "tern_heartbeat_relay_failures_total", help: "Batches of heartbeats that the leader has not answered.")
        family.add(0)
        failures = family.tally([])
        (self.loop, self.hear, self.forward) = (loop, hear, forward)
    }

    /// Calls `reply` once. Only a node's latest heartbeat waits for the next batch.
    package func receive(_ node: String, _ reply: @escaping Reply) {
        let outcome: Outcome = hear([node])
        guard outcome == .unknown else { return reply(outcome) }
        let (replaced, isFirst): (Waiter?, Bool) = state.withLock { state in
            defer { state.isSending = true }
            return (state.waiting.updateValue(Waiter(reply: reply), forKey: node), !state.isSending)
        }
        replaced?.reply(.unknown)
        if isFirst { Task(executorPreference: loop) { await self.sendBatches() } }
    }

    /// A batch does not wait for the one before it, which may be on its way to a frozen leader.
    private func sendBatches() async {
        while let batch = takeBatch() {
            Task(executorPreference: loop) {
                let outcome: Outcome = await self.deliver(Array(batch.keys))
                if outcome == .unknown { self.failures.increment() }
                for waiter in batch.values { waiter.reply(outcome) }
            }
            await pause()
        }
    }

    private func takeBatch() -> [String: Waiter]? {
        state.withLock { state -> [String: Waiter]? in
            state.isSending = !state.waiting.isEmpty
            return state.isSending ? exchange(&state.waiting, with: [:]) : nil
        }
    }

    private func deliver(_ nodes: [String]) async -> Outcome {
        let began: NIODeadline = .now()
        while true {
            var outcome: Outcome = hear(nodes)
            let timeLeft: TimeAmount = Self.deliveryTimeMax - (NIODeadline.now() - began)
            if outcome == .unknown { outcome = await forward(nodes, timeLeft) }
            guard outcome == .unknown, .now() < began + Self.patience else { return outcome }
            await pause()
        }
    }

    /// Only cancellation ends the pause early, and nothing cancels these tasks.
    private func pause() async {
        do {
            guard let loop else { return try await Task.sleep(for: .nanoseconds(Self.batchInterval.nanoseconds)) }
            try await loop.pause(for: Self.batchInterval)
        } catch { return }
    }
}

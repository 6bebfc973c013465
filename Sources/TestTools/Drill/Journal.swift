// The common records of all workloads of a run: the run's clock, its requests by time, the pauses between acknowledged
// writes and the faults. Nothing here judges.
import API
import ChaosCore
import Synchronization

package final class Journal: Sendable {
    private struct State {
        var requests = Series()
        var gap = GapMeter()
        var writers: [Int: GapMeter] = [:]
        var failures: Int = 0
        var strikes: [Strike] = []
        var refusals: [String] = []
    }
    private static let refusalsMax = 3
    private let start = ContinuousClock.now
    /// Seconds since 1970.
    package let startSeconds = Timestamp.nowSeconds()
    private let state = Mutex(State())

    package init() {}

    package var now: Moment { Int((ContinuousClock.now - start) / .milliseconds(1)) }

    /// The moment of a time in a log.
    package func moment(_ seconds: Double) -> Moment { Int((seconds - startSeconds) * 1000) }

    /// A request to the API ended. `writer` has written its register, which counts for the pauses.
    package func note(_ outcome: Outcome, since began: Moment, writer: Int? = nil) {
        let now = now
        state.withLock { state in
            state.requests.add(outcome, began: began, ended: now)
            guard outcome == .acknowledged else { return state.failures += 1 }
            guard let writer else { return }
            state.gap.acknowledge(now)
            state.writers[writer, default: GapMeter()].acknowledge(now)
        }
    }

    /// A request that failed in a way that clients repeat. The last ones are shown when a step does not end in time.
    package func note(_ error: StatusError, since began: Moment) {
        // After a lost connection the request may have been executed.
        note(error.code == 504 ? .unknown : .refused, since: began)
        state.withLock { state in
            state.refusals.append(error.description)
            if state.refusals.count > Self.refusalsMax { state.refusals.removeFirst() }
        }
    }

    package var requests: Series { state.withLock { $0.requests } }
    package var strikes: [Strike] { state.withLock { $0.strikes } }
    package var lastRefusals: [String] { state.withLock { $0.refusals } }

    /// Begins a fault; returns its number.
    package func begin(_ strike: Strike) -> Int {
        state.withLock { state in
            state.gap.begin(strike.began)
            for writer in state.writers.keys { state.writers[writer]?.begin(strike.began) }
            state.strikes.append(strike)
            return state.strikes.count - 1
        }
    }

    /// Counts pauses from now on.
    package func restartGap() {
        let now: Moment = now
        state.withLock { $0.gap.begin(now) }
    }

    package func change(_ strike: Int, _ body: (inout Strike) -> Void) { state.withLock { body(&$0.strikes[strike]) } }

    /// Milliseconds of the longest pause between acknowledged writes since the last fault began.
    package var gap: Int? {
        let now = now
        return state.withLock { $0.gap.gap(now) }
    }

    /// The same for the writer that was hit hardest; nil if one has had no answer since.
    var worstGap: Int? {
        let now: Moment = now
        let gaps: [Int?] = state.withLock { $0.writers.values.map { $0.gap(now) } }
        return gaps.contains(nil) ? nil : gaps.compactMap(\.self).max()
    }

    var failures: Int { state.withLock { $0.failures } }

    /// Whether a fault on workers may have had effects since `began`.
    package func touchedWorkers(since began: Moment) -> Bool {
        state.withLock { $0.strikes.contains { $0.touchesWorkers && ($0.healed ?? .max) >= began } }
    }
}

/// Pauses; false once the task is cancelled.
package func pause(_ milliseconds: Int) async -> Bool {
    do { try await Task.sleep(for: .milliseconds(milliseconds)) } catch { return false }
    return true
}

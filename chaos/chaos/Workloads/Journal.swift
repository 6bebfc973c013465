// The common records of all workloads of a run: the run's clock, its requests by time, the pauses between acknowledged
// writes and the faults. Nothing here judges.
import API
import ChaosCore
import Synchronization

final class Journal: Sendable {
    private struct State {
        var requests = Series()
        var gap = GapMeter()
        var strikes: [Strike] = []
        var refusals: [String] = []
    }
    private static let refusalsMax = 3
    private let start = ContinuousClock.now
    /// Seconds since 1970.
    let startSeconds = Timestamp.nowSeconds()
    private let state = Mutex(State())

    var now: Moment { Int((ContinuousClock.now - start) / .milliseconds(1)) }

    /// The moment of a time in a log.
    func moment(_ seconds: Double) -> Moment { Int((seconds - startSeconds) * 1000) }

    /// A request to the API ended. `writes`: a register was written, which counts for the pauses.
    func note(_ outcome: Outcome, since began: Moment, writes: Bool = false) {
        let now = now
        state.withLock { state in
            state.requests.add(outcome, began: began, ended: now)
            if writes && outcome == .acknowledged { state.gap.acknowledge(now) }
        }
    }

    /// A request that failed in a way that clients repeat. The last ones are shown when a step does not end in time.
    func note(_ error: StatusError, since began: Moment) {
        // After a lost connection the request may have been executed.
        note(error.code == 504 ? .unknown : .refused, since: began)
        state.withLock { state in
            state.refusals.append(error.description)
            if state.refusals.count > Self.refusalsMax { state.refusals.removeFirst() }
        }
    }

    var requests: Series { state.withLock { $0.requests } }
    var strikes: [Strike] { state.withLock { $0.strikes } }
    var lastRefusals: [String] { state.withLock { $0.refusals } }

    /// Begins a fault; returns its number.
    func begin(_ strike: Strike) -> Int {
        state.withLock { state in
            state.gap.begin(strike.began)
            state.strikes.append(strike)
            return state.strikes.count - 1
        }
    }

    /// Counts pauses from now on.
    func restartGap() {
        let now: Moment = now
        state.withLock { $0.gap.begin(now) }
    }

    func change(_ strike: Int, _ body: (inout Strike) -> Void) { state.withLock { body(&$0.strikes[strike]) } }

    /// Milliseconds of the longest pause between acknowledged writes since the last fault began.
    var gap: Int? {
        let now = now
        return state.withLock { $0.gap.gap(now) }
    }

    /// Whether a fault on workers may have had effects since `began`.
    func touchedWorkers(since began: Moment) -> Bool {
        state.withLock { $0.strikes.contains { $0.touchesWorkers && ($0.healed ?? .max) >= began } }
    }
}

// The state that the proxy of the tested user shares with its round, and the clock that all rounds share.
import ChaosCore
import NetHTTP
import Synchronization
import System

/// The clock of a test, and the tested user's requests over it.
final class TestClock: Sendable {
    private let start: Int = monotonicMilliseconds()
    let requests: Mutex<Series> = Mutex(Series())

    var now: Moment { monotonicMilliseconds() - start }
}

final class Traffic: Sendable {
    struct Watch: Sendable {
        let response: HTTPResponseWriter
        let encoding: WatchFrames.Encoding
    }

    struct State: Sendable {
        var interference: Interference
        var log: WriteLog
        /// A watch that a fault removes from here delivers nothing more.
        var watches: [ObjectIdentifier: Watch] = [:]
        var strikes: [Strike] = []

        mutating func removeWatches() -> [Watch] { Array(exchange(&watches, with: [:]).values) }
    }

    let clock: TestClock
    private let state: Mutex<State>

    init(_ clock: TestClock, seed: UInt64, exemptions: Exemptions) {
        self.clock = clock
        state = Mutex(State(interference: Interference(seed: seed), log: WriteLog(exemptions)))
    }

    func with<Value: Sendable>(_ body: (inout State) -> Value) -> Value { state.withLock { body(&$0) } }

    func note(_ text: String) { with { $0.log.note(text, at: clock.now) } }
}

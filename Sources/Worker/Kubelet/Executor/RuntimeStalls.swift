// Remembers when the container runtime stood still, as seen by the poll of the pods, which asks it every second while a
// probe runs. A command that timed out during a stall says nothing about its container. No I/O: the time is an
// argument.
import Pods
import Synchronization

package final class RuntimeStalls: Sendable {
    /// A poll takes milliseconds. One that takes longer than this counts as a stall.
    private static let pollTimeMax: Nanoseconds = .second

    private struct State {
        /// The start of the poll that is in progress.
        var pollStartedAt: Nanoseconds?
        var lastStallEndedAt: Nanoseconds?

        func isStalled(_ now: Nanoseconds) -> Bool {
            pollStartedAt.map { now &- $0 > RuntimeStalls.pollTimeMax } ?? false
        }
    }
    private let state = Mutex(State())

    package init() {}

    package func pollStarted(now: Nanoseconds) { state.withLock { $0.pollStartedAt = now } }

    package func pollEnded(now: Nanoseconds) {
        state.withLock { state in
            if state.isStalled(now) { state.lastStallEndedAt = now }
            state.pollStartedAt = nil
        }
    }

    /// Whether the runtime stood still at any time from `start` to `now`.
    package func hasStalled(since start: Nanoseconds, now: Nanoseconds) -> Bool {
        state.withLock { state in state.isStalled(now) || (state.lastStallEndedAt ?? .min) >= start }
    }
}

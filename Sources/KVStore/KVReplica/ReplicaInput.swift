// The mailbox of the replica's event loop. Callers on any thread take one lock, and wake the loop at most once per
// batch. New requests are refused while `inputsMax` inputs are waiting. Cancellations, observers and rare internal
// operations are not subject to that limit.
import KVCore
import Raft
import Synchronization

typealias OutcomeHandler = @Sendable (Result<Outcome, ReplicaFailure>) -> Void

/// One input of the loop.
enum ReplicaInput: Sendable {
    /// With a `fence`, the command takes effect only if the leader appends it in that term.
    case propose(Command, fence: Term?, OutcomeHandler)
    /// Renews a lease.
    case keepAlive(LeaseID, OutcomeHandler)
    /// A linearizable read barrier. The closure gets nil once the local state has all earlier commits.
    case read(@Sendable (ReplicaFailure?) -> Void)
    /// A liveness check. The loop calls the closure with nil at once, without contacting other members.
    case ping(@Sendable (ReplicaFailure?) -> Void)
    /// Starts a watch. `fromDisk` is called instead if memory no longer reaches back to the revision.
    case watch(
        WatchID, KeyRange, after: Revision?, @Sendable (WatchDelivery) -> Void, fromDisk: (@Sendable () -> Void)?)
    case cancel(WatchID)
    /// Registers an observer, which gets the current leadership and then each change of it.
    case observe(@Sendable (ActingRole) -> Void)
    /// Runs any rare operation on the loop. The closure gets nil if the replica has stopped.
    case run(@Sendable (ReplicaLoop?) -> Void)

    /// Whether this input is refused when the mailbox is full. True for client requests, which can pile up.
    var isBounded: Bool {
        switch self {
        case .propose, .keepAlive, .read, .ping, .watch: true
        case .cancel, .observe, .run: false
        }
    }

    /// Fails the input without running it on the loop.
    func refuse(_ failure: ReplicaFailure) {
        switch self {
        case .propose(_, _, let done), .keepAlive(_, let done): done(.failure(failure))
        case .read(let done), .ping(let done): done(failure)
        case .watch(_, _, _, let deliver, _): deliver(.ended(failure == .stopped ? .stopped : .overloaded))
        case .run(let body): body(nil)
        case .cancel, .observe: break
        }
    }
}

/// Inputs that wait for the loop.
final class Mailbox: Sendable {
    private struct State {
        var inputs: [ReplicaInput] = []
        /// Whether the loop has been woken and has not taken the inputs yet.
        var isScheduled = false
        var isClosed = false
    }
    private let state = Mutex(State())
    private let inputsMax: Int

    init(inputsMax: Int) { self.inputsMax = inputsMax }

    enum PostResult { case first, queued, overloaded, stopped }

    /// Queues an input. If the result is `.first`, the caller must wake the loop.
    func post(_ input: ReplicaInput) -> PostResult {
        state.withLock { state in
            if state.isClosed { return .stopped }
            if input.isBounded, state.inputs.count >= inputsMax { return .overloaded }
            state.inputs.append(input)
            defer { state.isScheduled = true }
            return state.isScheduled ? .queued : .first
        }
    }

    func take() -> [ReplicaInput] {
        state.withLock { state in
            state.isScheduled = false
            defer { state.inputs = [] }
            return state.inputs
        }
    }

    var isClosed: Bool { state.withLock { $0.isClosed } }

    /// Closes the mailbox to new inputs, and returns the inputs that are still waiting.
    func close() -> [ReplicaInput] {
        state.withLock { state in
            state.isClosed = true
            defer { state.inputs = [] }
            return state.inputs
        }
    }
}

// The mailbox of the replica's event loop. Callers on any thread take one lock, and wake the loop at most once per
// batch. New requests are refused above `pendingProposalsMax`. Inputs that end work, such as cancelling a watch, are
// always accepted: earlier requests bound their number.
import KVCore
import Raft
import Synchronization

typealias OutcomeHandler = @Sendable (Result<Outcome, ReplicaFailure>) -> Void

/// One input of the loop.
enum ReplicaInput: Sendable {
    case propose(Command, fence: Term?, OutcomeHandler)
    case keepAlive(LeaseID, OutcomeHandler)
    case read(@Sendable (ReplicaFailure?) -> Void)
    /// Asks only for an answer.
    case ping(@Sendable (ReplicaFailure?) -> Void)
    /// Starts a watch. `fromDisk` is called instead if memory no longer reaches back to the revision.
    case watch(
        WatchID, KeyRange, after: Revision?, @Sendable (WatchDelivery) -> Void, fromDisk: (@Sendable () -> Void)?)
    case cancel(WatchID)
    case observe(@Sendable (ActingRole) -> Void)
    /// Runs any rare operation on the loop. The closure gets nil if the replica has stopped.
    case run(@Sendable (ReplicaLoop?) -> Void)

    /// True for requests that can pile up, and so count for the limit.
    var isBounded: Bool {
        switch self {
        case .propose, .keepAlive, .read, .ping, .watch: true
        case .cancel, .observe, .run: false
        }
    }

    /// Answers the input with a failure, without the loop.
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
    private struct Box {
        var inputs: [ReplicaInput] = []
        var isScheduled = false
        var isClosed = false
    }
    private let box = Mutex(Box())
    private let inputsMax: Int

    init(inputsMax: Int) { self.inputsMax = inputsMax }

    enum Posted { case first, queued, overloaded, stopped }

    /// Queues an input. If the result is `.first`, the caller must wake the loop.
    func post(_ input: ReplicaInput) -> Posted {
        box.withLock { box in
            if box.isClosed { return .stopped }
            if input.isBounded, box.inputs.count >= inputsMax { return .overloaded }
            box.inputs.append(input)
            defer { box.isScheduled = true }
            return box.isScheduled ? .queued : .first
        }
    }

    func take() -> [ReplicaInput] {
        box.withLock { box in
            box.isScheduled = false
            defer { box.inputs = [] }
            return box.inputs
        }
    }

    var isClosed: Bool { box.withLock { $0.isClosed } }

    /// Accepts no more inputs; returns those that wait.
    func close() -> [ReplicaInput] {
        box.withLock { box in
            box.isClosed = true
            defer { box.inputs = [] }
            return box.inputs
        }
    }
}

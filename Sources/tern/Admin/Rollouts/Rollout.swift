// The one way in which a command takes machines out of service (decision 0080): it holds the cluster's turn, and moves
// it to each machine before it acts there. An operation supplies only its action and the proof that it worked. All
// I/O is behind the two protocols.
import Health
import Operations
import Polling
import Synchronization
import Turns

/// The masters, as far as they keep the turn.
protocol TurnCounter: Sendable {
    /// Returns whether the API pauses without the machine. Throws a `TurnRequest.Refusal`.
    func ask(_ request: TurnRequest) async throws -> Bool
    func release(_ id: String) async throws
}

protocol RolloutOperation {
    /// The members that still need the action, in the order of `inRestartOrder`. It is asked anew before each step.
    mutating func pending() async throws -> [MemberVersion]
    /// Takes the look from before the action. It changes nothing, so its failure leaves no unfinished work.
    mutating func prepare(_ member: MemberVersion) async throws
    mutating func act(on member: MemberVersion) async throws
    /// Returns once the member is back and the action has worked.
    mutating func prove(_ member: MemberVersion) async throws
}

final class Rollout: Sendable {
    struct Patience {
        /// The holder renews the turn at this interval. It is overdue after `dueSeconds` without a renewal.
        var renewal: Duration = .seconds(10)
        var dueSeconds: Int = 45
        /// A restart that the former holder has just ordered shows within this time.
        var takeover: Duration = .seconds(2)
        /// A master that has just returned gets this long to be seen as ready by the others.
        var spare: Duration = .seconds(20)
    }

    private struct State {
        var turn: Turn
        var claim: TurnRequest.Claim = .take(over: nil)
        /// A machine may be away, or the machines differ.
        var isUnfinished: Bool = false
        /// The turn that an earlier command has left unfinished.
        var inherited: Turn?
        /// The turn is to outlive this process by so many seconds.
        var outlives: Int?
    }

    private let counter: any TurnCounter
    private let patience: Patience
    private let say: @Sendable (String) -> Void
    private let state: Mutex<State>

    init(
        _ turn: Turn, counter: any TurnCounter, patience: Patience = Patience(),
        say: @escaping @Sendable (String) -> Void
    ) {
        (self.counter, self.patience, self.say) = (counter, patience, say)
        state = Mutex(State(turn: turn))
    }

    /// Whether an earlier command has left its work unfinished.
    var hasTakenOver: Bool { inherited != nil }
    var inherited: Turn? { state.withLock { $0.inherited } }

    /// Runs `body` with the turn. If it fails with its work unfinished, the turn stays and is overdue at once.
    func hold<Value>(
        takingOver mayTakeOver: (_ stored: Turn, _ isOverdue: Bool) -> Bool, _ body: (Rollout) async throws -> Value
    ) async throws -> Value {
        do { try await ask() } catch TurnRequest.Refusal.held(let stored, let isOverdue)
            where mayTakeOver(stored, isOverdue)
        {
            state.withLock { state in
                (state.claim, state.isUnfinished, state.inherited) = (.take(over: stored.id), true, stored)
                // This command may be interrupted too, before it has dealt with what it inherits.
                if stored.purpose == state.turn.purpose { state.turn.record.merge(stored.record) { own, _ in own } }
            }
            try await ask()
            say("taking over the maintenance lock from \(stored.summary)")
            try await Task.sleep(for: patience.takeover)
        }
        let renewals = Task { try await keepRenewing() }
        let result: Result<Value, any Error>
        do {
            result = .success(try await body(self))
            leave(unfinished: false)
        } catch { result = .failure(error) }
        renewals.cancel()
        _ = await renewals.result
        // A task of its own also runs after Ctrl-C has cancelled this one.
        await Task { await end() }.value
        return try result.get()
    }

    /// Does the operation on one member after the other.
    func run(_ operation: inout some RolloutOperation) async throws {
        var done: Set<String> = []
        while case let pending = try await operation.pending(), let member = pending.first {
            let subject = "\(member.role.rawValue) \(member.name)"
            guard done.insert(subject).inserted else {
                throw Unchanged(description: "\(subject) has restarted, and still needs the change")
            }
            try await move(to: member.name, stopsMaster: member.role == .master)
            try await operation.prepare(member)
            leave(unfinished: true)
            try await operation.act(on: member)
            try await operation.prove(member)
        }
        leave(unfinished: false)
    }

    struct Unchanged: Error, CustomStringConvertible {
        let description: String
    }

    /// Returns once the cluster can do without the machine. `record` is added to the turn's.
    func move(to machine: String, stopsMaster: Bool, record: [String: String] = [:]) async throws {
        state.withLock { state in
            (state.turn.machine, state.turn.stopsMaster) = (machine, stopsMaster)
            state.turn.record.merge(record) { $1 }
        }
        let pauses = try await Wait(patience.spare, every: patience.spare / 40).insist(while: Self.lacksSpare) {
            try await ask()
        }
        if pauses { say("note: the cluster has too few masters to do without \(machine), so its API pauses") }
    }

    /// Throws if another command has the turn by now.
    func confirm() async throws { try await renew(seconds: state.withLock { $0.outlives } ?? patience.dueSeconds) }

    /// Keeps the turn for `seconds` after this process has ended, for a holder that reboots its own machine.
    func outlive(seconds: Int?) async throws {
        state.withLock { $0.outlives = seconds }
        try await confirm()
    }

    /// Says whether a machine may be away or differ. After a failure, unfinished work keeps the turn.
    func leave(unfinished: Bool) { state.withLock { $0.isUnfinished = unfinished } }

    private static func lacksSpare(_ error: any Error) -> Bool {
        if case .noSpare? = error as? TurnRequest.Refusal { true } else { false }
    }

    @discardableResult
    private func ask() async throws -> Bool {
        let pauses = try await counter.ask(
            state.withLock { TurnRequest($0.turn, $0.claim, seconds: patience.dueSeconds) })
        state.withLock { $0.claim = .move }
        return pauses
    }

    private func renew(seconds: Int) async throws {
        _ = try await counter.ask(TurnRequest(state.withLock { $0.turn }, .renew, seconds: seconds))
    }

    /// A renewal that fails makes the turn overdue at worst, and the next step finds out whether it is lost.
    private func keepRenewing() async throws {
        var isFailing = false
        while true {
            try await Task.sleep(for: patience.renewal)
            do {
                try await confirm()
                isFailing = false
            } catch is TurnRequest.Refusal { return } catch {
                try Task.checkCancellation()
                if !isFailing {
                    say("warning: the maintenance lock cannot be renewed now, so it may show as overdue: \(error)")
                }
                isFailing = true
            }
        }
    }

    private func end() async {
        let (turn, isUnfinished, outlives) = state.withLock { ($0.turn, $0.isUnfinished, $0.outlives) }
        guard outlives == nil else { return }
        do {
            guard isUnfinished else { return try await counter.release(turn.id) }
            try await renew(seconds: 0)
            say("The work is unfinished, so it keeps the maintenance lock; \(turn.remedy)")
        } catch TurnRequest.Refusal.lost { return } catch {
            say("warning: the maintenance lock is still held: \(error). 'tern turn' shows it")
        }
    }
}

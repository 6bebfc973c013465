// Applies committed entries to the state, in order. An expensive command, such as the deletion of a million keys, runs
// on another thread, on a copy-on-write copy of the state. Meanwhile the replica keeps leading or following and serves
// the previous state; later entries wait. The shell is the event loop that does the I/O.
import Raft

/// A command to be executed on another thread. It is a class for the same reason as `ReplicaSave`.
package final class Execution: Sendable {
    /// Identifies this execution, so that an outdated result can be recognized.
    let number: UInt64
    let state: StateMachine
    let entry: DecodedEntry

    init(number: UInt64, state: StateMachine, entry: DecodedEntry) {
        self.number = number
        self.state = state
        self.entry = entry
    }

    /// Applies the command, which may take long, on any thread. Pass the result to `ReplicaCore.executed`.
    package func run() -> Executed {
        var state = state
        let applied = state.apply(entry)
        return Executed(number: number, state: state, applied: applied)
    }
}

/// The result of an execution.
package struct Executed: Sendable {
    let number: UInt64
    let state: StateMachine
    let applied: Applied
}

/// Committed entries that are not applied yet. They share their bytes with the log, which keeps unapplied entries and
/// has its own limit (`logBytesHardMax`).
struct CommittedEntries: Sendable {
    var entries: [Entry] = []
    /// The number of the `Execution` that is applying the first entry on another thread; nil if there is none.
    var execution: UInt64?
    private var lastExecution: UInt64 = 0

    /// Discards the pending entries, because a snapshot replaces the state or this binary is too old to apply them.
    mutating func drop() {
        entries = []
        execution = nil
    }

    mutating func nextExecution() -> UInt64 {
        lastExecution += 1
        execution = lastExecution
        return lastExecution
    }
}

extension ReplicaCore {
    /// Whether committed entries are waiting that can be applied now. The shell may do other work first; the next
    /// `takeOutput` continues with them.
    package var hasMoreToApply: Bool { committed.execution == nil && !committed.entries.isEmpty }

    /// Applies entries until the work limit of one output (`applyWorkMax`) is reached, or until an expensive command is
    /// handed to another thread.
    mutating func applyCommitted() {
        guard hasMoreToApply else { return }
        let membersBefore = state.members
        var done = 0
        for entry in committed.entries {
            guard appliedWork < max(1, limits.applyWorkMax) else { break }
            // False if the entry's format is too new for this binary; the replica then stops.
            guard understands(entry) else { return committed.drop() }
            let decoded = DecodedEntry(entry), keys = state.estimatedWork(decoded)
            if keys > limits.applyKeysMax {
                output.execution = Execution(number: committed.nextExecution(), state: state, entry: decoded)
                break
            }
            let noticesBefore = output.notices.count
            let applied = state.apply(decoded)
            publish(applied, entry, isTick: decoded.isTick)
            appliedWork += 1 + keys + applied.events.count + output.notices.count - noticesBefore
            done += 1
            // Applying the entry may have triggered a comparison with the other members that found this state wrong.
            // Nothing more is applied then.
            if isQuarantined { break }
        }
        committed.entries.removeFirst(min(done, committed.entries.count))
        if done > 0 { finishApplying(membersBefore) }
    }

    /// Takes the result of an `Execution`. The result is dropped if the state was replaced in the meantime.
    package mutating func executed(_ done: Executed) {
        guard done.number == committed.execution, let entry = committed.entries.first else { return }
        let membersBefore = state.members
        committed.execution = nil
        committed.entries.removeFirst()
        state = done.state
        publish(done.applied, entry)
        finishApplying(membersBefore)
    }

    /// A deliberate bug for testing the simulator: accepts any result as the awaited one.
    package mutating func executedWithoutCheck(_ done: Executed) {
        guard done.state.appliedIndex != state.appliedIndex else { return }
        executed(Executed(number: committed.execution ?? done.number, state: done.state, applied: done.applied))
    }

    /// Passes on the effects of an applied entry: the state hash to the leader if it is due, the events to watchers,
    /// and the outcome to the proposer. `isTick` marks an entry that only advances the replicated clock.
    private mutating func publish(_ applied: Applied, _ entry: Entry, isTick: Bool = false) {
        reportStateHash(after: entry, isTick: isTick)
        changes.record(applied.events)
        if entry.kind == .configuration { output.hasNewMembers = true }
        if !applied.events.isEmpty { output.notices += watchHub.notices(state.revision, applied.events) }
        if let id = applied.id { complete(id, applied.outcome) }
    }

    private mutating func finishApplying(_ membersBefore: [PeerID: Member]) {
        raft.applied(to: state.appliedIndex)
        output.hasNewState = true
        if state.members != membersBefore {
            output.hasNewMembers = true
            sendDirectoryToWitness()
        }
        releaseAppliedReads()
    }
}

// The replicated store as its contract describes it: one order of transactions, executed by the shipped state machine,
// and a leader whose term fences writes. Raft itself does not run here; `chaos/Simulation/StoreSimulation` shows that it keeps this
// contract. Faults of disks and networks appear as their effects: elections, late members and unknown outcomes.
import KVCore
import KVReplica
import Raft

/// One revision of the store.
struct Commit {
    var view: KVView
    var events: [KVEvent]
}

final class SharedLog: @unchecked Sendable {
    /// A member that is further behind gets a snapshot, which ends its watches.
    private static let revisionsKept = 300

    private struct Proposal {
        var command: Command
        var fence: Term?
        var writer: Writer
        var done: (Result<Outcome, ProposeError>) -> Void
    }

    var members: [StoreMember] = []
    /// Called for each revision, before any member has it.
    var onCommit: (Commit, Writer) -> Void = { _, _ in }
    private(set) var leader: StoreMember?
    private(set) var term = Term(1)
    /// The disks of the majority hang: proposals wait in order, and reads go on.
    var isHeld = false { didSet { flush() } }
    private(set) var state = StateMachine()
    private var commits: [Commit] = []
    private var waiting: [Proposal] = []
    private var isElecting = false

    init() {
        _ = apply(.openSession)
        commits = [Commit(view: state.view, events: [])]
    }

    var revision: Revision { state.revision }
    var newest: KVView { commits[commits.count - 1].view }
    var oldest: Revision { commits[0].view.revision }

    /// nil: the revision is compacted or in the future.
    func commit(_ revision: Revision) -> Commit? {
        let index = Int(revision.rawValue - oldest.rawValue)
        return commits.indices.contains(index) ? commits[index] : nil
    }

    func append(
        _ command: Command, fence: Term?, by writer: Writer, _ done: @escaping (Result<Outcome, ProposeError>) -> Void
    ) {
        if let fence, fence != term { return done(.failure(.fenced)) }
        waiting.append(Proposal(command: command, fence: fence, writer: writer, done: done))
        flush()
    }

    private func flush() { while !isHeld, !waiting.isEmpty { execute(waiting.removeFirst()) } }

    private func execute(_ proposal: Proposal) {
        let applied = apply(proposal.command)
        if !applied.events.isEmpty {
            let commit = Commit(view: state.view, events: applied.events)
            commits.append(commit)
            if commits.count > 2 * Self.revisionsKept { compact() }
            onCommit(commit, proposal.writer)
            for member in members { member.follow() }
        }
        proposal.done(.success(applied.outcome))
    }

    private func apply(_ command: Command) -> Applied {
        let index = state.appliedIndex.next
        let id = ProposalID(client: ClientID(rawValue: 1), serial: index.rawValue, settledBelow: index.rawValue)
        let bytes = EntryFormat.encode(ClientProposal(id: id, command: command))
        let entry = Entry(term: term, index: index, data: EntryFormat.entry(logTime: timeline.now, proposal: bytes))
        defer { state.discardChanges() }
        return state.apply(entry)
    }

    private func compact() {
        commits.removeFirst(Self.revisionsKept)
        _ = apply(.compact(oldest))
    }

    /// Begins a new generation with these records. All members must have stopped.
    func restore(_ records: OrderedTree, of backup: StateMachine, at revision: Revision) {
        var counters: StateCounters = backup.counters
        (counters.revision, counters.compactRevision) = (revision, revision)
        var lasting: OrderedTree = records
        // Only Events have leases, and nothing would end them in the new store.
        records.forEach(.all) { record in
            if record.lease != .none { _ = lasting.remove(record.key) }
            return true
        }
        state = StateMachine(counters: counters, records: lasting, leases: [], sessions: [], members: [], history: [])
        _ = apply(.openSession)
        (commits, waiting) = ([Commit(view: state.view, events: [])], [])
    }

    // MARK: elections

    private var majority: [StoreMember] {
        let reachable = members.filter(\.isReachable)
        return reachable.count >= 2 ? reachable : []
    }

    /// Call it when a member starts, stops, or loses or regains its network.
    func reconsider() {
        if let leader, !majority.contains(where: { $0 === leader }) { depose() }
        guard leader == nil, !isElecting, !majority.isEmpty else { return }
        isElecting = true
        timeline.after(timeline.chance.number(50...400)) { [self] in
            isElecting = false
            if !majority.isEmpty { elect(timeline.chance.pick(majority)) }
        }
    }

    /// Ends the leader's term. The old leader learns that a little later; of its open proposals only the first survive.
    func depose() {
        guard let old = leader else { return }
        (leader, term) = (nil, Term(term.rawValue + 1))
        let survivors = waiting.prefix(timeline.chance.index(below: waiting.count + 1))
        waiting = []
        for proposal in survivors { execute(proposal) }
        old.loseLeadership(after: timeline.chance.number(0...600))
        reconsider()
    }

    private func elect(_ member: StoreMember) {
        leader = member
        member.gainLeadership(term)
    }
}

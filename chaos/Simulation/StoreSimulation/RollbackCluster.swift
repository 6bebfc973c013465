// The members, disks and network of a `Rollback`. They are the shipped code over the twins of the files, as in `World`,
// but move in steps of one tick and meet no fault but lost messages and restarts.

import KVCore
import KVDisk
import Raft

struct RollbackCluster {
    struct Violation: Error { let text: String }

    final class Machine {
        let id: PeerID
        let isWitness: Bool
        var disk: Disk
        var core: ReplicaCore?
        var isPaused = false
        var hasDisputed = false
        /// It has stopped for good, because a quorum serves another history.
        var isForked = false

        init(id: PeerID, isWitness: Bool, disk: Disk) { (self.id, self.isWitness, self.disk) = (id, isWitness, disk) }
    }

    private static let patienceMilliseconds: Int64 = 30_000
    var random: SeededGenerator
    let configuration: Configuration
    private(set) var members: [Machine] = []
    /// Out of 1000 messages, this many are lost.
    var loss: UInt64 = 0
    /// Whether the members can have two histories.
    var mayDispute = false
    private let planted: PlantedBug?
    private var limits = ReplicaLimits()
    private var now: Int64 = 0
    private var network: [(from: PeerID, envelope: Envelope)] = []
    private var lastTicket: UInt64 = 0
    private var isWritten: [Ticket: Bool] = [:]
    private var ledTerms: Set<Term> = []
    /// The hash of the state after each command, by the fingerprint of its entry.
    private var states: [UInt64: UInt64] = [:]

    /// Three or five voters; some clusters have a witness among them, and some a learner beside them.
    init(seed: UInt64, planted: PlantedBug?) {
        random = SeededGenerator(seed: mix64(seed))
        self.planted = planted
        let voters = (1...(random.next() % 3 == 0 ? 5 : 3)).map { PeerID(UInt64($0)) }
        let learners = random.next() % 4 == 0 ? [PeerID(UInt64(voters.count) + 1)] : []
        let witness = random.next() % 4 == 0 ? voters.last : nil
        configuration = Configuration(voters: voters, learners: learners, witness: witness)
        limits.logTailEntries = chance(500) ? draw(1...8) : 4096
        for id in voters + learners {
            let disk = Disk(configuration: configuration, seed: random.next(), planted: nil)
            members.append(Machine(id: id, isWitness: id == witness, disk: disk))
        }
    }

    mutating func draw(_ range: ClosedRange<UInt64>) -> UInt64 { UInt64.random(in: range, using: &random) }
    mutating func chance(_ perMille: UInt64) -> Bool { draw(0...999) < perMille }

    /// The leader that has committed in its term.
    var leader: Int? {
        members.firstIndex { member in
            guard !member.isPaused, let raft = member.core?.raft, let start = raft.leadership.termStart else {
                return false
            }
            return raft.commitIndex >= start
        }
    }

    /// The terms that have had a leader since the last call.
    mutating func takeLedTerms() -> Set<Term> {
        defer { ledTerms = [] }
        return ledTerms
    }

    /// Starts a member, or lets a paused one go on.
    mutating func start(_ position: Int) throws(Violation) {
        let member = members[position]
        if member.isPaused { member.isPaused = false } else { try boot(member) }
        for other in members where other !== member && other.core != nil && !other.isPaused {
            other.core?.connected(to: member.id)
            member.core?.connected(to: other.id)
        }
    }

    private mutating func boot(_ member: Machine) throws(Violation) {
        let found = try open(member)
        var settings = RaftSettings()
        settings.isWitness = member.isWitness
        member.core = ReplicaCore(
            id: member.id, settings: settings, limits: limits, restored: found.restored, state: found.machine,
            initialMembers: members.map { Member(id: $0.id, name: "m\($0.id)", host: "host\($0.id)", port: 2380) },
            seed: random.next(), now: now, isStateDamaged: found.state?.damage != nil)
    }

    private func open(_ member: Machine) throws(Violation) -> ReplicaStart {
        let found: ReplicaStart?
        do throws(DiskError) { found = try member.disk.start(isStruck: false, isStateLate: false) } catch {
            throw Violation(text: "host \(member.id) cannot start: \(error)")
        }
        guard let found else { throw Violation(text: "host \(member.id) ends while it starts") }
        return found
    }

    /// Ends the process after it has written its state. Its messages are lost.
    mutating func stop(_ position: Int) {
        let member = members[position]
        if let changes = member.core?.takeStateChanges() { member.disk.begin(.write(changes)) }
        _ = member.disk.crash(survivors: .max)
        member.core = nil
        disconnect(member)
    }

    /// Freezes the process, which keeps its role.
    mutating func pause(_ position: Int) {
        members[position].isPaused = true
        disconnect(members[position])
    }

    private mutating func disconnect(_ member: Machine) {
        network.removeAll { $0.from == member.id || $0.envelope.to == member.id }
    }

    /// Writes a key at the leader, until that is acknowledged.
    mutating func write(_ key: String) throws(Violation) {
        var attempt: (ticket: Ticket, at: Int)?
        try wait("no quorum serves") { cluster in
            if let attempt, cluster.members[attempt.at].core != nil, cluster.isWritten[attempt.ticket] != false {
                return cluster.isWritten[attempt.ticket] == true
            }
            guard let leader = cluster.leader else { return false }
            cluster.lastTicket += 1
            let ticket = Ticket(rawValue: cluster.lastTicket)
            cluster.members[leader].core?.propose(ticket, .txn(Txn(success: [.put(Key(key), [1])])))
            attempt = (ticket, leader)
            return false
        }
    }

    /// Waits until each running member with data has the leader's state.
    mutating func settle() throws(Violation) {
        try wait("a member neither follows nor stops") { cluster in
            guard let leader = cluster.leader.flatMap({ cluster.members[$0].core }) else { return false }
            return cluster.members.allSatisfy { member in
                guard let state = member.core?.state, !member.isWitness, !member.isPaused else { return true }
                return state.appliedIndex == leader.raft.lastIndex && state.stateHash == leader.state.stateHash
            }
        }
    }

    /// Each key must be in the state or the log of a stopped member.
    func requireOnDisks(_ keys: [String]) throws(Violation) {
        var missing = keys
        for member in members where !member.isWitness {
            let found = try open(member)
            var state = found.machine
            for entry in found.restored.entries where entry.index > state.appliedIndex { _ = state.apply(entry) }
            missing.removeAll { state.view.get(Key($0)) != nil }
            _ = member.disk.crash(survivors: 0)
        }
        if let key = missing.first { throw Violation(text: "the acknowledged write \(key) is on no disk") }
    }

    mutating func pass(milliseconds: Int64) throws(Violation) {
        for _ in 0..<milliseconds / limits.tickMilliseconds { try step() }
    }

    private mutating func wait(_ complaint: String, until isDone: (inout Self) -> Bool) throws(Violation) {
        let deadline = now + Self.patienceMilliseconds
        while !isDone(&self) {
            guard now < deadline else { throw Violation(text: "\(complaint): \(situation)") }
            try step()
        }
    }

    private var situation: String {
        members.map { member in
            guard let raft = member.core?.raft else { return "\(member.id): \(member.isForked ? "forked" : "down")" }
            let places = "log \(raft.compactIndex)-\(raft.lastIndex) commit \(raft.commitIndex)"
            return "\(member.id): \(raft.leadership.role) term \(raft.term) \(places) \(raft.brokenInvariant ?? "")"
        }.joined(separator: "; ") + " (\(configuration))"
    }
}

// MARK: One tick

extension RollbackCluster {
    private mutating func step() throws(Violation) {
        now += limits.tickMilliseconds
        let arriving = network
        network = []
        for (from, envelope) in arriving where !chance(loss) {
            let member = members[Int(envelope.to.rawValue) - 1]
            let message = mistaken(envelope.message, at: member)
            member.core?.receive(message, from: from)
        }
        for position in members.indices where members[position].core != nil && !members[position].isPaused {
            let member = members[position]
            member.core?.advance(to: now)
            while let output = member.core?.takeOutput() { try perform(output, member) }
            if chance(100) { checkpoint(member) }
            if member.core?.raft.isForked == true || (planted == .stopsAtDispute && member.hasDisputed) {
                member.isForked = true
                stop(position)
            }
            if let fault = member.core?.fault { throw Violation(text: "host \(member.id): \(fault)") }
        }
    }

    private mutating func perform(_ output: ReplicaOutput, _ member: Machine) throws(Violation) {
        for envelope in output.messages {
            let receiver = members[Int(envelope.to.rawValue) - 1]
            if receiver.core != nil, !receiver.isPaused { network.append((member.id, envelope)) }
        }
        for (ticket, result) in output.outcomes {
            if case .success(.txn) = result { isWritten[ticket] = true } else { isWritten[ticket] = false }
        }
        if case .leading(let term)? = output.leadership { ledTerms.insert(term) }
        if let fork = output.fork {
            guard mayDispute else { throw Violation(text: "host \(member.id) disputes \(fork.leader) without a cause") }
            member.hasDisputed = true
        }
        if output.hasNewState { try checkState(of: member) }
        if let alarm = output.alarms.first { throw Violation(text: "host \(member.id) has a blend: \(alarm)") }
        if let lineage = output.lineage, planted != .forgetsLineage { member.disk.lineage = lineage }
        if let save = output.save { member.disk.begin(.save(save), busy: 0) }
        if let index = output.compactLog { member.disk.begin(.compact(to: index), busy: 0) }
        while !member.disk.logQueue.isEmpty {
            let result = member.disk.finishLog(countMax: 1, crash: nil, trouble: nil, isFull: false)
            guard case .done(let save) = result else {
                throw Violation(text: "host \(member.id): its disk is \(result)")
            }
            if let save { member.core?.saved(save) }
        }
    }

    private mutating func checkState(of member: Machine) throws(Violation) {
        guard let core = member.core, let entry = core.raft.entry(at: core.state.appliedIndex), entry.kind == .normal
        else { return }
        let hash = core.state.stateHash
        guard states.updateValue(hash, forKey: entry.fingerprint(after: .zero)) ?? hash != hash else { return }
        throw Violation(text: "host \(member.id) has a blend: it applied \(entry.index) on another history")
    }

    private func checkpoint(_ member: Machine) {
        guard member.core?.hasUnsavedState == true, let changes = member.core?.takeStateChanges() else { return }
        for operation in [Disk.StateOperation.write(changes), .checkpoint] {
            member.disk.begin(operation)
            if case .done(let synced?) = member.disk.finishState(crash: nil, trouble: nil, isFull: false, now: now) {
                member.core?.stateDurable(at: synced)
            }
        }
    }

    /// A planted bug: the member sees no lineage, and takes an entry for its own if index and term agree.
    private func mistaken(_ original: PeerMessage, at member: Machine) -> PeerMessage {
        guard planted == .comparesOnlyTerms, case .raft(var message) = original, case .append(var append) = message.body
        else { return original }
        append.entries = append.entries.map { entry in
            if let own = member.core?.raft.entry(at: entry.index), own.term == entry.term { return own }
            return entry.kind == .empty ? Entry(term: entry.term, index: entry.index, kind: .empty) : entry
        }
        message.body = .append(append)
        return .raft(message)
    }
}

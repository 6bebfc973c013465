// The members and the network of a `FullDisks` run. They move in steps of one tick. Their faults are crashes and power
// cuts inside the work on the state database, and threads that stall while the log goes on.

import KVCore
import KVDisk
import Raft

struct FiniteCluster {
    struct Violation: Error { let text: String }

    private static let patienceMilliseconds: Int64 = 60_000
    var random: SeededGenerator
    let limits: ReplicaLimits
    private(set) var hosts: [FiniteHost] = []
    /// Out of 1000 pieces of work on a state database, this many meet a fault.
    var faults: UInt64 = 0
    /// A planted bug: the members compact only by age.
    var ignoresEarlyCompaction: Bool = false
    private(set) var crashCount: Int = 0
    private(set) var outcomes: [Ticket: Result<Outcome, ReplicaFailure>] = [:]
    private let configuration: Configuration
    private var now: Int64 = 0
    private var network: [(from: PeerID, envelope: Envelope)] = []
    /// The process at which each proposal without an outcome waits.
    private var waiting: [Ticket: FiniteHost.Life] = [:]
    private var lastTicket: UInt64 = 0
    private var hashes: [LogIndex: UInt64] = [:]

    init(count: Int, _ limits: ReplicaLimits, _ sizes: StepSizes, capacityBytes: Int, seed: UInt64) {
        (random, self.limits) = (SeededGenerator(seed: seed), limits)
        let voters: [PeerID] = (1...count).map { PeerID(UInt64($0)) }
        configuration = Configuration(voters: voters)
        for id in voters {
            hosts.append(
                FiniteHost(id, capacityBytes: capacityBytes, segmentBytes: limits.stepBytes, sizes, seed: random.next())
            )
        }
    }

    mutating func draw(_ range: ClosedRange<Int>) -> Int { Int.random(in: range, using: &random) }
    private mutating func chance(_ perMille: UInt64) -> Bool { random.next() % 1000 < perMille }

    var waitingCount: Int { waiting.count }
    var leader: Int? { hosts.firstIndex { $0.life?.core.raft.isLeader == true } }

    /// Returns nil if the host is down.
    @discardableResult
    mutating func propose(_ command: Command, at position: Int) -> Ticket? {
        guard let life = hosts[position].life else { return nil }
        lastTicket += 1
        let ticket = Ticket(rawValue: lastTicket)
        waiting[ticket] = life
        life.core.propose(ticket, command)
        return ticket
    }

    /// Proposes the command again and again until it is committed, at this host or else at the leader.
    mutating func commit(_ command: Command, at position: Int? = nil, or complaint: String) throws(Violation) {
        var ticket: Ticket?
        try wait(complaint) { cluster in
            if let ticket, cluster.waiting[ticket] != nil { return false }
            if let ticket, case .success? = cluster.outcomes[ticket] { return true }
            ticket = (position ?? cluster.leader).flatMap { cluster.propose(command, at: $0) }
            return false
        }
    }

    mutating func wait(_ complaint: String, until isDone: (inout Self) throws(Violation) -> Bool) throws(Violation) {
        let deadline: Int64 = now + Self.patienceMilliseconds
        while try !isDone(&self) {
            guard now < deadline else { throw Violation(text: "\(complaint): \(situation)") }
            try step()
        }
    }

    private var situation: String {
        hosts.map { host in
            guard let life = host.life else { return "\(host.id): down" }
            let (raft, state) = (life.core.raft, life.core.state)
            return "\(host.id): \(raft.leadership.role), log \(raft.compactIndex)-\(raft.lastIndex), "
                + "applied \(state.appliedIndex), synced \(raft.snapshot.index), \(life.saves.count) saves wait, "
                + "backlog \(life.backlogBytes ?? 0), history \(state.historySizes.bytes), state \(state.stateBytes), "
                + "database \(host.databaseBytes), files \(host.volume.storeBytes), free \(host.volume.freeBytes)"
        }.joined(separator: "; ") + " (steps of \(limits.stepBytes), early compaction: \(limits.compactsEarly))"
    }

    mutating func step() throws(Violation) {
        now += limits.tickMilliseconds
        for (from, envelope) in exchange(&network, with: []) {
            hosts[Int(envelope.to.rawValue) - 1].life?.core.receive(envelope.message, from: from)
        }
        for host in hosts {
            do throws(DiskError) { try run(host) } catch {
                throw Violation(text: "host \(host.id) ends although its disk works: \(error)")
            }
            try check(host)
        }
    }

    private mutating func run(_ host: FiniteHost) throws(DiskError) {
        if host.life == nil, chance(100) { try start(host) }
        guard let life = host.life else { return }
        life.core.advance(to: now)
        host.measureDisk(life, now: now)
        repeat {
            try host.writeLog(life, now: now)
            guard let output = life.core.takeOutput() else { break }
            network += output.messages.map { (host.id, $0) }
            for (ticket, result) in output.outcomes { (waiting[ticket], outcomes[ticket]) = (nil, result) }
            if let save = output.save { life.saves.append(save) }
            life.compaction = output.compactLog ?? life.compaction
        } while true
        guard now >= host.stalledUntil, chance(300) else { return }
        if chance(faults) { host.stalledUntil = now + Int64(draw(100...4_000)) }
        let isStruck: Bool = chance(faults)
        do throws(DiskError) {
            try host.perform(FiniteHost.StateWork.allCases[draw(0...2)], life, isStruck: isStruck)
        } catch {
            guard isStruck, host.state.files.isEnded else { throw error }
            host.crash(isPowerCut: chance(500))
            waiting = waiting.filter { $0.value !== life }
            crashCount += 1
        }
    }

    private mutating func start(_ host: FiniteHost) throws(DiskError) {
        var settings = RaftSettings()
        settings.appendBytesMax = self.limits.stepBytes / 4
        settings.uncommittedBytesMax = 16 * self.limits.stepBytes
        let members: [Member] = hosts.map { Member(id: $0.id, name: "m\($0.id)", host: "host\($0.id)", port: 2380) }
        let (seed, now): (UInt64, Int64) = (random.next(), self.now)
        var limits: ReplicaLimits = self.limits
        if ignoresEarlyCompaction { limits.compactsEarly = false }
        try host.start(configuration) { disk in
            ReplicaCore(
                id: host.id, settings: settings, limits: limits, restored: disk.restored, state: disk.machine,
                initialMembers: members, seed: seed, now: now)
        }
    }

    private mutating func check(_ host: FiniteHost) throws(Violation) {
        guard !limits.compactsEarly || host.volume.storeBytes <= limits.budget.diskBytes else {
            throw Violation(text: "the files of host \(host.id) exceed \(limits.budget.diskBytes) bytes: \(situation)")
        }
        guard let life = host.life else { return }
        if let fault = life.core.fault { throw Violation(text: "host \(host.id): \(fault)") }
        let (index, hash): (LogIndex, UInt64) = (life.core.state.appliedIndex, life.core.state.stateHash)
        guard hashes.updateValue(hash, forKey: index) ?? hash == hash else {
            throw Violation(text: "host \(host.id) has another state at \(index)")
        }
    }
}

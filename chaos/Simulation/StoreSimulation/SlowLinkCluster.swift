// The three members of a `SlowLink`: the shipped core over a `StreamNetwork`, with disks that only take time.

import KVCore
import Raft

struct SlowLinkCluster {
    struct Violation: Error { let text: String }

    private(set) var cores: [ReplicaCore] = []
    var network: StreamNetwork = StreamNetwork(count: 3)
    private(set) var now: UInt64 = 0
    /// How long a disk takes for entries, and for a whole state.
    var syncMicroseconds: UInt64 = 1000
    var installMicroseconds: UInt64 = 0
    private(set) var outcomes: [Ticket: Result<Outcome, ReplicaFailure>] = [:]
    private(set) var lastTicket: UInt64 = 0
    private let planted: PlantedBug?
    private var saves: [[(id: SaveID, doneAt: UInt64)]] = [[], [], []]
    /// For `repeatsChunks`: the last chunk that was sent.
    private var lastChunk: (from: Int, envelope: Envelope, at: UInt64)?

    init(seed: UInt64, limits: ReplicaLimits, planted: PlantedBug?) {
        self.planted = planted
        let ids: [PeerID] = [1, 2, 3].map { PeerID($0) }
        let members: [Member] = ids.map { Member(id: $0, name: "m\($0)", host: "host\($0)", port: 2380) }
        cores = ids.map { id in
            ReplicaCore(
                id: id, settings: RaftSettings(), limits: limits, restored: .fresh(Configuration(voters: ids)),
                state: StateMachine(), initialMembers: members, seed: mix64(seed) &+ id.rawValue, now: 0)
        }
    }

    mutating func connect(_ host: Int, with others: [Int], isPaced: Bool = true) {
        for (from, to) in others.flatMap({ [(host, $0), ($0, host)] }) {
            network.connect(from: from, to: to, isPaced: isPaced && planted != .sendsWholeMessages, now: now)
            cores[from].roundTripMilliseconds = Int64(network.delayMicroseconds / 500)
            cores[from].connected(to: cores[to].id)
        }
    }

    mutating func disconnect(_ host: Int) {
        network.disconnect(host)
        for other in cores.indices where other != host {
            cores[other].unreachable(cores[host].id)
            cores[host].unreachable(cores[other].id)
        }
    }

    mutating func put(_ key: String, bytes: Int, at host: Int) -> Ticket {
        lastTicket += 1
        let value = [UInt8](repeating: UInt8(truncatingIfNeeded: lastTicket), count: bytes)
        cores[host].propose(Ticket(rawValue: lastTicket), .txn(Txn(success: [.put(Key(key), value)])))
        return Ticket(rawValue: lastTicket)
    }

    mutating func checkpoint(_ host: Int) { cores[host].stateDurable(at: cores[host].state.appliedIndex) }

    /// Lets 10 ms pass.
    mutating func tick() throws(Violation) {
        let end: UInt64 = now + Simulation.tickMicroseconds
        while let arrival = network.nextArrival, arrival <= end {
            now = arrival
            do throws(DecodeError) { take(try network.deliver()) } catch {
                throw Violation(text: "a message does not survive its fragments")
            }
        }
        now = end
        for host in cores.indices {
            while let save = saves[host].first, save.doneAt <= now {
                cores[host].saved(saves[host].removeFirst().id)
            }
            drain(host)
            if let broken = cores[host].raft.brokenInvariant { throw Violation(text: broken) }
        }
        if let last = lastChunk, now - last.at >= 500_000 { send(last.envelope, from: last.from) }
    }

    private mutating func take(_ arrival: StreamNetwork.Arrival?) {
        switch arrival {
        case .receipt(let from, let to): cores[to].noteDelivery(from: cores[from].id, in: nil)
        case .frame(let from, let to, let lane, let message):
            if let lane { cores[to].noteDelivery(from: cores[from].id, in: lane) }
            guard let message else { return }
            if case .snapshotAnswer(_, let next?) = message,
                case .snapshotChunk(let sent)? = lastChunk?.envelope.message,
                next > sent.sequence
            {
                lastChunk = nil
            }
            cores[to].receive(message, from: cores[from].id)
            drain(to)
        case nil: break
        }
    }

    private mutating func drain(_ host: Int) {
        cores[host].advance(to: Int64(now / 1000))
        while let output = cores[host].takeOutput() {
            for envelope in output.messages { send(envelope, from: host) }
            if let save = output.save {
                let start: UInt64 = max(now, saves[host].last?.doneAt ?? 0)
                let isBatched: Bool = save.state == nil && start > now + syncMicroseconds
                let length: UInt64 = save.state == nil ? syncMicroseconds : installMicroseconds
                saves[host].append((save.raft.id, isBatched ? start : start + length))
            }
            if let execution = output.execution { cores[host].executed(execution.run()) }
            for (ticket, result) in output.outcomes { outcomes[ticket] = result }
        }
    }

    private mutating func send(_ envelope: Envelope, from host: Int) {
        if planted == .repeatsChunks, case .snapshotChunk(let chunk) = envelope.message, !chunk.isQuestion {
            lastChunk = (host, envelope, now)
        }
        if !network.send(envelope.message, from: host, to: Int(envelope.to.rawValue) - 1, now: now) {
            cores[host].unreachable(envelope.to)
        }
    }
}

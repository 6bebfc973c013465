// Leases at a single peer: refused settings, the required order of reads and clock reports, and answers of hostile or
// differently configured peers. Scenarios show whole clusters (`Tests/Data/RaftScenarios/lease*.txt`).

import Raft
import Testing

private func leasing() -> RaftSettings {
    var settings = RaftSettings()
    settings.leaseReads = true
    settings.usesConnectionLossHint = false
    return settings
}

/// The leader of three in term 1, with its first entry committed, at 1000 of its clock. Peer 2 answered, 3 did not.
private struct Leader {
    var core: RaftCore
    var sent: [Message] = []
    var reads: [ReadResult] = []

    init(_ settings: RaftSettings = leasing()) {
        let three = Configuration(voters: [PeerID(1), PeerID(2), PeerID(3)])
        core = RaftCore(id: PeerID(1), settings: settings, restored: .fresh(three), seed: 7)
        for tick in 0..<60 where core.leadership.role == .follower {
            core.update(clock: Int64(tick) * 10)
            core.tick()
        }
        drain()
        hear(.preVoteResponse(granted: true), term: 1)
        hear(.voteResponse(granted: true), term: 1)
        core.update(clock: 1000)
        hear(.appendResponse(.init(index: LogIndex(1))), term: 1)
        sent = []
    }

    mutating func drain() {
        while let ready = core.takeReady() {
            if let save = ready.save { core.saved(save.id) }
            if let last = ready.committed.last { core.applied(to: last.index) }
            sent += ready.messages
            reads += ready.reads
        }
    }

    mutating func hear(_ body: Message.Body, from peer: UInt64 = 2, term: UInt64 = 1) {
        core.step(Message(from: PeerID(peer), to: PeerID(1), term: Term(term), body))
        drain()
    }

    mutating func tick(_ count: Int = 5) {
        for _ in 0..<count { core.tick() }
        drain()
    }

    /// The round that was last sent.
    var asked: UInt64? {
        for message in sent.reversed() { if case .heartbeat(_, let round) = message.body { return round } }
        return nil
    }
}

/// A follower of peer 1 in term 1, with its clock at 1000 and no promise.
private func follower(_ settings: RaftSettings = leasing()) -> RaftCore {
    let three = Configuration(voters: [PeerID(1), PeerID(2), PeerID(3)])
    let state = HardState(term: Term(1), vote: PeerID(1))
    let metadata = SnapshotMetadata(index: .zero, term: .zero, configuration: three)
    var core = RaftCore(
        id: PeerID(2), settings: settings,
        restored: Restored(hardState: state, snapshot: metadata, base: .zero, entries: []), seed: 7)
    for clock in stride(from: 0, through: 1000, by: 10) { core.update(clock: Int64(clock)) }
    return core
}

private func answer(_ core: inout RaftCore, to round: UInt64) -> UInt64? {
    core.step(Message(from: PeerID(1), to: PeerID(2), term: Term(1), .heartbeat(commit: .zero, round: round)))
    for message in core.takeReady()?.messages ?? [] {
        if case .heartbeatResponse(let round) = message.body { return round }
    }
    return nil
}

@Test func `lease reads and the connection-loss hint are refused together`() {
    #expect(leasing().isValid)
    var both = leasing()
    both.usesConnectionLossHint = true
    #expect(!both.isValid)
}

@Test func `lease reads are refused where heartbeats could not renew a promise`() {
    var short = leasing()
    short.electionTicksMin = 10
    #expect(!short.isValid, "6 ticks less a fifth are less than a heartbeat")
    var drift = leasing()
    drift.leaseDriftPercent = 100
    #expect(!drift.isValid)
    var margin = leasing()
    margin.leaseMarginTicks = 0
    #expect(!margin.isValid)
    var long = leasing()
    (long.electionTicksMin, long.electionTicksMax) = (1 << 40, 1 << 41)
    #expect(!long.isValid)
    var units = leasing()
    units.tickUnits = 0
    #expect(!units.isValid)
}

@Test func `a round contains its number and the requested length of the promise`() throws {
    let round = ReadRound.requestingPromise(77, length: 150)
    #expect(ReadRound.number(round) == 77 && ReadRound.length(round) == 150 && !ReadRound.isPromise(round))
    let answer = ReadRound.grantingPromise(round)
    #expect(ReadRound.number(answer) == 77 && ReadRound.length(answer) == 150 && ReadRound.isPromise(answer))
}

@Test func `a read taken after the last clock report waits for a round`() throws {
    var leader = Leader()
    leader.tick()
    leader.hear(.heartbeatResponse(round: ReadRound.grantingPromise(try #require(leader.asked))))
    #expect(leader.core.hasLease)
    leader.sent = []
    // The process may have slept for hours between the two.
    try leader.core.readIndex(ReadID(1))
    leader.drain()
    #expect(leader.reads.isEmpty && leader.sent.count == 2, "the leader starts a round")
    try leader.core.readIndex(ReadID(2))
    leader.core.update(clock: 1087)
    leader.drain()
    #expect(leader.reads.map(\.id) == [ReadID(1), ReadID(2)])
    try leader.core.readIndex(ReadID(3))
    leader.core.update(clock: 1088)
    leader.drain()
    #expect(leader.reads.count == 2, "the promise may have ended")
    leader.hear(.heartbeatResponse(round: try #require(leader.asked)), from: 3)
    #expect(
        leader.reads.last?.id == ReadID(3) && leader.reads.last?.index == LogIndex(1),
        "an answer without a promise also confirms the round")
}

@Test func `a clock that goes back ends a lease`() throws {
    var leader = Leader()
    leader.tick()
    let round = ReadRound.grantingPromise(try #require(leader.asked))
    leader.hear(.heartbeatResponse(round: round))
    #expect(leader.core.hasLease)
    leader.core.update(clock: 999)
    #expect(!leader.core.hasLease)
    leader.hear(.heartbeatResponse(round: round), from: 3)
    #expect(!leader.core.hasLease, "the clock went back, so the start of the promise is unknown")
    leader.tick()
    leader.hear(.heartbeatResponse(round: ReadRound.grantingPromise(try #require(leader.asked))))
    #expect(try #require(leader.core.leaseEnd) == Int64(1087))
}

@Test func `an answer to a round or promise that was never requested has no effect`() throws {
    var leader = Leader()
    leader.tick()
    let asked = try #require(leader.asked), number = ReadRound.number(asked)
    let lies = [
        asked, UInt64.max, ReadRound.grantingPromise(0), ReadRound.grantingPromise(number),
        ReadRound.grantingPromise(ReadRound.requestingPromise(number + 1, length: 150)),
        ReadRound.grantingPromise(ReadRound.requestingPromise(number, length: 149)),
        ReadRound.grantingPromise(ReadRound.requestingPromise(number, length: 65_535))
    ]
    for lie in lies { leader.hear(.heartbeatResponse(round: lie)) }
    #expect(!leader.core.hasLease)
    try leader.core.readIndex(ReadID(1))
    leader.drain()
    for lie in lies { leader.hear(.heartbeatResponse(round: lie)) }
    #expect(leader.reads.map(\.id) == [ReadID(1)], "the answer that ran one round ahead confirms that round")
}

@Test func `a leader without leases ignores promises`() throws {
    var leader = Leader(RaftSettings())
    leader.tick()
    let asked = try #require(leader.asked)
    #expect(ReadRound.length(asked) == 0)
    leader.hear(.heartbeatResponse(round: ReadRound.grantingPromise(ReadRound.requestingPromise(asked, length: 150))))
    leader.core.update(clock: 1001)
    #expect(leader.core.leaseEnd == nil && !leader.core.hasLease)
}

@Test func `a follower that uses the connection-loss hint gives no promise`() {
    var core = follower(RaftSettings())
    #expect(
        answer(&core, to: ReadRound.requestingPromise(3, length: 150)) == ReadRound.requestingPromise(3, length: 150))
    #expect(core.remainingPromiseUnits == 0)
    // An answer is no promise either when the request itself has the bit of a given promise set.
    let odd = ReadRound.grantingPromise(ReadRound.requestingPromise(3, length: 150))
    #expect(answer(&core, to: odd).map(ReadRound.isPromise) == false)
}

@Test func `a follower promises no longer than a restarted one keeps`() {
    var core = follower()
    #expect(answer(&core, to: ReadRound.requestingPromise(3, length: 151)).map(ReadRound.isPromise) == false)
    #expect(core.remainingPromiseUnits == 0)
    #expect(answer(&core, to: ReadRound.requestingPromise(4, length: 150)).map(ReadRound.isPromise) == true)
    #expect(core.remainingPromiseUnits == 151)
    // A shorter promise does not end the longer one.
    #expect(answer(&core, to: ReadRound.requestingPromise(5, length: 1)).map(ReadRound.isPromise) == true)
    #expect(core.remainingPromiseUnits == 151)
}

@Test func `a restarted peer assumes a promise until its clock reports show that it has ended`() {
    let three = Configuration(voters: [PeerID(1), PeerID(2), PeerID(3)])
    var core = RaftCore(id: PeerID(2), settings: leasing(), restored: .fresh(three), seed: 7)
    for _ in 0..<100 { core.tick() }
    #expect(core.remainingPromiseUnits == 151 && core.leadership.role == .follower, "ticks alone do not end it")
    core.update(clock: 5_000_000)
    #expect(core.remainingPromiseUnits == 151, "the first report does not show how much time has passed")
    core.update(clock: 9_000_000)
    #expect(core.remainingPromiseUnits == 111, "only a part of a silence or a jump of the clock counts")
    core.update(clock: 1)
    #expect(core.remainingPromiseUnits == 111)
    for clock in 1...111 { core.update(clock: 1 + Int64(clock)) }
    #expect(core.remainingPromiseUnits == 0)
    core.tick()
    #expect(core.leadership.role == .candidate)
}

@Test func `promises survive a restart without lease reads`() {
    var settings = RaftSettings()
    settings.mayHavePromised = true
    let three = Configuration(voters: [PeerID(1), PeerID(2), PeerID(3)])
    var core = RaftCore(id: PeerID(2), settings: settings, restored: .fresh(three), seed: 7)
    #expect(core.remainingPromiseUnits == 151)
    core.update(clock: 0)
    core.step(Message(from: PeerID(1), to: PeerID(2), term: Term(1), .heartbeat(commit: .zero, round: 0)))
    core.connectionLost(to: PeerID(1))
    core.step(Message(from: PeerID(3), to: PeerID(2), term: Term(2), .preVote(last: .zero)))
    #expect(core.leadership.leader == PeerID(1))
    let said = core.takeReady()?.messages ?? []
    #expect(
        said.allSatisfy { if case .heartbeatResponse = $0.body { true } else { false } },
        "no vote and no pre-vote is given")
    for clock in 1...151 { core.update(clock: Int64(clock)) }
    #expect(core.remainingPromiseUnits == 0)
    #expect(answer(&core, to: ReadRound.requestingPromise(3, length: 150)).map(ReadRound.isPromise) == false)
    core.connectionLost(to: PeerID(1))
    core.tick()
    core.tick()
    #expect(core.leadership.role == .candidate)
}

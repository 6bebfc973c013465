// Agreement on the state: a replica that differs from the majority is stopped and repaired without an operator, and no
// other is.
import KVCore
import Raft
import Testing

extension ReplicaLab {
    fileprivate var hashes: [UInt64] { cores.map(\.state.stateHash) }

    /// A restarted replica with the contents of its log and its state.
    fileprivate func restarted(_ i: Int, isStateDamaged: Bool = false) throws -> ReplicaCore {
        let core = cores[i], applied = core.state.appliedIndex
        let metadata = SnapshotMetadata(
            index: applied, term: core.state.appliedTerm,
            configuration: try #require(core.raft.configuration(at: applied)))
        let restored = Restored(hardState: core.raft.hardState, snapshot: metadata, base: metadata.id, entries: [])
        return ReplicaCore(
            id: core.id, settings: RaftSettings(), limits: core.limits, restored: restored, state: core.state,
            initialMembers: [], seed: 99 + UInt64(i), now: clocks[i], isStateDamaged: isStateDamaged)
    }

    fileprivate var divergences: Int {
        alarms.filter { if case .diverged = $0 { true } else { false } }.count
    }
}

@Test func `a follower whose state differs is quarantined and installs the leader's`() {
    var lab = ReplicaLab.agreeing(3)
    let leader = lab.elect(), other = (leader + 1) % 3
    lab.write(4, at: leader)
    lab.cores[other].flipState()
    #expect(Set(lab.hashes).count == 2)
    lab.write(20, at: leader)
    #expect(lab.divergences == 1)
    lab.pass(2_000)
    #expect(lab.cores.map(\.statesInstalled).enumerated().allSatisfy { $0.element == ($0.offset == other ? 1 : 0) })
    #expect(!lab.cores[other].isQuarantined)
    lab.write(20, at: other)
    #expect(Set(lab.hashes).count == 1)
    #expect(lab.divergences == 1, "no replica is quarantined without a cause")
}

@Test func `a leader whose state differs hands over and is repaired`() {
    var lab = ReplicaLab.agreeing(3)
    let leader = lab.elect()
    lab.write(4, at: leader)
    lab.cores[leader].flipState()
    lab.write(20, at: (leader + 1) % 3)
    lab.pass(3_000)
    #expect(lab.leader != leader)
    #expect(lab.cores[leader].statesInstalled == 1)
    lab.write(10, at: leader)
    #expect(Set(lab.hashes).count == 1)
}

@Test func `a differing state is found at the first entry of the next leader`() {
    var limits = ReplicaLimits()
    limits.entriesPerStateHash = 1 << 40
    var lab = ReplicaLab(3, limits: limits)
    let leader = lab.elect(), other = (leader + 1) % 3
    lab.write(4, at: leader)
    lab.cores[other].flipState()
    lab.write(20, at: leader)
    #expect(lab.divergences == 0)
    lab.cut = [leader]
    lab.pass(2_000)
    lab.cut = []
    lab.pass(3_000)
    #expect(lab.divergences == 1 && lab.cores[other].statesInstalled == 1)
    #expect(Set(lab.hashes).count == 1)
}

@Test func `a state that was read from disk is compared soon, even without writes, and only once`()
    throws
{
    var limits = ReplicaLimits()
    limits.entriesPerStateHash = 1 << 40
    var lab = ReplicaLab(3, limits: limits)
    let leader = lab.elect(), other = (leader + 1) % 3
    lab.write(4, at: leader)
    lab.cores[other].flipState()
    lab.write(20, at: leader)
    for position in [other, (leader + 2) % 3] {
        lab.cores[position] = try lab.restarted(position)
        lab.pass(3_000)
        #expect(lab.divergences == 1 && lab.cores[other].statesInstalled == 1)
        #expect(Set(lab.hashes).count == 1)
    }
    let applied = lab.cores[leader].state.appliedIndex
    lab.pass(20_000)
    #expect(lab.cores[leader].state.appliedIndex == applied)
}

@Test func `a verdict on the state is stored on disk, once`() {
    var lab = ReplicaLab.agreeing(3)
    let leader = lab.elect(), other = (leader + 1) % 3
    lab.write(20, at: leader)
    lab.cut = [other]
    let index = LogIndex(lab.cores[other].state.appliedIndex.rawValue / 8 * 8)
    for _ in 0..<2 { lab.cores[other].receive(.stateVerdict(index, hash: 1), from: lab.cores[leader].id) }
    var condemned = 0
    while let output = lab.cores[other].takeOutput() { if output.invalidatesStateDatabase { condemned += 1 } }
    #expect(condemned == 1 && lab.cores[other].isQuarantined)
}

@Test func `a member gets a verdict on its state only after its log has matched the leader's`() {
    var lab = ReplicaLab.agreeing(3)
    lab.cut = [2]
    let leader = lab.elect()
    lab.write(20, at: leader)
    let index = LogIndex(lab.cores[leader].state.appliedIndex.rawValue / 8 * 8)
    let member = lab.cores[2].id, term = lab.cores[leader].raft.term
    func judged(after message: PeerMessage) -> [PeerID] {
        lab.cores[leader].receive(message, from: member)
        lab.tell(leader, 10)
        var judged: [PeerID] = []
        while let output = lab.cores[leader].takeOutput() {
            for envelope in output.messages { if case .stateVerdict = envelope.message { judged.append(envelope.to) } }
        }
        return judged
    }
    #expect(judged(after: .stateReport(index, hash: 1)) == [])
    let answer = Message(from: member, to: lab.cores[leader].id, term: term, .appendResponse(.init(index: index)))
    #expect(judged(after: .raft(answer)) == [member])
}

@Test func `two members with different states raise an alarm and serve on`() {
    var lab = ReplicaLab.agreeing(2)
    let leader = lab.elect()
    lab.write(4, at: leader)
    lab.cores[leader].flipState()
    lab.write(20, at: leader)
    #expect(lab.divergences == 0)
    #expect(!lab.alarms.isEmpty)
    #expect(lab.cores.allSatisfy { !$0.isQuarantined })
}

@Test func `a quarantined replica grants no read before it is repaired`() {
    var lab = ReplicaLab.agreeing(3)
    let leader = lab.elect(), other = (leader + 1) % 3
    lab.write(20, at: leader)
    let index = LogIndex(lab.cores[other].state.appliedIndex.rawValue / 8 * 8)
    lab.cores[other].receive(.stateVerdict(index, hash: 1), from: lab.cores[leader].id)
    #expect(lab.cores[other].isQuarantined)
    let read = lab.read(at: other)
    lab.cut = [other]
    lab.settle()
    #expect(!lab.grantedReads.contains(read))
    lab.cut = []
    lab.pass(1_500)
    #expect(lab.grantedReads.contains(read))
    #expect(lab.cores[other].statesInstalled == 1)
}

@Test func `a quarantined replica leads only while no other member can`() {
    var lab = ReplicaLab.agreeing(3)
    let leader = lab.elect(), other = (leader + 1) % 3, third = (leader + 2) % 3
    lab.write(20, at: leader)
    lab.cut = [third]
    lab.write(20, at: leader)
    // Only this member has all entries now, and its state is wrong.
    let index = LogIndex(lab.cores[other].state.appliedIndex.rawValue / 8 * 8)
    lab.cores[other].receive(.stateVerdict(index, hash: 1), from: lab.cores[leader].id)
    lab.cut = [leader]
    for _ in 0..<600 where lab.cores[other].isQuarantined { lab.pass(10) }
    #expect(!lab.cores[other].isQuarantined)
    #expect(lab.cores[third].state.appliedIndex == lab.cores[other].state.appliedIndex)
}

@Test func `a damaged state at the log's base is replaced, even without writes`() throws {
    var lab = ReplicaLab.agreeing(3)
    let leader = lab.elect(), other = (leader + 1) % 3
    lab.write(20, at: leader)
    lab.pass(500)
    let applied = lab.cores[other].state.appliedIndex
    lab.cores[other] = try lab.restarted(other, isStateDamaged: true)
    let read = lab.read(at: other)
    lab.pass(3_000)
    #expect(lab.cores[leader].state.appliedIndex == applied, "no client wrote")
    #expect(lab.cores[other].statesInstalled == 1 && !lab.cores[other].isQuarantined)
    #expect(lab.grantedReads.contains(read))
    lab.write(10, at: other)
    #expect(Set(lab.hashes).count == 1)
}

@Test func `a verdict from a member that does not lead is ignored`() {
    var lab = ReplicaLab.agreeing(3)
    let leader = lab.elect(), other = (leader + 1) % 3
    lab.write(20, at: leader)
    let index = LogIndex(lab.cores[other].state.appliedIndex.rawValue / 8 * 8)
    lab.cores[other].receive(.stateVerdict(index, hash: 1), from: PeerID(UInt64((leader + 2) % 3) + 1))
    #expect(!lab.cores[other].isQuarantined)
}

@Test func `the hash that is updated with each change equals that of a freshly loaded state`() throws {
    var driver = Driver()
    for number in 0..<200 {
        driver.time += 7
        let lease = LeaseID(rawValue: Int64(number % 5 + 1))
        switch number % 7 {
        case 0: _ = driver.apply(.grantLease(lease, ttlMilliseconds: 300))
        case 1: driver.txn(Txn(success: [.put(Key("k\(number % 13)"), [1], lease: lease)]))
        case 2: _ = driver.apply(.keepAlive([lease]))
        case 3: _ = driver.apply(.expireLeases([lease]))
        case 4: driver.txn(Txn(success: [.delete(Key("k\(number % 13)"))]))
        case 5: _ = driver.apply(.setMember(Member(id: PeerID(UInt64(number % 3)), name: "m", host: "h", port: number)))
        default: driver.put("p\(number % 11)", "value \(number)")
        }
        var source = SnapshotSource(driver.machine), sink = SnapshotSink()
        while !source.isDone { try sink.add(source.next()) }
        #expect(sink.finish()?.stateHash == driver.machine.stateHash, "after \(number)")
    }
}

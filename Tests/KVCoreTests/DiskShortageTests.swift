// Disks with little space: which requests are refused, at which members, and that refusals end.
import KVCore
import Raft
import Testing

private func grow(_ lab: inout ReplicaLab, at i: Int) -> Result<Outcome, ReplicaFailure>? {
    outcome(.txn(Txn(success: [.put(Key("k"), [1])])), &lab, at: i)
}

private func outcome(_ command: Command, _ lab: inout ReplicaLab, at i: Int) -> Result<Outcome, ReplicaFailure>? {
    let ticket = lab.propose(command, at: i)
    lab.settle()
    for _ in 0..<100 where lab.outcomes[ticket] == nil { lab.pass(10) }
    return lab.outcomes[ticket]
}

private func isDone(_ result: Result<Outcome, ReplicaFailure>?) -> Bool {
    if case .success(let outcome)? = result, case .refused = outcome { return false }
    if case .success? = result { return true }
    return false
}

@Test func `one nearly full disk among three members changes nothing`() {
    var lab = ReplicaLab(3)
    let leader = lab.elect(), low = (leader + 1) % 3
    lab.cores[low].diskSpaceChanged(isLow: true)
    lab.pass(2_000)
    #expect(lab.leader == leader)
    for i in lab.cores.indices { #expect(isDone(grow(&lab, at: i))) }
}

@Test func `while members with space are no quorum, every member refuses growth and serves all other requests`() {
    var lab = ReplicaLab(3)
    let leader = lab.elect(), low = (leader + 1) % 3, other = (leader + 2) % 3
    let lease = LeaseID(rawValue: 7)
    #expect(isDone(outcome(.grantLease(lease, ttlMilliseconds: 60_000), &lab, at: leader)))
    #expect(isDone(grow(&lab, at: other)))
    for i in [low, other] { lab.cores[i].diskSpaceChanged(isLow: true) }
    lab.pass(1_500)
    #expect(lab.leader == leader, "the leader has space")
    for i in lab.cores.indices {
        #expect(lab.cores[i].refusesGrowth)
        #expect(grow(&lab, at: i) == .failure(.noSpace))
        #expect(outcome(.grantLease(LeaseID(rawValue: 8), ttlMilliseconds: 5_000), &lab, at: i) == .failure(.noSpace))
        #expect(isDone(outcome(.keepAlive([lease]), &lab, at: i)))
        #expect(isDone(outcome(.txn(Txn(success: [.delete(Key("k"))])), &lab, at: i)))
    }
    #expect(isDone(outcome(.compact(lab.cores[leader].state.revision), &lab, at: other)))
    #expect(isDone(outcome(.revokeLease(lease), &lab, at: low)))
    // Much later the refusals still hold.
    lab.pass(10_000)
    for i in lab.cores.indices { #expect(grow(&lab, at: i) == .failure(.noSpace)) }
    lab.cores[low].diskSpaceChanged(isLow: false)
    lab.pass(1_500)
    for i in lab.cores.indices { #expect(isDone(grow(&lab, at: i)), "\(i)") }
}

@Test func `a leader with a nearly full disk hands over to a member with more space`() {
    var lab = ReplicaLab(3)
    let leader = lab.elect(), low = (leader + 1) % 3, roomy = (leader + 2) % 3
    #expect(isDone(grow(&lab, at: leader)))
    lab.cores[low].diskSpaceChanged(isLow: true)
    lab.pass(1_500)
    lab.cores[leader].diskSpaceChanged(isLow: true)
    lab.pass(3_000)
    #expect(lab.leader == roomy)
    #expect(grow(&lab, at: leader) == .failure(.noSpace))
    lab.cores[leader].diskSpaceChanged(isLow: false)
    lab.pass(1_500)
    #expect(isDone(grow(&lab, at: leader)))
}

@Test func `without a better member no leader hands over, and a single member refuses growth by itself`() {
    for count in [1, 3] {
        var lab = ReplicaLab(count)
        let leader = lab.elect()
        let term = lab.cores[leader].raft.term
        for i in lab.cores.indices { lab.cores[i].diskSpaceChanged(isLow: true) }
        lab.pass(8_000)
        #expect(lab.leader == leader && lab.cores[leader].raft.term == term)
        for i in lab.cores.indices { #expect(grow(&lab, at: i) == .failure(.noSpace)) }
        for i in lab.cores.indices { lab.cores[i].diskSpaceChanged(isLow: false) }
        lab.pass(1_500)
        for i in lab.cores.indices { #expect(isDone(grow(&lab, at: i))) }
    }
}

@Test func `a report of little space ends soon after its sender is cut off`() {
    var lab = ReplicaLab(3)
    let leader = lab.elect(), low = (leader + 1) % 3, other = (leader + 2) % 3
    for i in [low, other] { lab.cores[i].diskSpaceChanged(isLow: true) }
    lab.pass(1_500)
    #expect(lab.cores[leader].refusesGrowth)
    lab.mute = [low]
    lab.pass(4_000)
    #expect(!lab.cores[leader].refusesGrowth && isDone(grow(&lab, at: leader)))
    // A member that is cut off does not refuse growth forever.
    lab.mute = []
    lab.pass(1_500)
    #expect(lab.cores[low].refusesGrowth)
    lab.cut = [low]
    lab.tell(low, 900)
    lab.tell(low, 900)
    lab.tell(low, 900)
    lab.tell(low, 900)
    #expect(!lab.cores[low].refusesGrowth)
}

// Log time is counted by leaders. No lease ends early, whichever member leads and however late a process learns the
// time.
import KVCore
import Raft
import Testing

private let lease = LeaseID(rawValue: 7)
private func grant(_ ttl: Int64) -> Command { .grantLease(lease, ttlMilliseconds: ttl) }

extension ReplicaLab {
    fileprivate func deadline(at i: Int) -> Int64? { cores[i].state.leases[lease]?.deadline }
}

@Test func `a forwarded grant gets the time at which it is appended, not the leader's last clock report`() {
    var lab = ReplicaLab(3)
    let leader = lab.elect(), other = (leader + 1) % 3
    lab.put("a", at: other)
    let before = lab.cores[leader].state.logTime
    // The leader gets no clock report for three quarters of a second; then the message and the clock arrive together.
    let ticket = lab.propose(grant(1_000), at: other)
    while let output = lab.cores[other].takeOutput() {
        for envelope in output.messages where Int(envelope.to.rawValue) - 1 == leader {
            lab.cores[leader].receive(envelope.message, from: lab.cores[other].id)
        }
    }
    lab.tell(leader, 750)
    lab.settle()
    #expect(lab.outcomes[ticket] != nil)
    #expect((lab.deadline(at: leader) ?? 0) >= before + 1_750)
}

@Test func `a new leader counts on from the log's time and leaves deadlines as they are`() {
    var lab = ReplicaLab(3)
    let old = lab.elect()
    lab.pass(4_000)
    lab.run(grant(60_000), at: old)
    let stamped = lab.cores[old].state.logTime, deadline = lab.deadline(at: old)
    #expect(stamped >= 4_000)
    lab.cut = [old]
    let new = lab.elect()
    #expect(new != old)
    lab.put("b", at: new)
    let taken = lab.cores[new].state.logTime
    #expect(
        taken >= stamped && taken <= stamped + 1_500,
        "\(stamped) -> \(taken): it counts neither from its start nor from zero")
    #expect(lab.deadline(at: new) == deadline)
    lab.pass(61_000)
    #expect(lab.deadline(at: new) == nil, "the lease has ended, since log time has reached its deadline")
}

@Test func `a lease ends on time under a leader that was elected before it applied the last write`() {
    var lab = ReplicaLab(3)
    let old = lab.elect()
    lab.put("first", at: old)
    lab.pass(10_000)
    // The followers get the only entry that records the idle time, but not its commit.
    _ = lab.propose(.txn(Txn(success: [.put(Key("second"), [1])])), at: old)
    lab.act(old)
    lab.cut = [old]
    let new = lab.elect()
    #expect(lab.cores[new].view.get(Key("second")) != nil)
    lab.run(grant(2_000), at: new)
    lab.pass(1_900)
    #expect(lab.deadline(at: new) != nil)
    lab.pass(1_000)
    #expect(lab.deadline(at: new) == nil)
}

@Test func `many changes of leadership do not end a lease early`() {
    var lab = ReplicaLab(3)
    var leader = lab.elect()
    lab.run(grant(10_000), at: leader)
    let deadline = lab.deadline(at: leader) ?? 0
    // Each leadership begins at the very end of a millisecond and stamps an entry at the very beginning of one:
    // together that could count as one more millisecond than has passed.
    for _ in 0..<20 {
        let target = (leader + 1) % 3
        _ = lab.cores[leader].request(.transfer(PeerID(UInt64(target) + 1)))
        lab.settle()
        lab.tell(target, 1)
        lab.put("k", at: target)
        leader = target
    }
    #expect(lab.leader == leader)
    #expect(deadline - lab.cores[leader].state.logTime >= 10_000, "no whole millisecond has passed in any leadership")
}

@Test(arguments: [(300_000, 20...26), (3_600_000, 1...3)] as [(Int64, ClosedRange<UInt64>)])
func `an idle leader records the time seldom while no lease is near its end`(ttl: Int64, entries: ClosedRange<UInt64>) {
    var lab = ReplicaLab(1)
    _ = lab.elect()
    lab.run(grant(ttl), at: 0)
    let before = lab.cores[0].state.appliedIndex.rawValue
    lab.pass(125_000)
    #expect(entries.contains(lab.cores[0].state.appliedIndex.rawValue - before))
}

@Test func `of the time that a leader slept only a part counts`() {
    var lab = ReplicaLab(1)
    _ = lab.elect()
    lab.run(grant(5_000), at: 0)
    lab.tell(0, 3_600_000)
    lab.settle()
    #expect(lab.deadline(at: 0) != nil, "no client could keep the lease alive meanwhile")
    lab.pass(6_000)
    #expect(lab.deadline(at: 0) == nil)
}

@Test func `a replica goes on when its clock goes back`() {
    var lab = ReplicaLab(1)
    _ = lab.elect()
    lab.run(grant(1_000), at: 0)
    lab.tell(0, -3_600_000)
    lab.pass(2_000)
    #expect(lab.deadline(at: 0) == nil)
    #expect(lab.put("a", at: 0) != nil)
}

// A leader that is cut off leads on for a while, and the others elect a new one meanwhile. A proposal that it appends
// then has an unknown outcome, which nobody may repeat: so it appends nothing while it may have a successor.
import KVCore
import Raft
import Testing

private let command = Command.txn(Txn(success: [.put(Key("apart"), [1])]))

extension ReplicaLab {
    /// As `pass`, and the replicas that are cut off go on, too.
    fileprivate mutating func passForAll(_ milliseconds: Int64) {
        for _ in 0..<(milliseconds / 10) {
            for i in cut { tell(i, 10) }
            pass(10)
        }
    }

    fileprivate func isLeader(_ i: Int) -> Bool { cores[i].raft.isLeader }

    /// Cuts the leader off and passes time until the others have another one.
    fileprivate mutating func replaceLeader() -> Int {
        let old = elect()
        cut = [old]
        for _ in 0..<200 where leader == nil { passForAll(10) }
        return old
    }
}

private func failure(_ result: Result<Outcome, ReplicaFailure>?) -> ReplicaFailure? {
    if case .failure(let failure)? = result { return failure }
    return nil
}

@Test(arguments: 1...8 as ClosedRange<Int64>)
func `a leader that is cut off and has a successor appends no proposal`(_ number: Int64) {
    var lab = ReplicaLab(3)
    lab.put("before", at: lab.elect())
    // The cut comes at different moments between two heartbeats.
    lab.pass(number * 10)
    let old = lab.replaceLeader()
    #expect(lab.leader != nil && lab.isLeader(old), "both lead")
    let last = lab.cores[old].raft.lastIndex
    var tickets: [Ticket] = []
    while lab.isLeader(old), tickets.count < 100 {
        tickets.append(lab.propose(command, at: old))
        lab.passForAll(10)
    }
    #expect(!tickets.isEmpty && lab.cores[old].raft.lastIndex == last)
    // As long as any proposal waits for a leader.
    lab.passForAll(lab.cores[old].limits.holdMilliseconds + 20)
    for ticket in tickets { #expect(failure(lab.outcomes[ticket]) == .noLeader) }
}

@Test func `proposals of a leader that was cut off are executed by its successor once the network is back`() {
    var lab = ReplicaLab(3)
    let old = lab.replaceLeader()
    let ticket = lab.propose(command, at: old)
    lab.passForAll(50)
    #expect(lab.outcomes[ticket] == nil)
    lab.cut = []
    lab.pass(300)
    #expect(lab.outcomes[ticket] != nil && failure(lab.outcomes[ticket]) == nil)
    #expect(lab.leader != old)
}

@Test func `a leader abandons requests only without a majority, and an appended write stays unknown`() {
    var lab = ReplicaLab(3)
    let leader = lab.elect()
    lab.put("opens the session", at: leader)
    lab.mute = Set(lab.cores.indices).subtracting([leader])
    let appended = lab.propose(command, at: leader)
    lab.pass(10)
    lab.cores[leader].abandonRequests()
    lab.pass(150)
    let held = lab.propose(command, at: leader)
    lab.pass(10)
    #expect(lab.outcomes[appended] == nil && lab.outcomes[held] == nil)
    lab.cores[leader].abandonRequests()
    lab.pass(10)
    #expect(failure(lab.outcomes[appended]) == .unknownOutcome && failure(lab.outcomes[held]) == .noLeader)
}

@Test func `proposals wait while no follower answers, and go on with the first answer`() {
    var lab = ReplicaLab(3)
    let leader = lab.elect()
    let follower = (leader + 1) % 3
    for i in lab.cores.indices { lab.put("opens the session", at: i) }
    lab.mute = Set(lab.cores.indices).subtracting([leader])
    lab.pass(160)
    let own = lab.propose(command, at: leader)
    lab.pass(20)
    #expect(lab.isLeader(leader) && lab.outcomes[own] == nil)
    lab.mute = []
    // Reaches the leader before any answer does.
    let foreign = lab.propose(command, at: follower)
    lab.act(follower)
    lab.pass(50)
    #expect(lab.isLeader(leader))
    for ticket in [own, foreign] {
        #expect(lab.outcomes[ticket] != nil && failure(lab.outcomes[ticket]) == nil)
    }
}

@Test func `a leader that stood still asks whether it still leads before it appends`() {
    var lab = ReplicaLab(3)
    let old = lab.elect()
    lab.cut = [old]
    lab.pass(1000)
    #expect(lab.leader != nil && lab.isLeader(old))
    let last = lab.cores[old].raft.lastIndex
    let ticket = lab.propose(command, at: old)
    lab.tell(old, 1000)
    lab.settle()
    #expect(lab.cores[old].raft.lastIndex == last)
    lab.passForAll(3000)
    #expect(failure(lab.outcomes[ticket]) == .noLeader)
}

@Test func `no proposal waits for a tick while the followers answer`() {
    for count in [1, 3] {
        var lab = ReplicaLab(count)
        let leader = lab.elect()
        for i in lab.cores.indices { lab.put("opens the session", at: i) }
        for round in 0..<100 {
            lab.pass(10)
            let ticket = lab.propose(command, at: round % 2 == 0 ? leader : (leader + 1) % count)
            lab.settle()
            #expect(lab.outcomes[ticket] != nil)
        }
    }
}

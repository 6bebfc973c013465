// A replica that gets its clock reports late takes its machine for overloaded, and others that are silent for alive.
import KVCore
import Raft
import Testing

extension ReplicaLab {
    /// One follower's silence, in milliseconds, after which it gives its leader up. Its clock reports were late before.
    fileprivate mutating func silenceMax(of follower: Int, late: [Int64]) -> Int64 {
        for delay in late {
            tell(follower, 10 + delay)
            settle()
            // The leader's heartbeats go on.
            pass(50)
        }
        cut = Set(cores.indices).subtracting([follower])
        var silence: Int64 = 0
        while cores[follower].raft.leader != nil, silence < 5000 {
            pass(10)
            silence += 10
        }
        return silence
    }
}

private func silenceMax(late: [Int64]) -> Int64 {
    var lab = ReplicaLab(3)
    let leader = lab.elect()
    return lab.silenceMax(of: (leader + 1) % 3, late: late)
}

@Test func `a follower that runs late waits longer for its leader, within a limit`() {
    let limit = Int64(RaftSettings().electionTicksMax) * 10
    let usual = silenceMax(late: [0, 0, 0, 0])
    #expect(usual <= limit)
    #expect(silenceMax(late: [25, 25, 25, 25]) >= 250)
    let longest = silenceMax(late: [900, 900, 900])
    #expect(longest >= 650 && longest <= limit + Int64(RaftSettings().extraTimeoutTicksMax) * 10)
}

@Test func `one pause alone makes no follower patient, and load is forgotten within ten seconds`() {
    let limit = Int64(RaftSettings().electionTicksMax) * 10
    #expect(silenceMax(late: [0, 900, 0, 0]) <= limit)
    var lab = ReplicaLab(3)
    let follower = (lab.elect() + 1) % 3
    for _ in 0..<5 { lab.tell(follower, 90); lab.settle() }
    lab.pass(10_100)
    #expect(lab.silenceMax(of: follower, late: []) <= limit)
}

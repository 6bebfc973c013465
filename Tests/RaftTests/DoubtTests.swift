// A leader that may have a successor is in doubt. It must not stay so for good.
import Raft
import Testing

private let (first, second) = (PeerID(1), PeerID(2))

@Test func `a leader in doubt that becomes the only voter goes on`() throws {
    var lab = Lab()
    for id in [first, second] { lab.add(id, Configuration(voters: [first, second])) }
    for _ in 0..<100 where lab.peers[first]?.core?.isLeader == false {
        lab.tick(first)
        lab.settle()
    }
    lab.holds = [[second, first]]
    lab.with(first) { _ = try $0.proposeConfiguration(Configuration(voters: [first])) }
    for _ in 0..<20 {
        lab.tick(first)
        lab.settle()
    }
    #expect(lab.peers[first]?.core?.mayBeDeposed == true)
    // Of the other one's answers only that to its removal arrives.
    let answers = lab.late.filter { if case .appendResponse = $0.body { true } else { false } }
    lab.peers[second]?.core = nil
    for answer in answers { lab.with(first) { $0.step(answer) } }
    lab.tick(first)
    let leader = try #require(lab.peers[first]?.core)
    #expect(leader.isLeader && leader.configuration.allVoters == [first])
    #expect(!leader.mayBeDeposed)
}

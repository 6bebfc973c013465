// A witness compares no lineage, so other rules keep it from confirming a leader of another history
// (docs/decisions/0069).
import Raft
import Testing

@Suite struct WitnessForkTests {
    private let one = PeerID(1), two = PeerID(2), three = PeerID(3)

    /// Peer 3 is the witness, if there is one. The peer `deaf` gets no entries.
    private func cluster(leader: PeerID, hasWitness: Bool = true, deaf: PeerID? = nil) -> Lab {
        var lab = Lab()
        lab.witnesses = hasWitness ? [three] : []
        let members = Configuration(voters: [one, two, three], witness: hasWitness ? three : nil)
        for id in [one, two, three] { lab.add(id, members) }
        for _ in 0..<100 where lab.peers[leader]?.core?.leadership.role == .follower { lab.tick(leader) }
        settle(&lab, deaf: deaf)
        #expect(lab.peers[leader]?.core?.isLeader == true)
        return lab
    }

    private func settle(_ lab: inout Lab, deaf: PeerID?) {
        repeat {
            lab.network.removeAll { if case .append = $0.body { $0.to == deaf } else { false } }
        } while lab.deliverOne()
    }

    /// Whether peer 1 can serve a read with the help of peer 3 alone.
    private func reads(_ lab: inout Lab, deaf: PeerID? = nil) -> Bool {
        (lab.cuts, lab.output) = ([[one, two], [two, one]], [])
        lab.with(one) { try $0.readIndex(ReadID(rawValue: 1)) }
        for _ in 0..<3 * lab.settings.heartbeatTicks {
            lab.tick(one)
            settle(&lab, deaf: deaf)
        }
        #expect(lab.peers[one]?.core?.isLeader == true)
        return lab.output.contains("1 read 1 at 1")
    }

    @Test(arguments: [false, true])
    func `only a witness must acknowledge an entry before it confirms a read`(isWitness: Bool) {
        var lab = cluster(leader: one, hasWitness: isWitness, deaf: three)
        #expect(reads(&lab, deaf: three) == !isWitness)
        #expect(reads(&lab))
    }

    @Test(arguments: [false, true])
    func `a witness that connects again confirms only a leader of its own history`(isOfOtherHistory: Bool) {
        var lab = cluster(leader: one)
        if isOfOtherHistory { lab.peers[three] = cluster(leader: two).peers[three] }
        lab.boot(three)
        lab.with(one) { $0.connected(to: three) }
        #expect(reads(&lab) == !isOfOtherHistory)
        #expect(lab.peers[three]?.core?.fault == nil)
    }

    @Test func `a new connection brings a witness no entry that only the leader has`() {
        var lab = cluster(leader: one, deaf: two)
        lab.with(one) { $0.connected(to: three) }
        settle(&lab, deaf: two)
        #expect(lab.peers[three]?.entries == [])
    }

    @Test(arguments: [false, true])
    func `a leader steps down only if it is the witness that has more entries`(isWitness: Bool) {
        var lab = cluster(leader: one, hasWitness: isWitness)
        let answer = Message(from: three, to: one, term: Term(1), .appendResponse(.init(index: LogIndex(2))))
        lab.with(one) { $0.step(answer) }
        #expect(lab.peers[one]?.core?.isLeader == !isWitness)
    }
}

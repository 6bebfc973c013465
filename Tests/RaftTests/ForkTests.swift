// Peers that start from old copies of their disks can elect a leader that lacks committed entries.
import Raft
import Testing

@Suite struct ForkTests {
    private let one = PeerID(1), two = PeerID(2), three = PeerID(3)

    private func cluster() -> Lab {
        var lab = Lab()
        for id in [one, two, three] { lab.add(id, Configuration(voters: [one, two, three])) }
        elect(one, &lab)
        write(2, "shared", &lab)
        return lab
    }

    private func elect(_ id: PeerID, _ lab: inout Lab) {
        for _ in 0..<100 where lab.peers[id]?.core?.leadership.role == .follower { lab.tick(id) }
        lab.settle()
        #expect(lab.peers[id]?.core?.isLeader == true)
    }

    private func write(_ count: Int, _ text: String, _ lab: inout Lab) {
        for _ in 0..<count {
            lab.with(one) { _ = try $0.propose([Proposal(Array(text.utf8))]) }
            lab.settle()
        }
    }

    /// Peers 1 and 2 forget five committed entries, and commit `count` others. Then peer 3 returns, and reads.
    private func rollBack(withMemory: Bool, thenWrite count: Int, isCompacted: Bool) -> (Lab, before: [Entry]) {
        var lab = cluster()
        let copies = lab.peers
        write(5, "forgotten", &lab)
        if isCompacted {
            lab.with(three) {
                $0.snapshotSaved(at: $0.appliedIndex)
                $0.compact(to: LogIndex(7))
            }
        }
        let before = lab.peers[three]?.entries ?? []
        lab.cuts = [[one, three], [three, one], [two, three], [three, two]]
        for id in [one, two] {
            lab.peers[id] = copies[id]
            if !withMemory { lab.boot(id) }
        }
        if !withMemory { elect(one, &lab) }
        write(count, "new", &lab)
        (lab.cuts, lab.output) = ([], [])
        sendHeartbeats(&lab)
        lab.with(three) { try $0.readIndex(ReadID(rawValue: 1)) }
        sendHeartbeats(&lab)
        return (lab, before)
    }

    private func sendHeartbeats(_ lab: inout Lab) {
        for _ in 0..<3 * lab.settings.heartbeatTicks {
            lab.tick(one)
            lab.settle()
        }
    }

    @Test(arguments: [0, 1, 4, 5, 20], [false, true])
    func `a follower stops with its log unchanged when a majority starts from old disks`(
        count: Int, isCompacted: Bool
    ) {
        let (lab, before) = rollBack(withMemory: false, thenWrite: count, isCompacted: isCompacted)
        #expect(lab.peers[three]?.core?.fault?.contains("another history") == true)
        #expect(lab.peers[three]?.entries == before)
        #expect(!lab.output.contains { $0.hasPrefix("3 read") || $0.hasPrefix("3 applies") })
    }

    @Test(arguments: [0, 1, 4], [false, true])
    func `a follower answers no read when its leader goes back within a term`(count: Int, isCompacted: Bool) {
        let (lab, before) = rollBack(withMemory: true, thenWrite: count, isCompacted: isCompacted)
        #expect(lab.peers[three]?.core?.fault?.contains("another history") == true)
        #expect(lab.peers[three]?.entries == before)
        #expect(!lab.output.contains { $0.hasPrefix("3 read 1 at") })
    }

    @Test func `a follower stops at another command under a known index and term`() {
        var lab = cluster()
        let copies = lab.peers
        write(1, "forgotten", &lab)
        for id in [one, two] { lab.peers[id] = copies[id] }
        write(1, "new", &lab)
        #expect(lab.peers[three]?.core?.fault?.contains("another history at entry 4") == true)
    }

    @Test func `a read index that is overtaken by later commits stops no follower`() {
        var lab = cluster()
        lab.with(three) { try $0.readIndex(ReadID(rawValue: 1)) }
        _ = lab.deliverOne()
        let answer = lab.network
        lab.network = []
        write(3, "later", &lab)
        lab.network = answer
        lab.settle()
        #expect(lab.output.last == "3 read 1 at 3" && lab.peers[three]?.core?.fault == nil)
    }

    @Test(arguments: [false, true])
    func `a dispute ends the wait for that leader's entries, unless the disk shows damage`(isDamaged: Bool) {
        var lab = cluster()
        if isDamaged { lab.boot(three, lostThroughIndex: LogIndex(50)) }
        func hear(_ body: Message.Body, term: UInt64) {
            lab.with(three) { $0.step(Message(from: one, to: three, term: Term(term), body)) }
        }
        let shared = EntryID(index: LogIndex(3), term: Term(1)), other = EntryID(index: LogIndex(2), term: Term(5))
        hear(.append(.init(previous: shared, entries: [], commit: shared.index)), term: 1)
        hear(.heartbeat(commit: LogIndex(50), round: 1), term: 9)
        #expect(lab.peers[three]?.core?.hasLostItsLog == true)
        hear(.append(.init(previous: other, entries: [], commit: .zero)), term: 9)
        #expect(lab.peers[three]?.core?.leadership.leader == nil)
        #expect(lab.peers[three]?.core?.hasLostItsLog == isDamaged)
    }

    @Test func `a sole voter from an old copy stops when the later members' leader contradicts it`() {
        var lab = Lab()
        lab.add(one, Configuration(voters: [one]))
        elect(one, &lab)
        write(1, "alone", &lab)
        let probe = Message.Append(previous: EntryID(index: LogIndex(2), term: Term(5)), entries: [], commit: .zero)
        for body in [Message.Body.heartbeat(commit: .zero, round: 1), .append(probe)] {
            lab.with(one) { $0.step(Message(from: two, to: one, term: Term(9), body)) }
        }
        #expect(lab.peers[one]?.core?.fault?.contains("another history") == true)
    }
}

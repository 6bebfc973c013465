// Peers that start from old copies use a term twice. Whichever peer wins the next election, a quorum goes on with one
// history, and the other history stays as it is.
import Raft
import Testing

@Suite struct LineageTests {
    private struct Story {
        var lab = Lab()
        let all: [PeerID]
        var back: [PeerID] { Array(all.prefix(all.count / 2 + 1)) }
        var rest: [PeerID] { Array(all.dropFirst(back.count)) }

        init(voters: Int = 3) {
            all = (1...UInt64(voters)).map { PeerID($0) }
            for id in all { lab.add(id, Configuration(voters: all)) }
            lead(all[0], among: all)
            write(2, "shared", at: all[0])
        }

        func core(_ id: PeerID) -> RaftCore? { lab.peers[id]?.core }
        var stopped: [PeerID] { all.filter { core($0)?.fault != nil } }

        /// Restarts these peers, with what they know to be committed, and stops the others. Then `id` campaigns.
        mutating func lead(_ id: PeerID, among running: [PeerID]) {
            for peer in all {
                if let core = core(peer) { lab.peers[peer]?.hardState = core.hardState }
                lab.peers[peer]?.core = nil
            }
            for peer in running { lab.boot(peer) }
            for _ in 0..<100 where core(id)?.leadership.role == .follower { lab.tick(id) }
            lab.settle()
            #expect(core(id)?.isLeader == true)
        }

        mutating func write(_ count: Int, _ text: String, at id: PeerID) {
            for _ in 0..<count {
                lab.with(id) { _ = try $0.propose([Proposal(Array(text.utf8))]) }
                lab.settle()
            }
        }

        /// Gives the two sides different entries in term 2. The rest has also seen term 3.
        mutating func part(first: Int, second: Int) {
            let copies = lab.peers
            lead(all[0], among: all)
            write(first, "first", at: all[0])
            lead(all[1], among: all)
            for id in back {
                // The number of starts seeds the peer, and no two starts have the same seed.
                let boots = lab.peers[id]?.boots ?? 0
                lab.peers[id] = copies[id]
                lab.peers[id]?.boots = boots
            }
            lead(all[0], among: back)
            write(second, "second", at: all[0])
        }

        mutating func compact(_ peers: [PeerID]) {
            for id in peers {
                lab.perform(["checkpoint", "\(id)"])
                lab.perform(["compact", "\(id)", "1000000"])
            }
        }

        mutating func pass(ticks: Int = 300) {
            for _ in 0..<ticks {
                for id in all where core(id) != nil { lab.tick(id) }
                lab.settle()
            }
        }

        /// The peers that went back commit a write, and the others have stopped without applying anything new.
        mutating func expectSecondHistory() throws {
            pass()
            #expect(stopped == rest)
            let leader = try #require(back.first { core($0)?.isLeader == true })
            write(1, "end", at: leader)
            for id in all {
                let applied = lab.output.filter { $0.hasPrefix("\(id) applies") || $0.hasPrefix("\(id) installs") }
                let isBack = back.contains(id)
                #expect(applied.contains { $0.hasSuffix("'end'") } == isBack)
                #expect(!applied.contains { $0.hasSuffix(isBack ? "'first'" : "'second'") || $0.contains("installs") })
            }
        }
    }

    @Test(arguments: [3, 5], [0, 1, 5, 9])
    func `a quorum keeps its history when a peer of another one wins an election`(voters: Int, second: Int) throws {
        for isCompacted in [false, true] {
            var story = Story(voters: voters)
            story.part(first: 5, second: second)
            if isCompacted { story.compact(story.all.filter { story.core($0) != nil }) }
            story.lab.output = []
            story.lead(story.rest[0], among: story.all)
            try story.expectSecondHistory()
        }
    }

    @Test func `entries of a term that was used twice are not blended, although they are not known as committed`() {
        var story = Story()
        story.part(first: 5, second: 0)
        for id in story.back {
            story.lab.peers[id]?.core = nil
            story.lab.peers[id]?.hardState.commit = LogIndex(3)
        }
        story.lab.output = []
        story.lead(PeerID(3), among: story.all)
        #expect(story.back.allSatisfy { story.core($0)?.fork?.index == LogIndex(4) })
        #expect(story.stopped == [] && story.core(PeerID(1))?.lastIndex == LogIndex(4))
    }

    @Test func `two peers with different histories wait for the third, and neither stops`() throws {
        var story = Story()
        story.part(first: 5, second: 1)
        story.lab.output = []
        story.lead(PeerID(3), among: [PeerID(1), PeerID(3)])
        story.pass()
        #expect(story.stopped == [] && story.all.allSatisfy { story.core($0)?.isLeader != true })
        story.lab.boot(PeerID(2))
        try story.expectSecondHistory()
    }

    @Test func `no snapshot replaces another history that lies before the leader's log`() throws {
        var story = Story()
        story.part(first: 5, second: 20)
        story.compact(story.back)
        // The leader knows the second term only from before its restart, and compacts its own first entry too.
        story.lead(PeerID(2), among: story.back)
        story.write(2, "second", at: PeerID(2))
        story.compact(story.back)
        story.lab.output = []
        story.lab.boot(PeerID(3))
        try story.expectSecondHistory()
    }

    @Test func `a leadership that went on in two ways is not blended by the next leader`() throws {
        var story = Story()
        let copies = story.lab.peers
        story.write(5, "first", at: PeerID(1))
        for id in story.back { story.lab.peers[id] = copies[id] }
        story.lab.peers[PeerID(3)]?.core = nil
        story.write(2, "second", at: PeerID(1))
        story.lab.output = []
        story.lead(PeerID(3), among: story.all)
        try story.expectSecondHistory()
    }

    @Test func `a leader that slept through the rollback is disputed on each new connection`() throws {
        var story = Story()
        let copies = story.lab.peers
        story.lead(PeerID(3), among: story.all)
        story.write(5, "first", at: PeerID(3))
        let sleeper = story.lab.peers[PeerID(3)]
        for id in story.back { story.lab.peers[id] = copies[id] }
        story.lead(PeerID(1), among: story.back)
        story.write(1, "second", at: PeerID(1))
        story.lead(PeerID(1), among: story.back)
        story.lab.output = []
        story.lab.peers[PeerID(3)] = sleeper
        for id in story.back { story.lab.with(PeerID(3)) { $0.connected(to: id) } }
        try story.expectSecondHistory()
    }

    @Test(arguments: [1, 2])
    func `a single peer that goes back catches up, and no peer stops`(peer: UInt64) {
        var story = Story()
        let copy = story.lab.peers[PeerID(peer)]
        story.lead(PeerID(1), among: story.all)
        story.write(5, "later", at: PeerID(1))
        story.lab.peers[PeerID(peer)] = copy
        story.lead(PeerID(3), among: story.all)
        story.pass()
        #expect(story.all.allSatisfy { story.core($0)?.fork == nil && story.core($0)?.appliedIndex == LogIndex(10) })
    }

    @Test func `a peer that was away for more leaderships than a lineage holds gets a snapshot`() {
        var story = Story()
        for _ in 0...Lineage.linksMax { story.lead(PeerID(1), among: story.back) }
        story.compact(story.back)
        story.lab.boot(PeerID(3))
        story.pass()
        #expect(story.stopped == [] && story.core(PeerID(3))?.appliedIndex == story.core(PeerID(1))?.lastIndex)
    }

    @Test func `a stored lineage that an earlier release has left behind the log stops no peer`() {
        var story = Story()
        story.compact(story.all)
        let outdated = story.lab.peers[PeerID(1)]?.lineage ?? Lineage()
        story.lead(PeerID(2), among: story.all)
        story.compact([PeerID(1)])
        story.lab.peers[PeerID(1)]?.lineage = outdated
        story.lead(PeerID(1), among: story.all)
        story.pass()
        #expect(outdated != Lineage() && story.all.allSatisfy { story.core($0)?.fork == nil })
    }

    @Test func `a lineage survives its encoding, and malformed bytes are none`() throws {
        var story = Story()
        story.lead(PeerID(2), among: story.all)
        story.compact([PeerID(2)])
        let lineage = try #require(story.core(PeerID(2))?.compactedLineage), bytes = lineage.encode()
        #expect(bytes.count == 49 && Lineage(decoding: bytes) == lineage)
        let swapped = [1] + Array(bytes[25...]) + Array(bytes[1..<25])
        for malformed in [[], Array(bytes.dropLast()), [2] + Array(bytes.dropFirst()), swapped] {
            #expect(Lineage(decoding: malformed) == nil)
        }
    }
}

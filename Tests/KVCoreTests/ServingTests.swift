// A member serves while its reads are being confirmed: not when it only knows a leader, and also when it is slow.
import KVCore
import Raft
import Testing

private struct Judged {
    var lab: ReplicaLab
    let leader: Int
    let follower: Int

    init(_ count: Int, limits: ReplicaLimits = ReplicaLimits()) {
        lab = ReplicaLab(count, limits: limits)
        leader = lab.elect()
        follower = (leader + 1) % count
        lab.put("opens the session", at: follower)
        pass(100)
    }

    /// Passes time as the replica's loop does. Returns the obstacles that the follower has reported meanwhile.
    @discardableResult
    mutating func pass(_ milliseconds: Int64) -> Set<ReadObstacle> {
        var seen: Set<ReadObstacle> = []
        for _ in 0..<(milliseconds / 10) {
            lab.pass(10)
            if let obstacle = obstacles()[follower] { seen.insert(obstacle) }
        }
        return seen
    }

    mutating func obstacles() -> [ReadObstacle?] { lab.cores.indices.map { lab.cores[$0].judgeReads() } }
}

private let write = Command.txn(Txn(success: [.put(Key("k"), [1])]))

@Suite struct ServingTests {
    @Test(arguments: [3, 5, 7]) func `an idle follower that hears its leader but cannot send stops serving`(count: Int)
    {
        var scene = Judged(count)
        #expect(scene.pass(3000) == [])
        scene.lab.mute = [scene.follower]
        #expect(scene.pass(2200) == [.noAnswer])
        #expect(scene.lab.cores[scene.follower].raft.leader != nil)
        #expect(scene.obstacles().compactMap(\.self) == [.noAnswer])
        scene.lab.mute = []
        scene.pass(200)
        #expect(scene.pass(3000) == [])
    }

    @Test func `a new leader alone does not make a mute follower serve`() {
        var scene = Judged(5)
        scene.lab.mute = [scene.follower]
        scene.pass(2200)
        scene.lab.cut = [scene.leader]
        for _ in 0..<200 {
            scene.pass(10)
            #expect(scene.obstacles()[scene.follower] != nil)
        }
        #expect(scene.lab.cores[scene.follower].raft.leader != nil)
    }

    @Test func `followers serve as soon as they know a new leader`() {
        var scene = Judged(3)
        scene.lab.cut = [scene.leader]
        for _ in 0..<200 where scene.lab.leader == nil { scene.pass(10) }
        #expect(scene.lab.leader != nil && scene.obstacles()[scene.follower] == nil)
    }

    @Test func `a mute follower gives up its waiting reads on request, or after the time for a missing leader`() {
        var scene = Judged(3)
        scene.lab.mute = [scene.follower]
        _ = scene.lab.read(at: scene.follower)
        scene.pass(500)
        scene.lab.cores[scene.follower].abandonRequests()
        #expect(scene.lab.cores[scene.follower].pendingCount == 1)
        scene.pass(600)
        var twin = scene
        scene.lab.cores[scene.follower].abandonRequests()
        #expect(scene.lab.cores[scene.follower].pendingCount == 0)
        twin.pass(1000)
        #expect(twin.lab.cores[twin.follower].pendingCount == 0)
    }

    @Test func `a follower beside a cut-off leader believes a newer term only if its read gets no answer`() {
        var scene = Judged(5)
        scene.lab.cores[scene.follower].doubtLeader()
        #expect(scene.pass(1000) == [])
        scene.lab.mute = Set(0..<5).subtracting([scene.leader, scene.follower])
        var twin = scene
        scene.lab.cores[scene.follower].doubtLeader()
        #expect(scene.pass(200) == [.doubt])
        #expect(twin.pass(200) == [])
    }

    @Test func `a follower does not serve while it fetches a snapshot`() {
        var limits = ReplicaLimits()
        (limits.logTailEntries, limits.snapshotChunkBytes) = (4, 64)
        var scene = Judged(3, limits: limits)
        scene.lab.cut = [scene.follower]
        scene.lab.write(20, at: scene.leader)
        scene.lab.cores[scene.leader].stateDurable(at: scene.lab.cores[scene.leader].state.appliedIndex)
        scene.lab.settle()
        (scene.lab.cut, scene.lab.holdsPieces) = ([], true)
        #expect(scene.pass(2500) == [.oldState])
        #expect(!scene.lab.pieces.isEmpty)
        scene.lab.holdsPieces = false
        while !scene.lab.pieces.isEmpty { scene.lab.deliverPiece() }
        scene.pass(1000)
        #expect(scene.lab.cores[scene.follower].statesInstalled == 1)
        #expect(scene.pass(2000) == [])
    }

    @Test func `a follower serves while its answers are slow, also if they grow slower`() {
        var scene = Judged(3)
        for delay: Int64 in [600, 600, 1500, 3000] {
            scene.lab.mute = [scene.follower]
            let ticket = scene.lab.read(at: scene.follower)
            #expect(scene.pass(delay) == [])
            scene.lab.mute = []
            #expect(scene.pass(120) == [])
            #expect(scene.lab.grantedReads.contains(ticket))
        }
    }

    @Test func `a follower serves while its disk is about as slow as the others', and not when it hangs`() {
        var scene = Judged(3)
        let others = [scene.leader, (scene.leader + 2) % 3]
        for saving in [others + [scene.follower], others] {
            scene.lab.slow = [0, 1, 2]
            _ = scene.lab.propose(write, at: scene.leader)
            #expect(scene.pass(2500) == [])
            for member in saving { scene.lab.save(member) }
        }
        let ticket = scene.lab.read(at: scene.follower)
        #expect(scene.pass(2500) == [])
        #expect(!scene.lab.grantedReads.contains(ticket))
        #expect(scene.pass(9000) != [])
        scene.lab.save(scene.follower)
        scene.pass(1200)
        #expect(scene.pass(2000) == [])
    }

    @Test func `a stall of the member's own process does not count against its leader`() {
        var scene = Judged(3)
        _ = scene.lab.read(at: scene.follower)
        scene.lab.act(scene.follower)
        for _ in 0..<3 {
            scene.lab.tell(scene.follower, 5000)
            #expect(scene.obstacles()[scene.follower] == nil)
        }
    }

    @Test func `an idle follower asks for a read index once a second`() {
        var scene = Judged(3)
        scene.pass(400)
        let before = scene.lab.readRequests
        scene.pass(10_000)
        #expect((18...20).contains(scene.lab.readRequests - before))
    }
}

// Three peers whose syncs take time. A sync covers the saves that were waiting when it began.
import Raft
import Testing

private struct SlowCluster {
    var cores: [RaftCore]
    /// The length of a sync in ticks, which are 10 ms.
    var syncTicks = [1, 1, 1]
    var dead: Int?
    private(set) var trailed: Set<Int> = []
    private var waiting: [SaveID?] = [nil, nil, nil]
    private var running: [(id: SaveID, end: Int)?] = [nil, nil, nil]
    private var network: [Message] = []
    private var now = 0

    init(seed: UInt64) {
        let ids = (1...3 as ClosedRange<UInt64>).map { PeerID($0) }
        cores = ids.map { RaftCore(id: $0, restored: .fresh(Configuration(voters: ids)), seed: seed * 3 + $0.rawValue) }
        run(100)
    }

    var leader: Int? { cores.indices.first { $0 != dead && cores[$0].isLeader } }
    var committed: UInt64 { cores.map(\.commitIndex.rawValue).max() ?? 0 }

    /// The leader gets a write every 10 ticks.
    mutating func run(_ ticks: Int) {
        for _ in 0..<ticks {
            now += 1
            if now % 10 == 0, let leader, cores[leader].transferTargetID == nil {
                do { _ = try cores[leader].propose([Proposal([1])]) } catch { Issue.record(error) }
            }
            let messages = network
            network = []
            for index in cores.indices where index != dead { step(index, messages) }
        }
    }

    private mutating func step(_ index: Int, _ messages: [Message]) {
        cores[index].tick()
        for message in messages { cores[index].step(message) }
        if let sync = running[index], sync.end <= now {
            cores[index].saved(sync.id)
            running[index] = nil
        }
        while let ready = cores[index].takeReady() {
            waiting[index] = ready.save?.id ?? waiting[index]
            network += ready.messages
            if let last = ready.committed.last { cores[index].applied(to: last.index) }
        }
        if running[index] == nil, let id = waiting[index].take() { running[index] = (id, now + syncTicks[index]) }
        if cores[index].isTrailing { trailed.insert(index) }
    }
}

struct SlowDiskTests {
    @Test(arguments: [30, 70, 300]) func `equally slow disks keep their leader and commit`(ticks: Int) {
        for seed in 0..<10 as Range<UInt64> {
            var cluster = SlowCluster(seed: seed)
            let term = cluster.cores[0].term
            cluster.syncTicks = [ticks, ticks + 3, ticks + 7]
            cluster.run(3000)
            #expect(cluster.cores.allSatisfy { $0.term == term } && cluster.committed > 230 && cluster.trailed.isEmpty)
        }
    }

    @Test(arguments: [30, 70, 300]) func `slow disks elect a new leader`(ticks: Int) {
        for seed in 0..<10 as Range<UInt64> {
            var cluster = SlowCluster(seed: seed)
            cluster.syncTicks = [ticks, ticks + 3, ticks + 7]
            cluster.run(1000)
            cluster.dead = cluster.leader
            cluster.run(8 * ticks + 100)
            #expect(cluster.leader != nil, "seed \(seed)")
        }
    }

    @Test(arguments: [100, 100_000]) func `a leader whose disk alone is slow gives way`(ticks: Int) throws {
        var cluster = SlowCluster(seed: 1)
        let slow = try #require(cluster.leader)
        cluster.syncTicks[slow] = ticks
        cluster.run(120)
        #expect(try #require(cluster.leader) != slow)
    }

    @Test func `a follower whose disk hangs knows that it trails`() throws {
        var cluster = SlowCluster(seed: 1)
        let follower = (try #require(cluster.leader) + 1) % 3
        cluster.syncTicks[follower] = 100_000
        cluster.run(120)
        #expect(cluster.trailed == [follower])
    }

    @Test func `a follower whose disk hangs applies what the others have committed`() throws {
        var cluster = SlowCluster(seed: 1)
        let follower = (try #require(cluster.leader) + 1) % 3
        cluster.syncTicks[follower] = 100_000
        cluster.run(40)
        let committed = cluster.committed
        #expect(cluster.cores[follower].appliedIndex.rawValue < committed)
        cluster.run(40)
        #expect(cluster.cores[follower].appliedIndex.rawValue >= committed)
    }
}

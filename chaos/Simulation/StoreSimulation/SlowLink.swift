// A cluster of its own, in which a member catches up over a link of 1 to 64 Mbit/s while a client writes. The slow link
// is that member's or the leader's, and may be cut meanwhile. The laws (docs/decisions/0116):
//
// - The wire carries at most 1.2 times what the member lacks. A cut, and a probe of the log, add one message.
// - The member serves again about as soon as the link allows, with the leader's state.
// - No election is held, and no write fails.

import KVCore
import Raft

package struct SlowLink {
    private typealias Violation = SlowLinkCluster.Violation

    private var random: SeededGenerator
    private var cluster: SlowLinkCluster
    private var leader: Int = 0
    private let late: Int = 2
    private let bitsPerSecond: UInt64
    private let valueBytesMax: Int
    /// Whether the member needs a snapshot, and not only entries.
    private let isCompacted: Bool
    private let isLeaderSlow: Bool
    /// False for a member of an earlier release.
    private let isPaced: Bool

    /// Runs the story of one seed, and adds it to the report.
    package static func run(planted: PlantedBug?, report: inout Report) {
        var story = SlowLink(seed: report.seed, planted: planted)
        do throws(Violation) { try story.tell(&report) } catch {
            let link: String =
                "\(story.isLeaderSlow ? "the leader's" : "a") link of \(story.bitsPerSecond / 1000) kbit/s"
            report.violation = "on \(link): \(error.text) (replay: make sim SEED=\(report.seed))"
        }
        report.mix(story.cluster.now)
    }

    private init(seed: UInt64, planted: PlantedBug?) {
        var random = SeededGenerator(seed: mix64(seed ^ 0x510c_1145))
        func draw(_ bound: UInt64) -> UInt64 { random.next() % bound }
        bitsPerSecond = 1_000_000 << (draw(2) == 0 ? 0 : draw(7))
        valueBytesMax = [4 << 10, 100 << 10, 1 << 20][Int(draw(3))]
        (isCompacted, isLeaderSlow) = (draw(4) > 0, draw(3) == 0)
        isPaced = isLeaderSlow || draw(4) > 0
        var limits = ReplicaLimits()
        limits.logTailEntries = 2
        cluster = SlowLinkCluster(seed: seed, limits: limits, planted: planted)
        cluster.network.delayMicroseconds = draw(2) == 0 ? 200 : 200 + draw(30_000)
        (cluster.syncMicroseconds, cluster.installMicroseconds) = (1000 + draw(80_000), draw(2_000_000))
        self.random = random
    }

    private mutating func draw(_ range: ClosedRange<Int>) -> Int { Int.random(in: range, using: &random) }

    private mutating func tell(_ report: inout Report) throws(Violation) {
        cluster.connect(0, with: [1])
        try wait("for a leader", seconds: 30) { $0.cores.contains { $0.raft.isLeader } }
        leader = cluster.cores[0].raft.isLeader ? 0 : 1
        let lacking: Int = try fill(), term: Term = cluster.cores[leader].raft.term
        cluster.network.slow = (isLeaderSlow ? leader : late, bitsPerSecond)
        try catchUp(lacking, &report)
        if !isLeaderSlow, isPaced { try forwardLargeWrite() }
        guard cluster.cores.allSatisfy({ $0.raft.term == term }), cluster.cores[leader].raft.isLeader else {
            throw Violation(text: "the transfer has caused an election")
        }
        report.count(isCompacted ? .slowSnapshots : .slowLogs)
    }

    /// Writes a few megabytes, some keys twice, and returns the bytes that the member lacks.
    private mutating func fill() throws(Violation) -> Int {
        let wanted: Int = draw(3 << 20...5 << 20)
        var (written, keys): (Int, Int) = (0, 0)
        while cluster.cores[leader].state.stateBytes < wanted {
            var ticket: Ticket?
            for _ in 0..<max(1, (256 << 10) / valueBytesMax) {
                let bytes: Int = draw(valueBytesMax / 2...valueBytesMax)
                if draw(0...3) > 0 { keys += 1 }
                (ticket, written) = (cluster.put("large/\(keys)", bytes: bytes, at: leader), written + bytes)
            }
            try wait("for a write", seconds: 10) { cluster in ticket.flatMap { cluster.outcomes[$0] } != nil }
        }
        let ticket: Ticket = cluster.put("small", bytes: 100, at: leader)
        try wait("for a write", seconds: 10) { $0.outcomes[ticket] != nil }
        guard isCompacted else { return written }
        cluster.checkpoint(leader)
        return cluster.cores[leader].state.stateBytes
    }

    private mutating func catchUp(_ lacking: Int, _ report: inout Report) throws(Violation) {
        let copyTicks: Int = lacking * 800 / Int(bitsPerSecond)
        let cut: Range<Int>? = draw(0...1) == 0 ? nil : { $0..<$0 + $1 }(draw(1...copyTicks), draw(1...2000))
        // A cut loses the message under way and those that are not acknowledged yet. Without pacing, it loses all that
        // the connection has accepted. The first append may be a probe that the member ignores.
        let messageBytes: Int = valueBytesMax + (isCompacted ? 256 << 10 : 1 << 20)
        let unacknowledged: UInt64 = 2 * (cluster.syncMicroseconds + cluster.network.delayMicroseconds) + 50_000
        let repeatedBytes: Int = Int(unacknowledged * bitsPerSecond / 8_000_000)
        let lostBytes: Int =
            (isCompacted ? 0 : messageBytes) + (cut == nil ? 0 : isPaced ? messageBytes + repeatedBytes : lacking)
        let ticksMax: Int = (lacking + lostBytes) * 1100 / Int(bitsPerSecond) + (cut?.count ?? 0) + 800
        cluster.connect(late, with: [0, 1], isPaced: isPaced)
        var ticks: Int = 0
        while !isLevel {
            guard ticks < ticksMax else { throw Violation(text: "the member does not serve after \(ticks * 10) ms") }
            if ticks == cut?.lowerBound { cluster.disconnect(late) }
            if ticks == cut?.upperBound { cluster.connect(late, with: [0, 1], isPaced: isPaced) }
            if ticks.isMultiple(of: 50) { _ = cluster.put("small", bytes: 100, at: leader) }
            if ticks.isMultiple(of: 100), isCompacted { cluster.checkpoint(leader) }
            try cluster.tick()
            ticks += 1
            try require(cluster.network.bytesIn[late] - lostBytes, for: lacking)
        }
        guard cluster.outcomes.values.allSatisfy({ if case .success = $0 { true } else { false } }) else {
            throw Violation(text: "a write has failed")
        }
        if let cut, cut.upperBound <= ticks { report.count(.resumedTransfers) }
    }

    private var isLevel: Bool {
        cluster.cores[late].state.appliedIndex == cluster.cores[leader].state.appliedIndex
            && cluster.cores[late].state.stateHash == cluster.cores[leader].state.stateHash
    }

    /// A write at the slow member travels to the leader and back, which may take longer than the timer for resends.
    private mutating func forwardLargeWrite() throws(Violation) {
        let (bytes, before): (Int, Int) = (400 << 10, cluster.network.bytesOut[late])
        let ticket: Ticket = cluster.put("forwarded", bytes: bytes, at: late)
        try wait("for a forwarded write", seconds: 20) { $0.outcomes[ticket] != nil }
        guard case .success? = cluster.outcomes[ticket] else { throw Violation(text: "a forwarded write has failed") }
        try require(cluster.network.bytesOut[late] - before, for: bytes)
    }

    private func require(_ wireBytes: Int, for bytes: Int) throws(Violation) {
        if wireBytes * 10 > bytes * 12 { throw Violation(text: "the wire carries \(wireBytes) bytes for \(bytes)") }
    }

    private mutating func wait(_ what: String, seconds: Int, until isDone: (SlowLinkCluster) -> Bool) throws(Violation)
    {
        for _ in 0..<seconds * 100 {
            if isDone(cluster) { return }
            try cluster.tick()
        }
        throw Violation(text: "the cluster waits in vain \(what)")
    }
}

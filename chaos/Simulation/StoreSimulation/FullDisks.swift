// A cluster of its own, with finite disks and values up to the largest that a client may write. Most seeds scale all
// sizes down by one factor; some have the shipped ones. Its invariants:
//
// - With early compaction, the files stay within `SpaceBudget.diskBytes`, and no rate of updates gets a write refused.
// - When another program has filled the disks, deleting keys leads back to writes. Without early compaction, the client
//   also compacts.
// - Once faults and load have ended, every member serves again, and its database has shrunk.

import KVCore
import KVDisk
import Raft

struct FullDisks {
    private typealias Violation = FiniteCluster.Violation
    private var cluster: FiniteCluster
    private let stepBytes: Int
    /// 1.5 MiB with the shipped sizes.
    private var valueBytesMax: Int { stepBytes / 8 * 3 }

    /// Runs the story of one seed, and adds it to the report.
    static func run(planted: PlantedBug?, weather: Weather, report: inout Report) {
        var story = FullDisks(seed: report.seed, planted: planted, mayBeLarge: weather == .full)
        do throws(Violation) { try story.tell() } catch {
            let replay: String = "tern sim --seed \(report.seed) --weather \(weather)"
            report.violation = "on finite disks: \(error.text) (replay: \(replay))"
        }
        report.count(.finiteDisks)
        report.count(.crashesOnFiniteDisks, story.cluster.crashCount)
        report.mix(story.cluster.random.state)
    }

    private init(seed: UInt64, planted: PlantedBug?, mayBeLarge: Bool) {
        var random = SeededGenerator(seed: mix64(seed ^ 0xf011_d15c))
        let isLarge: Bool = mayBeLarge && planted == nil && seed % 32 == 0
        stepBytes = isLarge ? SpaceBudget.stepBytesDefault : 128 << 10
        var limits = ReplicaLimits()
        (limits.stepBytes, limits.stateBytesMax) = (stepBytes, (isLarge ? 16 : 24) * stepBytes)
        (limits.windowBytesMax, limits.snapshotChunkBytes) = (4 * stepBytes, stepBytes / 4)
        limits.compactsEarly = random.next() % 3 > 0 || planted == .compactsOnlyByAge
        if !limits.compactsEarly { limits.compaction = .never }
        let sizes: StepSizes =
            planted == .freesInOneStep
            ? StepSizes(stepBytes: 1 << 30, reserveBytes: 0) : StepSizes(stepBytes: stepBytes)
        let count: Int = isLarge || random.next() % 3 == 0 ? 1 : 3
        cluster = FiniteCluster(
            count: count, limits, sizes,
            capacityBytes: limits.budget.diskBytes / 4 * (limits.compactsEarly ? 5 : 4),
            seed: random.next())
        cluster.ignoresEarlyCompaction = planted == .compactsOnlyByAge
    }

    private mutating func tell() throws(Violation) {
        try cluster.commit(put("first", bytes: 1), or: "no quorum serves")
        try fillState()
        cluster.faults = UInt64(cluster.draw(0...60))
        let steps: Int = stepBytes == SpaceBudget.stepBytesDefault ? 60 : 160
        let isRefused: Bool = try update(bytes: steps * stepBytes, together: cluster.draw(1...16))
        if isRefused, cluster.limits.compactsEarly {
            throw Violation(text: "updates of one key have stopped all writes")
        }
        cluster.faults = 0
        try waitForAll("a member does not catch up", isStored: cluster.limits.compactsEarly)

        for host in cluster.hosts { host.volume.foreignBytes = host.volume.freeBytes }
        _ = try update(bytes: cluster.draw(0...4) * stepBytes, together: cluster.draw(1...2))
        try deleteAll()
        try cluster.commit(put("again", bytes: valueBytesMax), or: "writes do not resume after the deletions")

        for host in cluster.hosts { host.volume.foreignBytes = 0 }
        for position in cluster.hosts.indices {
            try cluster.commit(put("last", bytes: 1), at: position, or: "a member does not serve again")
        }
        try waitForAll("a member does not store its state again", isStored: true)
        try compactAll()
        let bytesMax: Int = 20 * stepBytes
        try cluster.wait("a database does not shrink") { $0.hosts.allSatisfy { $0.databaseBytes <= bytesMax } }
    }

    private func put(_ key: String, bytes: Int) -> Command {
        .txn(Txn(success: [.put(Key(key), [UInt8](repeating: 7, count: bytes))]))
    }

    /// Fills most of the quota, with large values or with those that waste the most room in SQLite's pages.
    private mutating func fillState() throws(Violation) {
        let bytes: Int = stepBytes < SpaceBudget.stepBytesDefault && cluster.draw(0...3) == 0 ? 1_000 : valueBytesMax
        let count: Int = valueBytesMax / bytes, value = [UInt8](repeating: 1, count: bytes)
        for number in 0..<cluster.limits.stateBytesMax / 4 * 3 / valueBytesMax {
            let puts: [Op] = (0..<count).map { .put(Key("data/\(number)/\($0)"), value) }
            try cluster.commit(.txn(Txn(success: puts)), or: "the quota cannot be used")
        }
    }

    /// Updates one key at any member. Returns true if that has ended early, because a write was refused for space.
    private mutating func update(bytes: Int, together count: Int) throws(Violation) -> Bool {
        var open: [(ticket: Ticket, bytes: Int)] = []
        var (bytesLeft, ticksLeft): (Int, Int) = (bytes, 30_000)
        while bytesLeft > 0 {
            if cluster.waitingCount < count {
                let size: Int = cluster.draw(0...1) == 0 ? valueBytesMax : cluster.draw(1...valueBytesMax)
                let position: Int = cluster.draw(0...cluster.hosts.count - 1)
                if let ticket = cluster.propose(put("data/hot", bytes: size), at: position) {
                    open.append((ticket, size))
                }
            }
            try cluster.step()
            for (ticket, size) in open {
                if case .failure(.noSpace)? = cluster.outcomes[ticket] { return true }
                if case .success? = cluster.outcomes[ticket] { bytesLeft -= size }
            }
            open.removeAll { cluster.outcomes[$0.ticket] != nil }
            ticksLeft -= 1
            guard ticksLeft > 0 else { throw Violation(text: "updates neither succeed nor are refused") }
        }
        return false
    }

    /// Deletes the data in one revision or in many.
    private mutating func deleteAll() throws(Violation) {
        let groups: Int = cluster.draw(0...1) * cluster.limits.stateBytesMax / valueBytesMax
        for prefix in (0..<groups).map({ "data/\($0)" }) + ["data"] {
            let range = KeyRange(lower: Key("\(prefix)/"), upper: Key("\(prefix)0"))
            try cluster.commit(
                .txn(Txn(success: [.delete(range, returnPrevious: false)])), or: "a deletion does not fit")
        }
        if !cluster.limits.compactsEarly { try compactAll() }
    }

    private mutating func compactAll() throws(Violation) {
        let revision: Revision = cluster.hosts.compactMap { $0.life?.core.state.revision }.max() ?? .zero
        try cluster.commit(.compact(revision), or: "a compaction does not fit")
    }

    /// Waits until all members have applied the leader's log, and with `isStored` until their databases have it.
    private mutating func waitForAll(_ complaint: String, isStored: Bool) throws(Violation) {
        try cluster.wait(complaint) { cluster in
            guard let last = cluster.leader.flatMap({ cluster.hosts[$0].life?.core.raft.lastIndex }) else {
                return false
            }
            return cluster.hosts.allSatisfy { host in
                guard let life = host.life, life.core.state.appliedIndex == last else { return false }
                return !isStored || life.core.raft.snapshot.index == last
            }
        }
    }
}

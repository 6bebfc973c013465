// A cluster of its own, in which members go back to old copies of their disks and use terms again. The checks of
// `World` assume one history, so this one has its own laws (docs/decisions/0060):
//
// - No blend: an entry leads to the same state on every member that applies it.
// - Whichever member wins the elections, the cluster serves again.
// - The acknowledged writes of both histories are on a disk.
// - No member disputes a leader unless a quorum went back.

import KVCore
import KVDisk
import Raft

struct Rollback {
    var cluster: RollbackCluster
    /// The positions of the members that go back.
    private var back: [Int] = []

    /// Runs the story of one seed, and adds it to the report.
    static func run(planted: PlantedBug?, report: inout Report) {
        var rollback = Rollback(cluster: RollbackCluster(seed: report.seed, planted: planted))
        do throws(RollbackCluster.Violation) { try rollback.tell(&report) } catch {
            report.violation = "after a rollback: \(error.text) (replay: make sim SEED=\(report.seed))"
        }
        report.mix(rollback.cluster.random.state)
    }

    private mutating func tell(_ report: inout Report) throws(RollbackCluster.Violation) {
        let all = Array(cluster.members.indices), voters = cluster.configuration.voters.count
        let count = cluster.chance(700) ? voters / 2 + 1 : Int(cluster.draw(1...UInt64(voters)))
        back = Array(all[..<voters].shuffled(using: &cluster.random).prefix(count))
        let backIDs = back.map { cluster.members[$0].id }, rest = all.filter { !back.contains($0) }
        let isQuorum = cluster.configuration.outcome { backIDs.contains($0) } == .won
        cluster.mayDispute = isQuorum && !rest.isEmpty

        _ = try live(all, writing: "shared")
        let copies = back.map { cluster.members[$0].disk.copy }
        var owed = try live(all, writing: "first", pausing: cluster.chance(300) ? rest : [])
        if rest.allSatisfy({ cluster.members[$0].isWitness }) { owed = [] }
        let firstTerms = cluster.takeLedTerms()
        for (position, copy) in zip(back, copies) { cluster.members[position].disk.bringBack(copy) }
        if isQuorum { owed += try live(back, writing: "second") }
        if !firstTerms.isDisjoint(with: cluster.takeLedTerms()) { report.count(.termsUsedTwice) }

        try reunite(all)
        try cluster.write("end")
        try cluster.settle()
        for position in all { cluster.stop(position) }
        try cluster.requireOnDisks(owed)
        report.count(isQuorum ? .quorumsRolledBack : .minoritiesRolledBack)
        report.count(.forkedMembers, cluster.members.count { $0.isForked })
        if back.contains(where: { cluster.members[$0].hasDisputed }) { report.count(.leadersWithoutQuorum) }
    }

    /// Starts these members, writes while the leader changes, and stops them. Returns the acknowledged keys.
    private mutating func live(
        _ positions: [Int], writing prefix: String, pausing paused: [Int] = []
    ) throws(RollbackCluster.Violation) -> [String] {
        for position in positions { try cluster.start(position) }
        let keys = (0..<cluster.draw(1...(cluster.chance(500) ? 4 : 30))).map { "\(prefix)-\($0)" }
        for key in keys {
            try cluster.write(key)
            guard cluster.chance(150), let leader = cluster.leader else { continue }
            cluster.stop(leader)
            try cluster.start(leader)
        }
        try cluster.settle()
        for position in positions {
            if paused.contains(position) { cluster.pause(position) } else { cluster.stop(position) }
        }
        return keys
    }

    /// Starts all members in any order, so that each history wins elections, and restarts some.
    private mutating func reunite(_ positions: [Int]) throws(RollbackCluster.Violation) {
        // A leader that was paused relies on the first message of each connection.
        cluster.loss = cluster.chance(500) || cluster.members.contains { $0.isPaused } ? 0 : 100
        for position in positions.shuffled(using: &cluster.random) {
            try cluster.start(position)
            if cluster.chance(600) { try cluster.pass(milliseconds: Int64(cluster.draw(0...900))) }
        }
        for position in positions where cluster.chance(200) && !cluster.members[position].isForked {
            cluster.stop(position)
            try cluster.pass(milliseconds: Int64(cluster.draw(0...400)))
            try cluster.start(position)
        }
        cluster.loss = 0
    }
}

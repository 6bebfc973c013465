// Checks of a witness: it votes, never asks to lead, and is never ahead of all members that may lead.

import KVCore
import Raft

extension Checker {
    mutating func checkWitness(
        _ position: Int, _ life: Host.Life, hosts: [Host], report: inout Report
    ) -> String? {
        guard hasWitness else { return nil }
        countTurns(position, life.raft, &report)
        guard life.raft.settings.isWitness else { return nil }
        if life.raft.leadership.role != .follower { return "witness \(life.raft.id): it campaigns or leads" }
        if life.core.numbers.keyCount > 0 { return "witness \(life.raft.id): has keys" }
        return checkPlace(life.raft, hosts)
    }

    /// No entry is committed whose bytes are on no disk, and while the witness does not count, its acknowledgement
    /// commits nothing. One step may contain an answer and then a tick after which it no longer counts.
    func checkBytes(
        of id: EntryID, at position: Int, _ raft: RaftCore, _ hosts: [Host], _ report: inout Report
    ) -> String? {
        let members = raft.configuration
        guard let witness = members.witness else { return nil }
        func holds(_ peer: PeerID) -> Bool {
            peer != witness && hosts.first { $0.id == peer }?.disk.holds(id) == true
        }
        guard members.dataVoters.contains(where: holds) else {
            return "no member with data has the bytes of committed \(id)"
        }
        guard members.outcome(holds) != .won else { return nil }
        report.count(.witnessCommits)
        guard raft.isLeader, !raft.isWitnessEngaged, !seen[position].countsWitness else { return nil }
        return "host \(raft.id): committed \(id) by a witness whose acknowledgements do not count"
    }

    /// A witness ahead of them would refuse every candidate forever. Not checked while a log is damaged: its owner
    /// still remembers the lost entries.
    private func checkPlace(_ raft: RaftCore, _ hosts: [Host]) -> String? {
        guard !hosts.contains(where: { $0.disk.lost != nil }) else { return nil }
        let last = EntryID(index: raft.lastIndex, term: raft.term(at: raft.lastIndex) ?? .zero)
        let isReached = hosts.contains { !$0.isWitness && !$0.keptID.isBefore(last) }
        return isReached ? nil : "witness \(raft.id): has \(last), which no member with data has on disk"
    }

    private mutating func countTurns(_ position: Int, _ raft: RaftCore, _ report: inout Report) {
        guard raft.isWitnessEngaged != seen[position].countsWitness else { return }
        seen[position].countsWitness = raft.isWitnessEngaged
        guard raft.isLeader else { return }
        report.count(raft.isWitnessEngaged ? .witnessCounted : .witnessReleased)
    }
}

extension EntryID {
    /// The order of logs in elections (Raft §5.4.1).
    func isBefore(_ other: EntryID) -> Bool { term < other.term || (term == other.term && index < other.index) }
}

// The leader compacts history by itself: never, by age, or by count, as configured.
import KVCore
import Raft
import Testing

/// A single member that writes once a minute; returns the compacted revision after each hour.
private func compacted(_ policy: CompactionPolicy, hours: Int) -> (revision: Int64, compacted: [Int64]) {
    var limits = ReplicaLimits()
    limits.compaction = policy
    var lab = ReplicaLab(1, limits: limits)
    let leader = lab.elect()
    var seen: [Int64] = []
    for _ in 0..<hours {
        for minute in 0..<60 {
            lab.put("k\(minute)", at: leader)
            for _ in 0..<120 {
                lab.tell(leader, 500)
                lab.settle()
            }
        }
        seen.append(lab.cores[leader].state.compactRevision.rawValue)
    }
    return (lab.cores[leader].state.revision.rawValue, seen)
}

@Test func `without a policy history is kept until a client compacts it`() {
    #expect(compacted(.never, hours: 3).compacted == [0, 0, 0])
}

@Test func `five minutes of history are kept for five to ten minutes`() {
    let (revision, compacted) = compacted(.age(milliseconds: 300_000), hours: 2)
    #expect((5...11).contains(revision - (compacted.last ?? 0)), "\(revision), \(compacted)")
}

@Test func `history is compacted although no leader stays for a whole period`() {
    var limits = ReplicaLimits()
    limits.compaction = .age(milliseconds: 5000)
    var lab = ReplicaLab(3, limits: limits)
    var leader = lab.elect()
    for _ in 0..<30 {
        lab.put("k", at: leader)
        let next = (leader + 1) % 3
        _ = lab.cores[leader].request(.transfer(PeerID(UInt64(next) + 1)))
        lab.pass(1000)
        #expect(lab.leader == next)
        leader = next
    }
    let state = lab.cores[leader].state
    #expect((4...11).contains(state.revision.rawValue - state.compactRevision.rawValue), "\(state.compactRevision)")
}

@Test func `three hours of history are kept for three to four hours`() {
    let (revision, compacted) = compacted(.age(milliseconds: 3 * 3_600_000), hours: 8)
    #expect(compacted.prefix(3).allSatisfy { $0 <= 1 }, "\(compacted)")
    #expect((180...242).contains(revision - (compacted.last ?? 0)), "\(revision), \(compacted)")
}

@Test func `a hundred revisions are kept`() {
    let (revision, compacted) = compacted(.revisions(100), hours: 3)
    #expect((100...106).contains(revision - (compacted.last ?? 0)), "\(revision), \(compacted)")
}

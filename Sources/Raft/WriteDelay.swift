// Measures how long a leader's entries take until it applies them: the sum of all slow disks and links on their way.

struct WriteDelay: Sendable {
    /// How many ticks a delay is remembered.
    private static let memoryTicks: UInt64 = 3000
    /// The one entry that is being timed.
    private var timed: (entry: EntryID, since: UInt64)?
    private var longestAt: UInt64 = 0
    /// The longest recent delay in ticks, that of an entry which still waits included.
    private(set) var longest: UInt64 = 0

    /// Call this at each tick of a leader.
    mutating func observe(last: EntryID, applied: LogIndex, now: UInt64) {
        assert(applied <= last.index && longestAt <= now)
        if timed?.entry.term != last.term { timed = nil }
        let age: UInt64 = timed.map { now - $0.since } ?? 0
        if age >= longest || now - longestAt > Self.memoryTicks { (longest, longestAt) = (age, now) }
        if let entry = timed?.entry, entry.index > applied { return }
        timed = last.index > applied ? (last, now) : nil
    }
}

extension RaftCore {
    /// The longest time that a recent write took on this leader; 0 on other peers.
    package var writeDelayTicks: UInt64 { isLeader ? writeDelay.longest : 0 }
}

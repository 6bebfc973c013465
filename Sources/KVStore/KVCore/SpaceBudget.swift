// The limits in bytes of everything that a member keeps on its disk. They depend on each other, so all are derived here
// from the quota and from the size of one step of the state database.

/// How a member divides its disk.
///
///     SpaceBudget(quotaBytes: 1 << 30).diskBytes  // 10 GiB and 256 MiB
package struct SpaceBudget: Hashable, Sendable {
    /// One transaction of the state database changes about this much.
    package static let stepBytesDefault: Int = 4 << 20
    /// SQLite's pages take up to 4.5 times the size of the records and twice that of the history. A long read holds
    /// as much history again, and the log takes one more quota.
    private static let quotasPerDisk: Int = 10
    /// For the write-ahead log, the reserves, and the lower bounds of history and log.
    private static let stepsPerDisk: Int = 64
    /// A quota without a limit counts as this, so that no product overflows.
    private static let quotaBytesMax: Int = 1 << 50

    package let quotaBytes: Int
    package let stepBytes: Int

    package init(quotaBytes: Int, stepBytes: Int = SpaceBudget.stepBytesDefault) {
        (self.quotaBytes, self.stepBytes) = (min(quotaBytes, Self.quotaBytesMax), stepBytes)
    }

    /// The largest quota for which a disk of this size has room; it may be negative.
    package static func quotaBytes(forDisk bytes: Int) -> Int {
        (bytes - stepsPerDisk * stepBytesDefault) / quotasPerDisk
    }

    /// The most that the files take on a member that compacts early.
    package var diskBytes: Int { Self.quotasPerDisk * quotaBytes + Self.stepsPerDisk * stepBytes }
    /// Early compaction begins above this size of the history. It is also the most that a long read holds beside it.
    package var historyBytesMax: Int { max(quotaBytes, historyBytesMin) }
    /// A member with little room leaves this much history, because watches of the whole cluster resume from it. It
    /// holds as much log for a follower that receives a snapshot.
    var historyBytesMin: Int { 4 * stepBytes }
    /// The history, and the tail of the log, that are kept when a disk has no room to spare.
    var remnantBytes: Int { stepBytes / 4 }
    /// Above this size, the log takes no more entries until the state database has caught up.
    var logBytesMax: Int { max(quotaBytes, 16 * stepBytes) }
}

extension ReplicaLimits {
    package var budget: SpaceBudget { SpaceBudget(quotaBytes: stateBytesMax, stepBytes: stepBytes) }
    /// `logBytesMax`, `logBytesHeldMax` and `logBytesHardMax`, lowered to the budget.
    var largeLogBytes: Int { min(logBytesMax, budget.logBytesMax / 4) }
    var heldLogBytes: Int { min(logBytesHeldMax, budget.logBytesMax / 2) }
    var fullLogBytes: Int { min(logBytesHardMax, budget.logBytesMax) }
}

// Frees space in the state database, a bounded step at a time: deletes compacted history that no long read holds, and
// returns free pages to the file system. SQLite overwrites what it deletes, so no free page keeps a value.
import KVCore
import Synchronization

/// What the owner of a state database knows about its space.
package struct SpaceNeeds: Hashable, Sendable {
    /// The disk is nearly full, so no history is held and no free page is kept.
    package var isUrgent: Bool
    package var budget: SpaceBudget

    package init(isUrgent: Bool, budget: SpaceBudget) { (self.isUrgent, self.budget) = (isUrgent, budget) }
}

/// Keeps the history after a revision on disk while this object lives, even if it is compacted. The hold lapses when
/// the disk is nearly full, or when `SpaceBudget.historyBytesMax` have been written since it began.
package final class HistoryHold: Sendable {
    private let store: StateStore
    private let number: UInt64

    fileprivate init(_ store: StateStore, _ number: UInt64) { (self.store, self.number) = (store, number) }

    deinit { store.readers.withLock { $0.holds[number] = nil } }
}

extension StateStore {
    /// The holds on history. They have their own lock, so that the event loop never waits for the disk.
    struct Readers {
        var holds: [UInt64: (after: Revision, writtenBytesMax: Int)] = [:]
        var lastHold: UInt64 = 0
        /// The size of all history that was written since the start.
        var writtenBytes: Int = 0
    }

    /// The rows that one statement deletes at most.
    private static var rowsPerDeletion: Int { 512 }
    /// SQLite's `auto_vacuum` of a file that can shrink.
    private static var incrementalVacuum: Int64 { 2 }

    /// Call it before the store gets a compaction beyond `revision`.
    package func holdHistory(after revision: Revision, within budget: SpaceBudget) -> HistoryHold {
        readers.withLock { readers in
            readers.lastHold += 1
            readers.holds[readers.lastHold] = (revision, readers.writtenBytes + budget.historyBytesMax)
            return HistoryHold(self, readers.lastHold)
        }
    }

    /// The free space inside the database file, which later writes reuse.
    package var reusableBytes: Int { reusable.load(ordering: .relaxed) }

    /// Does one step of the work that frees space. Returns whether more can be done at once.
    package func freeSpace(_ needs: SpaceNeeds) throws(DiskError) -> Bool {
        try recordingDamage { mutable throws(DiskError) in
            guard mutable.damage == nil else { return false }
            mutable.isUrgent = needs.isUrgent
            var hasMore: Bool = false
            let walBytes: Int = database.walBytes
            try unlessFull { () throws(DiskError) in try foldIfDue(&mutable) }
            try unlessFull { () throws(DiskError) in
                hasMore = try trimHistory(bytes: database.sizes.stepBytes, &mutable)
                if !hasMore { hasMore = try shrink(needs, &mutable) }
                // Until a checkpoint, the file still has the deleted values.
                if !hasMore, database.walBytes != walBytes { try database.checkpoint() }
            }
            try finishWork()
            return hasMore
        }
    }

    /// Runs work that a later call repeats if the disk is full now.
    func unlessFull(_ work: () throws(DiskError) -> Void) throws(DiskError) {
        do throws(DiskError) { try work() } catch {
            guard case .full = error else { throw error }
        }
    }

    func finishWork() throws(DiskError) {
        try database.restoreReserves()
        reusable.store(try database.pageUse().freeBytes, ordering: .relaxed)
    }

    func isUrgent(_ mutable: MutableState) -> Bool { mutable.isUrgent || database.isShortOfSpace }

    /// The oldest revision that readers may need. A watch may start at the compaction revision, but that one goes too
    /// if it is large and space is urgent: it may have the values of all keys that were just deleted.
    func firstNeededRevision(_ mutable: MutableState) throws(DiskError) -> Revision {
        let first: Revision = max(mutable.compactRevision, mutable.firstReadable)
        if isUrgent(mutable) {
            let large = try database.prepare(
                "SELECT 1 FROM history WHERE revision = ?1 AND "
                    + "(length(events) > ?2 OR EXISTS(SELECT 1 FROM more WHERE more.revision = ?1))")
            try large.bind(1, mutable.compactRevision.rawValue).bind(2, Int64(database.sizes.smallStepBytes))
            defer { large.reset() }
            return try large.step() ? mutable.compactRevision.next : first
        }
        return readers.withLock { readers in
            readers.holds.values.filter { readers.writtenBytes <= $0.writtenBytesMax }
                .reduce(first) { min($0, $1.after.next) }
        }
    }

    /// Deletes about `bytes` of the oldest history that neither readers nor the table of records need. Returns whether
    /// more is left.
    @discardableResult
    func trimHistory(bytes: Int, _ mutable: inout MutableState) throws(DiskError) -> Bool {
        let bound: Revision = min(try firstNeededRevision(mutable), mutable.folding.foldedRevision.next)
        guard bound > mutable.trimmed else { return false }
        let hasMore: Bool = try deleteHistory(.zero..<bound, bytes: bytes)
        if !hasMore { mutable.trimmed = bound }
        return hasMore
    }

    /// Deletes about `bytes` of these revisions, oldest first and in steps. Returns whether more is left. A revision's
    /// first row goes before its further parts, so that no reader finds it incomplete.
    @discardableResult
    func deleteHistory(_ revisions: Range<Revision>, bytes: Int = .max) throws(DiskError) -> Bool {
        var bytesLeft: Int = bytes
        while bytesLeft > 0 {
            guard let first = try oldestRows(of: revisions) else { return false }
            var deletedBytes: Int = 0
            try database.step { () throws(DiskError) in
                var next: HistoryRows? = first
                deletedBytes = 0
                while let rows = next {
                    try database.prepare(rows.deletion).bind(1, rows.first).bind(2, rows.last).run()
                    guard database.hasChangedRows else { throw .damaged("state.sqlite: history out of order") }
                    deletedBytes += rows.bytes
                    next = database.isStepFull || deletedBytes >= bytesLeft ? nil : try oldestRows(of: revisions)
                }
                return nil
            }
            bytesLeft -= deletedBytes
        }
        return try oldestRows(of: revisions) != nil
    }

    /// Some rows of history, and the statement that deletes them.
    private struct HistoryRows {
        let deletion: String
        let first: Int64
        var last: Int64
        var bytes: Int
    }

    /// The next rows to delete: a part whose revision has no first row, or else a few first rows.
    private func oldestRows(of revisions: Range<Revision>) throws(DiskError) -> HistoryRows? {
        let condition: String = "WHERE revision >= ?1 AND revision < ?2 ORDER BY revision"
        var (rows, end): (HistoryRows?, Int64) = (nil, revisions.upperBound.rawValue)
        let firstRows = try database.prepare(
            "SELECT revision, length(events) FROM history \(condition) LIMIT \(Self.rowsPerDeletion)")
        try firstRows.bind(1, revisions.lowerBound.rawValue).bind(2, end)
        defer { firstRows.reset() }
        while try firstRows.step() {
            let (revision, bytes) = (firstRows.integer(0), Int(firstRows.integer(1)))
            if let found = rows {
                guard found.bytes + bytes <= database.sizes.smallStepBytes else { break }
                rows?.last = revision
                rows?.bytes += bytes
            } else {
                let deletion: String = "DELETE FROM history WHERE revision BETWEEN ?1 AND ?2"
                (rows, end) = (HistoryRows(deletion: deletion, first: revision, last: revision, bytes: bytes), revision)
            }
        }
        let parts = try database.prepare("SELECT revision, part, length(events) FROM more \(condition) LIMIT 1")
        try parts.bind(1, revisions.lowerBound.rawValue).bind(2, end)
        defer { parts.reset() }
        guard try parts.step() else { return rows }
        return HistoryRows(
            deletion: "DELETE FROM more WHERE revision = ?1 AND part = ?2", first: parts.integer(0),
            last: parts.integer(1), bytes: Int(parts.integer(2)))
    }

    /// Returns a step's worth of free pages to the file system. That begins when they are more than half of the file,
    /// because the next writes would use fewer again. Returns whether more are left.
    private func shrink(_ needs: SpaceNeeds, _ mutable: inout MutableState) throws(DiskError) -> Bool {
        let (use, sizes): (PageUse, StepSizes) = (try database.pageUse(), database.sizes)
        let isUrgent: Bool = isUrgent(mutable)
        let keptBytes: Int = isUrgent || mutable.isShrinking ? sizes.stepBytes : max(sizes.walBytesMax, use.usedBytes)
        mutable.isShrinking = use.freeBytes > keptBytes
        guard mutable.isShrinking else { return false }
        guard try database.integer("PRAGMA auto_vacuum") == Self.incrementalVacuum else {
            mutable.isShrinking = false
            try convert(use, needs.budget)
            return false
        }
        mutable.isShrinking = try returnFreePages() > sizes.stepBytes
        // Only a checkpoint shortens the file.
        if isUrgent { try database.checkpoint() }
        return mutable.isShrinking
    }

    /// Moves a step's worth of pages from the end of the file into free ones. Returns the size of those that are left.
    func returnFreePages() throws(DiskError) -> Int {
        let pages: Int = max(1, database.sizes.smallStepBytes / Database.pageBytes)
        try database.step { () throws(DiskError) in
            for _ in 0..<database.sizes.stepBytes / (pages * Database.pageBytes) where !database.isStepFull {
                try database.execute("PRAGMA incremental_vacuum(\(pages))")
            }
            return nil
        }
        return try database.pageUse().freeBytes
    }

    /// Rewrites a file that was made without `auto_vacuum`, after which it can shrink in steps. The copy passes through
    /// memory and the WAL, so this waits until the pages in use fit into both.
    private func convert(_ use: PageUse, _ budget: SpaceBudget) throws(DiskError) {
        // The quota of `tern kv` says nothing about its memory, so there is a fixed limit too.
        let bytesMax: Int = min(budget.historyBytesMax, 8 * database.sizes.walBytesMax)
        guard use.usedBytes <= bytesMax, database.allocateWAL(use.usedBytes + use.usedBytes / 16) else { return }
        try database.checkpoint()
        try database.execute("PRAGMA auto_vacuum=INCREMENTAL; VACUUM")
        try database.checkpoint()
    }

    /// Makes room for `install`, whose one transaction would otherwise pass all history through the WAL. A little
    /// history stays, so that a member keeps it if the installation is interrupted.
    func dropLargeHistory(_ mutable: inout MutableState) throws(DiskError) {
        if try database.pageUse().fileBytes > database.sizes.walBytesMax { try dropHistory(&mutable) }
    }

    /// Frees the space of the history, compacted or not. It is the last resort of a member whose log has no room, and
    /// which therefore cannot learn of a compaction.
    package func giveUpHistory() throws(DiskError) {
        try recordingDamage { mutable throws(DiskError) in
            guard mutable.damage == nil else { return }
            database.isShortOfSpace = true
            try unlessFull { () throws(DiskError) in try dropHistory(&mutable) }
            try finishWork()
        }
    }

    private func dropHistory(_ mutable: inout MutableState) throws(DiskError) {
        try deleteHistory(.zero..<mutable.folding.foldedRevision.next)
        if mutable.folding.foldedRevision < mutable.folding.writtenRevision {
            try unlessFull { () throws(DiskError) in try fold(&mutable) }
            try deleteHistory(.zero..<mutable.folding.foldedRevision.next)
        }
        guard try database.integer("PRAGMA auto_vacuum") == Self.incrementalVacuum else { return }
        while try returnFreePages() > 0 {}
        try database.checkpoint()
    }
}

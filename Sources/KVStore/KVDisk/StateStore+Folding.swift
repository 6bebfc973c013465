// Updates the table of current records lazily ("folding"). A put only appends a row to the history table. The records
// table is brought up to date later, so each of its pages is written once for many changes. One row stores the revision
// up to which it is complete. Later revisions are replayed at startup, so they must not be trimmed from the history.
import KVCore

/// The changes that the table of records still lacks.
struct Folding {
    /// The number of pending keys at which the table is updated.
    static let keysMax = 32_768
    /// The maximum number of writes between two updates of the table, so that a start has little to replay.
    static let writesMax = 16
    /// The revision up to which the table of records is complete.
    private(set) var foldedRevision = Revision(1)
    /// The revision up to which the history table is complete.
    private(set) var writtenRevision = Revision(1)
    /// The changed records by key; nil for a deleted key.
    private(set) var pending: [Key: KeyValue?] = [:]
    /// The number of writes to the database since the first pending change.
    private var writeCount = 0

    init(through revision: Revision = Revision(1)) {
        foldedRevision = revision
        writtenRevision = revision
    }

    /// Records one write to the database, which brought the history table up to `revision`.
    mutating func add(_ items: [RevisionEvents], through revision: Revision) {
        for item in items { add(item) }
        writtenRevision = revision
        if !pending.isEmpty { writeCount += 1 }
    }

    mutating func add(_ item: RevisionEvents) {
        for event in item.events { pending[event.current.key] = .some(event.kind == .put ? event.current : nil) }
    }

    /// Records that the table has the changes of these keys.
    mutating func remove(_ keys: [Key]) { for key in keys { pending.removeValue(forKey: key) } }

    /// Whether the table must be updated now: too many changes are pending, or the history below `revision`, which is
    /// about to be removed, contains changes that the table lacks.
    func isDue(needs revision: Revision) -> Bool {
        let wouldLoseChanges = min(revision.rawValue &- 1, writtenRevision.rawValue) > foldedRevision.rawValue
        return pending.count >= Self.keysMax || writeCount >= Self.writesMax || wouldLoseChanges
    }
}

extension StateStore {
    /// Writes the pending changes to the table of records if that is due.
    func foldIfDue(_ mutable: inout MutableState) throws(DiskError) {
        if mutable.folding.isDue(needs: try firstNeededRevision(mutable)) { try fold(&mutable) }
    }

    /// Deletions go first, because they make room, and the rest in key order, because neighbouring keys share a page.
    /// It takes several steps, and may end after any of them: a start replays all changes after the stored revision,
    /// whether or not the table has them.
    func fold(_ mutable: inout MutableState) throws(DiskError) {
        let (writtenRevision, pending) = (mutable.folding.writtenRevision, mutable.folding.pending)
        let sorted: [(key: Key, value: KeyValue?)] = pending.sorted { $0.key < $1.key }
        var changes = (sorted.filter { $0.value == nil } + sorted.filter { $0.value != nil })[...]
        let (firstReadable, lastReserve) = (mutable.firstReadable, database.sizes.lastReserveBytes)
        repeat {
            var rest = changes
            try database.step { () throws(DiskError) in
                rest = changes
                while let (key, record) = rest.popFirst() {
                    if let record { try write(record) } else { try delete(key) }
                    if !rest.isEmpty, database.isStepFull { return record == nil ? 0 : lastReserve }
                }
                try writeFoldedRevision(writtenRevision)
                // A start recognizes a thin row at the compaction revision only while it is not folded.
                try database.prepare("DELETE FROM history WHERE revision = ?1")
                    .bind(1, firstReadable.rawValue - 1).run()
                return 0
            }
            if !rest.isEmpty { mutable.folding.remove(changes[..<rest.startIndex].map(\.key)) }
            changes = rest
        } while !changes.isEmpty
        mutable.folding = Folding(through: writtenRevision)
    }

    func write(_ record: KeyValue) throws(DiskError) {
        var writer = ByteWriter(capacity: record.bytes)
        writer.put(record)
        try database.prepare("INSERT OR REPLACE INTO current(key, record) VALUES(?1, ?2)")
            .bind(1, record.key.bytes).bind(2, writer.bytes).run()
    }

    private func delete(_ key: Key) throws(DiskError) {
        try database.prepare("DELETE FROM current WHERE key = ?1").bind(1, key.bytes).run()
    }

    func writeFoldedRevision(_ revision: Revision) throws(DiskError) {
        try database.prepare("INSERT OR REPLACE INTO folded(id, revision) VALUES(0, ?1)").bind(1, revision.rawValue)
            .run()
    }

    /// Replays at startup the history that the table of records lacks, which brings `records` up to `counters`.
    /// `isFormat1` is true for a database of format 1, whose table is always complete and has no stored revision yet.
    func replay(
        onto records: inout OrderedTree, _ counters: StateCounters, isFormat1: Bool
    ) throws(DiskError) -> (folding: Folding, firstReadable: Revision) {
        let revision: Revision = counters.revision
        var firstReadable: Revision = counters.compactRevision
        if isFormat1 { try writeFoldedRevision(revision) }
        let row = try database.prepare("SELECT revision FROM folded WHERE id = 0")
        defer { row.reset() }
        guard try row.step() else { throw .damaged("state.sqlite: the revision of its records is missing") }
        var folding = Folding(through: Revision(row.integer(0)))
        var next = folding.foldedRevision
        let statement = try database.prepare(
            "SELECT events FROM history WHERE revision > ?1 AND revision <= ?2 ORDER BY revision")
        try statement.bind(1, next.rawValue).bind(2, revision.rawValue)
        defer { statement.reset() }
        // A large revision continues in further rows, which `assemble` appends to its first row.
        let parts = try HistoryParts(self)
        while try statement.step() {
            let item = try parts.assemble(try revisionEvents(statement.bytes(0)))
            guard item.revision.rawValue == next.rawValue &+ 1 else { break }
            next = item.revision
            if next == counters.compactRevision, item.isThin { firstReadable = next.next }
            apply(item, to: &records)
            folding.add(item)
        }
        guard next == revision else { throw .damaged("state.sqlite: no history from \(next) to \(revision)") }
        // Advances `writtenRevision`; the replayed changes were added above.
        folding.add([], through: revision)
        return (folding, firstReadable)
    }

    private func apply(_ item: RevisionEvents, to records: inout OrderedTree) {
        for event in item.events {
            if event.kind == .put { records.put(event.current) } else { records.remove(event.current.key) }
        }
    }
}

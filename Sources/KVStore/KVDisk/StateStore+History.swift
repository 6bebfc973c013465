// Reads history from the state database: revisions in order, a few at a time, so that no reader keeps the writer
// waiting for long.
import KVCore
import Synchronization

extension StateStore {
    /// The maximum number of revisions in one answer.
    package static let historyRowsMax: Int64 = 256
    /// Beyond this many bytes no more revisions are added to an answer.
    package static let historyBytesMax = 4 << 20

    /// Returns the stored revisions in the range (`after`, `through`], oldest first. The two limits above may cut the
    /// result short, but it has at least one revision if there is any. Revisions that are missing at the front were
    /// compacted.
    package func history(after: Revision, through: Revision) throws(DiskError) -> [RevisionEvents] {
        try rows(after, through) { (row, parts) throws(DiskError) in
            let item = try parts.assemble(try revisionEvents(row))
            return (item, item.revision, item.bytes)
        }
    }

    /// Like `history`, but returns the revisions as their stored bytes.
    package func encodedHistory(after: Revision, through: Revision) throws(DiskError) -> [EncodedRevision] {
        try rows(after, through) { (row, parts) throws(DiskError) in
            let item = try parts.assemble(try encodedRevision(row))
            return (item, item.revision, item.bytes)
        }
    }

    /// Reads the history rows in (`after`, `through`]. `item` decodes one row, and returns the result with its revision
    /// and its size.
    private func rows<Item: Sendable>(
        _ after: Revision, _ through: Revision,
        _ item: ([UInt8], HistoryParts) throws(DiskError) -> (Item, Revision, bytes: Int)
    ) throws(DiskError) -> [Item] {
        try recordingHistoryDamage { mutable throws(DiskError) in
            let after: Revision = max(after, Revision(mutable.firstReadable.rawValue - 1))
            let through: Revision = min(through, mutable.folding.writtenRevision)
            let statement = try database.prepare(
                "SELECT events FROM history WHERE revision > ?1 AND revision <= ?2 ORDER BY revision LIMIT ?3")
            try statement.bind(1, after.rawValue).bind(2, through.rawValue).bind(3, Self.historyRowsMax)
            defer { statement.reset() }
            let parts = try HistoryParts(self)
            var results: [Item] = []
            var bytes = 0
            var previous: Revision?
            while bytes < Self.historyBytesMax, try statement.step() {
                let (next, revision, count) = try item(statement.bytes(0), parts)
                guard revision > after, previous.map({ $0.next == revision }) ?? true else {
                    throw .damaged("state.sqlite: no history before \(revision)")
                }
                bytes += count
                previous = revision
                results.append(next)
            }
            return results
        }
    }
}

extension StateStore {
    /// The revision up to which history has been written to the database.
    package var writtenRevision: Revision { mutable.withLock { $0.folding.writtenRevision } }

    /// Returns the recorded times of revisions in order. The first is the last one recorded at or before `revision`,
    /// which also applies to `revision` itself.
    package func times(after revision: Revision) throws(DiskError) -> [RevisionTime] {
        try recordingHistoryDamage { _ throws(DiskError) in
            let statement = try database.prepare(
                """
                SELECT revision, unix_ms FROM times
                WHERE revision >= coalesce((SELECT max(revision) FROM times WHERE revision <= ?1), 0) ORDER BY revision
                """)
            try statement.bind(1, revision.rawValue)
            defer { statement.reset() }
            var results: [RevisionTime] = []
            while try statement.step() {
                results.append(
                    RevisionTime(revision: Revision(statement.integer(0)), unixMilliseconds: statement.integer(1)))
            }
            return results
        }
    }

    /// Stores the times of new revisions, and deletes those of compacted revisions.
    func write(_ times: [RevisionTime], compacted: Revision) throws(DiskError) {
        guard !times.isEmpty else { return }
        for time in times {
            try database.prepare("INSERT OR REPLACE INTO times(revision, unix_ms) VALUES(?1, ?2)")
                .bind(1, time.revision.rawValue).bind(2, time.unixMilliseconds).run()
        }
        try database.prepare(
            "DELETE FROM times WHERE revision < (SELECT max(revision) FROM times WHERE revision <= ?1)"
        ).bind(1, compacted.rawValue).run()
    }
}

/// The continuation rows of large revisions, in the table `more`. Most stores have none, and then no lookup is made.
struct HistoryParts {
    private let store: StateStore
    private let isEmpty: Bool

    init(_ store: StateStore) throws(DiskError) {
        self.store = store
        let probe = try store.database.prepare("SELECT 1 FROM more LIMIT 1")
        defer { probe.reset() }
        isEmpty = try !probe.step()
    }

    /// Returns the complete revision: its first row followed by its continuation rows.
    func assemble(_ first: RevisionEvents) throws(DiskError) -> RevisionEvents {
        var item = first
        try forEach(of: first.revision) { row throws(DiskError) in
            let part = try store.revisionEvents(row)
            item.events += part.events
            return part.revision
        }
        return item
    }

    func assemble(_ first: EncodedRevision) throws(DiskError) -> EncodedRevision {
        var item = first
        try forEach(of: first.revision) { row throws(DiskError) in
            let part = try store.encodedRevision(row)
            item.append(part)
            return part.revision
        }
        return item
    }

    /// Calls `body` with each continuation row of a revision. `body` returns the revision that it decoded, which must
    /// match.
    private func forEach(
        of revision: Revision, _ body: ([UInt8]) throws(DiskError) -> Revision
    ) throws(DiskError) {
        guard !isEmpty else { return }
        let statement = try store.database.prepare("SELECT part, events FROM more WHERE revision = ?1 ORDER BY part")
            .bind(1, revision.rawValue)
        defer { statement.reset() }
        var previous: Int64 = 0
        while try statement.step() {
            guard statement.integer(0) == previous &+ 1, try body(statement.bytes(1)) == revision else {
                throw .damaged("state.sqlite: a part of revision \(revision) is missing")
            }
            previous &+= 1
        }
    }
}

// Detects damage in the state database, from SQLite's errors and from the checksums of rows. The finding is stored in
// the database as a `Condition`, because the next start might not read the damaged page and would miss the damage.
//
// This file also keeps a copy of the member list outside the database, so that a member with a damaged database still
// knows its peers.
//
//   event                                                    new condition
//   SQLite cannot read a page of the history                 historyUnreadable, unless damage is already recorded
//   SQLite cannot read any other page                        unreadable
//   a row is altered, or other members have another state    corrupt; unreadable if a page was unreadable before
//   a start reads all history after historyUnreadable        intact
//   `install` replaces the state                             intact
import KVCore
import Raft
import Synchronization

extension StateStore {
    /// The condition of the whole database, stored as SQLite's `user_version`.
    enum Condition: Int64 {
        case intact = 0
        /// The next start does not use the state, and `install` replaces it.
        case corrupt = 1
        /// Like `corrupt`, but a page cannot be read. The file cannot be overwritten then, so the next start moves it
        /// aside.
        case unreadable = 2
        /// The next start reads all history, and uses the state if that succeeds.
        case historyUnreadable = 3
    }

    /// Returns the checksum of the byte strings.
    package static func checksum(_ parts: [[UInt8]]) -> UInt64 {
        var hash = Hash64()
        for part in parts { hash.add(part) }
        return hash.value
    }

    /// Decodes a history row and verifies its checksum. Rows of builds before `92dc8c1` have none.
    func revisionEvents(_ bytes: [UInt8]) throws(DiskError) -> RevisionEvents {
        try decode(bytes) { (r: inout ByteReader) throws(DecodeError) in
            let item = try r.revisionEvents()
            guard !r.isAtEnd else { return item }
            guard try r.fixed() == Self.checksum(ofRow: bytes) else { throw DecodeError() }
            return item
        }
    }

    /// Checks a history row's checksum and returns the revision without decoding its values.
    func encodedRevision(_ bytes: [UInt8]) throws(DiskError) -> EncodedRevision {
        do {
            let item = try EncodedRevision(bytes)
            var trailer = ByteReader(bytes, from: item.rest.lowerBound)
            guard !trailer.isAtEnd else { return item }
            guard try trailer.fixed() == Self.checksum(ofRow: bytes), trailer.isAtEnd else { throw DecodeError() }
            return item
        } catch { throw .damaged("state.sqlite: a row cannot be read") }
    }

    /// Returns the checksum of a row without its final 8 bytes, which are its stored checksum.
    private static func checksum(ofRow bytes: [UInt8]) -> UInt64 {
        var hash = Hash64()
        bytes.withUnsafeBytes { hash.add(UnsafeRawBufferPointer(rebasing: $0.dropLast(8))) }
        return hash.value
    }

    /// Runs `body` under the lock, and marks the database as damaged if `body` finds damage.
    /// `MutableState` holds the fields of the store that the lock protects.
    func recordingDamage<T: Sendable>(_ body: (inout MutableState) throws(DiskError) -> T) throws(DiskError) -> T {
        try locked { mutable throws(DiskError) in
            do throws(DiskError) { return try body(&mutable) } catch {
                if case .damaged = error { try recordDamage() }
                throw error
            }
        }
    }

    /// Marks the database as damaged. If even that cannot be written, the next start finds the damage itself.
    func recordDamage() throws(DiskError) {
        do throws(DiskError) { try storeCondition(database.isUnreadable ? .unreadable : .corrupt) } catch {
            guard case .damaged = error else { throw error }
        }
    }

    /// Durably marks the state as wrong, although its checksums may match. After this, a restarted member does not use
    /// the state until `install` has replaced it.
    package func distrust() throws(DiskError) {
        try locked { _ throws(DiskError) in
            try recordDamage()
            try database.checkpoint()
        }
    }

    /// Like `recordingDamage`, for code that reads history. There are two kinds of damage:
    /// - A page cannot be read. The database stays in use, because the error may be temporary and the current state
    ///   does not depend on history. The next start then checks all history.
    /// - A row was altered. The database is marked as damaged at once.
    func recordingHistoryDamage<T: Sendable>(_ body: (inout MutableState) throws(DiskError) -> T) throws(DiskError) -> T
    {
        try locked { mutable throws(DiskError) in
            // Clear the flag for the duration of `body`. If it is set afterwards, `body` hit an unreadable page; if it
            // is still clear, the damage is an altered row. An earlier true value is restored on return.
            let wasUnreadable = database.isUnreadable
            database.isUnreadable = false
            defer { if wasUnreadable { database.isUnreadable = true } }
            do throws(DiskError) { return try body(&mutable) } catch {
                guard case .damaged = error else { throw error }
                guard !database.isUnreadable else {
                    try recordUnreadableHistory()
                    throw error
                }
                // The row was altered. Restore the flag first, because `recordDamage` chooses the condition by it.
                database.isUnreadable = wasUnreadable
                try recordDamage()
                throw error
            }
        }
    }

    /// Records that the history is unreadable, unless worse damage is already recorded.
    private func recordUnreadableHistory() throws(DiskError) {
        do throws(DiskError) {
            if try storedCondition() == .intact { try storeCondition(.historyUnreadable) }
        } catch {
            switch error {
            case .damaged, .full: return
            default: throw error
            }
        }
    }

    /// Reads every page and every row of history, and sets the condition to `intact` if that succeeds. Throws
    /// `.damaged` if a part is missing or still unreadable.
    func verifyHistory(_ counters: StateCounters) throws(DiskError) {
        let check = try database.prepare("PRAGMA quick_check(1)")
        defer { check.reset() }
        guard try check.step(), check.bytes(0) == Array("ok".utf8) else {
            database.isUnreadable = true
            throw .damaged("state.sqlite: some of it cannot be read")
        }
        check.reset()
        var last: Revision?
        while let items = try historyBatch(after: last, counters.revision) {
            guard let first = items.first, last.map({ $0.next == first.revision }) ?? true else {
                throw .damaged("state.sqlite: a part of its history is missing")
            }
            last = items.last?.revision
        }
        guard last.map({ $0 == counters.revision }) ?? true else {
            throw .damaged("state.sqlite: the end of its history is missing")
        }
        // The table of revision times is read only to check that it is readable.
        _ = try times(after: .zero)
        do throws(DiskError) { try storeCondition(.intact) } catch {
            // The disk is full, so the condition stays and the next start repeats this check.
            guard case .full = error else { throw error }
        }
    }

    private func historyBatch(after last: Revision?, _ through: Revision) throws(DiskError) -> [RevisionEvents]? {
        let items = try history(after: last ?? .zero, through: through)
        return items.isEmpty ? nil : items
    }

    /// A description of the damage if a page of the file could not be read, otherwise nil. Such a file cannot be
    /// overwritten and must be moved aside.
    var unreadableReason: String? {
        mutable.withLock { database.isUnreadable ? $0.damage ?? "state.sqlite cannot be read" : nil }
    }

    /// Remembers damage that was found at startup, so that `install` rebuilds the file instead of replacing its rows.
    func requireRebuild(_ text: String) { mutable.withLock { $0.damage = text } }

    /// Writes the current member list (`mutable.currentMembers`) to its separate file, unless the file already has it.
    /// Call this before removing log entries that change the membership.
    func saveMembersCopy(_ mutable: inout MutableState) throws(DiskError) {
        guard let members, let currentMembers = mutable.currentMembers, currentMembers != mutable.savedMembers else {
            return
        }
        try members.write(currentMembers.encode())
        mutable.savedMembers = currentMembers
    }

    /// The copy of the membership; nil if there is none, or if it belongs to another cluster.
    package func copiedMembers() -> MembersCopy? {
        members.flatMap { MembersCopy($0, cluster: cluster) }
    }

    func storeCondition(_ condition: Condition) throws(DiskError) {
        try database.execute("PRAGMA user_version = \(condition.rawValue)")
    }

    /// Reads the stored condition. A value that this program does not know counts as `corrupt`.
    func storedCondition() throws(DiskError) -> Condition {
        let version = try database.prepare("PRAGMA user_version")
        defer { version.reset() }
        return try version.step() ? Condition(rawValue: version.integer(0)) ?? .corrupt : .intact
    }

    /// Builds a new database in memory, and overwrites all pages of the file with it in one transaction.
    func rebuild(_ state: StateMachine, _ configuration: Configuration) throws(DiskError) {
        let rebuilt = try StateStore(path: ":memory:", cluster: cluster)
        try rebuilt.install(state, configuration)
        try database.overwrite(with: rebuilt.database)
    }
}

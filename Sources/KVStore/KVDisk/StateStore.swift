// The applied state on disk, in SQLite: records, retained history, leases, sessions, members and the applied log index.
// The index is always written in the same transaction as its effects. Changes are written in batches and synced only by
// checkpoints. After a power cut the lost ones are replayed from the Raft log, which is never compacted beyond a
// checkpoint.
//
// A write appends to the history at once, but updates the table of current records only now and then. That update is
// called "folding"; see `StateStore+Folding.swift`.
import KVCore
import Raft
import Synchronization

/// The state database of one replica. Both the log's thread and the state's thread may call it, because each operation
/// holds a lock.
package final class StateStore: Sendable {
    /// The mutable fields, which the lock protects.
    struct MutableState {
        /// The log index up to which changes have been written, synced or not.
        var applied = LogIndex.zero
        /// The newest compaction that this store was told of, stored or not.
        var compactRevision: Revision = .zero
        /// The revision below which all history rows have been deleted.
        var trimmed: Revision = .zero
        /// Rows below this revision are hidden from readers, because they may be thin.
        var firstReadable: Revision = .zero
        /// The changes that wait for disk space.
        var backlog: StateChanges?
        /// See `SpaceNeeds.isUrgent`.
        var isUrgent: Bool = false
        /// Free pages are being returned to the file system.
        var isShrinking: Bool = false
        /// The changes that the table of current records still lacks.
        var folding = Folding()
        /// Why the database counts as damaged.
        var damage: String?
        /// The database schema as it was found at startup.
        var schema = Schema()
        /// The member list as of the last write.
        var currentMembers: MembersCopy?
        /// The member list as it is stored in the separate file.
        var savedMembers: MembersCopy?
    }
    /// The version of the row format. Format 2 lets the table of records lag behind the history, 3 adds checksums, 4
    /// splits large revisions into several rows, and 5 stores the cluster ID.
    static let format: Int64 = 5
    /// The format of a database with users and roles, which earlier programs must refuse.
    static let formatWithAuth: Int64 = 6
    /// The formats that this program can read.
    static let formats: ClosedRange<Int64> = 1...6
    /// Replaced only under the lock, by `rewrite`.
    nonisolated(unsafe) var database: Database
    let mutable = Mutex(MutableState())
    /// The free bytes inside the database file as of the last write. Deleted and compacted rows leave this space.
    let reusable = Atomic<Int>(0)
    let readers: Mutex<Readers> = Mutex(Readers())

    /// The cluster that the state belongs to; nil if it is not known here. It is written with the state and compared at
    /// startup.
    let cluster: UInt64?
    /// The storage for the copy of the member list; nil if no copy is kept.
    let members: (any MembersMedium)?
    /// Called periodically while the database is loaded. Loading is cancelled when it returns false.
    let shouldContinue: @Sendable () -> Bool

    /// Opens the database. Throws `.damaged` if the file is not a database at all. In simulations, `vfs` names the
    /// SQLite VFS that simulates the files.
    package init(
        path: String, vfs: String? = nil, cluster: UInt64? = nil, members: (any MembersMedium)? = nil,
        sizes: StepSizes = StepSizes(), shouldContinue: @escaping @Sendable () -> Bool = { true }
    ) throws(DiskError) {
        self.shouldContinue = shouldContinue
        self.cluster = cluster
        self.members = members
        database = try Database(path: path, durability: .normal, vfs: vfs, sizes: sizes)
        let schema = try Self.prepareTables(database)
        mutable.withLock { $0.schema = schema }
    }

    /// Opens the database. If the file is not a usable database, calls `setAside` and returns a new store that is
    /// marked as damaged until `install` fills it.
    package static func open(
        path: String, vfs: String? = nil, cluster: UInt64? = nil, members: (any MembersMedium)? = nil,
        sizes: StepSizes = StepSizes(), setAside: () throws(DiskError) -> Void
    ) throws(DiskError) -> StateStore {
        let opened = try openOrPlaceholder(path: path, vfs: vfs, cluster: cluster, members: members, sizes: sizes)
        guard let damage = opened.unreadableReason else { return opened }
        try setAside()
        let store = try StateStore(path: path, vfs: vfs, cluster: cluster, members: members, sizes: sizes)
        store.requireRebuild(damage)
        return store
    }

    /// Opens the database. If the file is not a usable database, leaves it untouched and returns an empty in-memory
    /// store. The caller can then find out whether this member can get its state elsewhere.
    static func openOrPlaceholder(
        path: String, vfs: String? = nil, cluster: UInt64?, members: (any MembersMedium)?,
        sizes: StepSizes = StepSizes(), shouldContinue: @escaping @Sendable () -> Bool = { true }
    ) throws(DiskError) -> StateStore {
        var damage = ""
        // Tried twice, because a read error may be temporary.
        for _ in 0..<2 {
            do throws(DiskError) {
                return try StateStore(
                    path: path, vfs: vfs, cluster: cluster, members: members, sizes: sizes,
                    shouldContinue: shouldContinue)
            } catch {
                guard case .damaged(let text) = error else { throw error }
                damage = text
            }
        }
        let store = try StateStore(path: ":memory:", cluster: cluster, members: members)
        store.requireRebuild(damage)
        store.database.isUnreadable = true
        return store
    }

    /// Writes the changes, which take effect together. Changes that are older than the stored state are ignored,
    /// because a snapshot has overtaken them. Changes that would leave a gap are refused. After `.full` the store keeps
    /// them, and the next call writes them with its own, which may be the same.
    package func write(_ changes: StateChanges) throws(DiskError) {
        try recordingDamage { mutable throws(DiskError) in
            guard changes.counters.applied.index > mutable.applied else { return }
            // `changes.after` is the applied index that the changes build on.
            guard changes.after <= mutable.backlog?.counters.applied.index ?? mutable.applied else {
                throw .failed("state.sqlite: changes after \(changes.after) do not follow on \(mutable.applied)")
            }
            if mutable.backlog?.append(changes) == nil { mutable.backlog = changes }
            mutable.compactRevision = max(mutable.compactRevision, changes.counters.compactRevision)
            let writtenBefore: Int = readers.withLock { $0.writtenBytes }
            try writeBacklog(&mutable)
            // Deleting twice as much as was written keeps up with any rate of writes.
            let trimBytes: Int = 2 * (readers.withLock { $0.writtenBytes } - writtenBefore)
            try unlessFull { () throws(DiskError) in try foldIfDue(&mutable) }
            try unlessFull { () throws(DiskError) in
                try trimHistory(bytes: max(trimBytes, database.sizes.smallStepBytes), &mutable)
            }
            try finishWork()
        }
    }

    /// Syncs everything that was written, and returns the applied index.
    package func checkpoint() throws(DiskError) -> LogIndex {
        try locked { mutable throws(DiskError) in
            try saveMembersCopy(&mutable)
            try database.checkpoint()
            return mutable.applied
        }
    }

    /// Replaces the whole state and syncs it. A damaged database is rebuilt from scratch.
    package func install(_ state: StateMachine, _ configuration: Configuration) throws(DiskError) {
        try recordingDamage { mutable throws(DiskError) in
            if mutable.damage != nil {
                try rebuild(state, configuration)
            } else {
                do throws(DiskError) {
                    try dropLargeHistory(&mutable)
                    try replaceRows(state, configuration)
                } catch {
                    guard case .damaged = error else { throw error }
                    try rebuild(state, configuration)
                }
            }
            let savedMembers = mutable.savedMembers
            mutable = MutableState(applied: state.appliedIndex, folding: Folding(through: state.revision))
            mutable.compactRevision = state.compactRevision
            (mutable.currentMembers, mutable.savedMembers) = (
                makeMembersCopy(configuration, state.sortedMembers), savedMembers
            )
            try database.checkpoint()
            try saveMembersCopy(&mutable)
        }
    }

    private func replaceRows(_ state: StateMachine, _ configuration: Configuration) throws(DiskError) {
        try database.step { () throws(DiskError) in
            for table in ["current", "history", "more", "leases", "sessions", "times"] {
                try database.execute("DELETE FROM \(table)")
            }
            try writeAll(state)
            try writeMeta(state.counters, state.stateHash, configuration, state.sortedMembers)
            try writeFoldedRevision(state.revision)
            try storeCondition(.intact)
            return 0
        }
    }

    /// Runs `body` under the lock. The error travels in a `Result`, to keep its type.
    func locked<T: Sendable>(_ body: (inout MutableState) throws(DiskError) -> T) throws(DiskError) -> T {
        let result: Result<T, DiskError> = mutable.withLock { mutable in
            do throws(DiskError) { return .success(try body(&mutable)) } catch { return .failure(error) }
        }
        return try result.get()
    }

    /// Initializes a new store with its first configuration.
    func create(_ configuration: Configuration) throws(DiskError) {
        try database.transaction { () throws(DiskError) in
            try writeMeta(StateCounters(), nil, configuration, [])
            try writeFoldedRevision(StateCounters().revision)
        }
        try database.checkpoint()
        try locked { mutable throws(DiskError) in
            mutable.currentMembers = makeMembersCopy(configuration, [])
            try saveMembersCopy(&mutable)
        }
    }

    func makeMembersCopy(_ configuration: Configuration, _ members: [Member]) -> MembersCopy {
        MembersCopy(cluster: cluster, configuration: configuration, members: members)
    }
}

// MARK: Writing

extension StateStore {
    /// The first part of a revision, which is a row of `history`, or a further one, which is a row of `more`.
    private typealias HistoryRow = (part: Int, item: RevisionEvents)

    /// Stores the changes so that `reserveBytes` remain, and clears the backlog. Large changes take several steps, and
    /// only the last has their first revision and the applied index. Until then the other rows lie behind a gap, where
    /// no start reads them.
    func store(_ changes: StateChanges, leaving reserveBytes: Int, _ mutable: inout MutableState) throws(DiskError) {
        try deleteHistory(mutable.folding.writtenRevision.next..<Revision(.max))
        let bytes: Int = changes.events.reduce(0) { $0 + $1.bytes }
        var rows: ArraySlice<HistoryRow> = historyRows(changes.events)[...]
        var lastRow: HistoryRow?
        if bytes > (database.isShortOfSpace ? database.sizes.smallStepBytes : database.sizes.stepBytes) {
            // Steps that cannot be completed would only fill the disk.
            let valueBytes: Int = changes.events.lazy.flatMap(\.events).reduce(0) {
                $0 + $1.current.value.count + ($1.previous?.value.count ?? 0)
            }
            try database.requireRoom(forBytes: valueBytes + reserveBytes)
            lastRow = rows.popFirst()
        }
        var isStored: Bool = false
        while !isStored {
            var rest: ArraySlice<HistoryRow> = []
            try database.step { () throws(DiskError) in
                rest = rows
                while let row = rest.popFirst() {
                    try write(row)
                    isStored = lastRow == nil || !database.isStepFull
                    guard isStored else { return reserveBytes }
                }
                if let lastRow { try write(lastRow) }
                try writeAllButHistory(changes)
                isStored = true
                return reserveBytes
            }
            rows = rest
        }
        (mutable.applied, mutable.backlog) = (changes.counters.applied.index, nil)
        mutable.currentMembers = makeMembersCopy(changes.configuration, changes.members)
        mutable.folding.add(changes.events, through: changes.counters.revision)
        readers.withLock { $0.writtenBytes += bytes }
    }

    private func writeAllButHistory(_ changes: StateChanges) throws(DiskError) {
        for (id, lease) in changes.leases { try write(id, lease) }
        for (client, session) in changes.sessions { try write(client, session) }
        try writeMeta(changes.counters, changes.hash, changes.configuration, changes.members)
        try write(changes.times, compacted: changes.counters.compactRevision)
    }

    private func historyRows(_ items: [RevisionEvents]) -> [HistoryRow] {
        var rows: [HistoryRow] = []
        rows.reserveCapacity(items.count)
        for item in items {
            for (number, part) in item.parts(bytesMax: database.sizes.rowBytesMax).enumerated() {
                rows.append((number, part))
            }
        }
        return rows
    }

    private func write(_ row: HistoryRow) throws(DiskError) {
        guard row.part > 0 else {
            return try database.prepare("INSERT OR REPLACE INTO history(revision, events) VALUES(?1, ?2)")
                .bind(1, row.item.revision.rawValue).bind(2, encodeRow(row.item)).run()
        }
        try database.prepare("INSERT OR REPLACE INTO more(revision, part, events) VALUES(?1, ?2, ?3)")
            .bind(1, row.item.revision.rawValue).bind(2, Int64(row.part)).bind(3, encodeRow(row.item)).run()
    }

    private func encodeRow(_ part: RevisionEvents) -> [UInt8] {
        var writer = ByteWriter(capacity: part.bytes)
        writer.put(part)
        writer.put(fixed: Self.checksum([writer.bytes]))
        return writer.bytes
    }

    /// Stores a lease, or deletes it if `lease` is nil.
    private func write(_ id: LeaseID, _ lease: Lease?) throws(DiskError) {
        guard let lease else {
            return try database.prepare("DELETE FROM leases WHERE id = ?1").bind(1, id.rawValue).run()
        }
        var writer = ByteWriter()
        writer.put(lease)
        try database.prepare("INSERT OR REPLACE INTO leases(id, lease) VALUES(?1, ?2)").bind(1, id.rawValue)
            .bind(2, writer.bytes).run()
    }

    /// Stores a client's session, or deletes it if `session` is nil.
    private func write(_ client: ClientID, _ session: Session?) throws(DiskError) {
        guard let session else {
            return try database.prepare("DELETE FROM sessions WHERE client = ?1").bind(1, bits: client.rawValue).run()
        }
        var writer = ByteWriter()
        writer.put(session)
        try database.prepare("INSERT OR REPLACE INTO sessions(client, session) VALUES(?1, ?2)").bind(
            1, bits: client.rawValue
        )
        .bind(2, writer.bytes).run()
    }

    /// Writes the single row of `meta`. `hash` is the state's hash, which is verified at startup; nil for a new store.
    private func writeMeta(
        _ counters: StateCounters, _ hash: UInt64?, _ configuration: Configuration, _ members: [Member]
    )
        throws(DiskError)
    {
        var writer = ByteWriter()
        writer.put(counters)
        writer.put(byte: counters.clusterVersion)
        writer.put(optional: hash) { $0.put(fixed: $1) }
        writer.put(optional: cluster) { $0.put(fixed: $1) }
        if let auth = counters.auth { writer.put(auth: auth) }
        let format = counters.auth == nil ? Self.format : Self.formatWithAuth
        var memberList = ByteWriter()
        memberList.put(list: members) { $0.put($1) }
        let encodedConfiguration = configuration.voters.isEmpty ? [] : configuration.encode()
        writer.put(fixed: Self.checksum([writer.bytes, encodedConfiguration, memberList.bytes]))
        try database.prepare(
            "INSERT OR REPLACE INTO meta(id, format, counters, configuration, members) "
                + "VALUES(0, \(format), ?1, ?2, ?3)"
        ).bind(1, writer.bytes).bind(2, encodedConfiguration).bind(3, memberList.bytes).run()
    }

    private func writeAll(_ state: StateMachine) throws(DiskError) {
        var failure: DiskError?
        state.view.forEach(.all) { record in
            do throws(DiskError) { try write(record) } catch { failure = error }
            return failure == nil
        }
        if let failure { throw failure }
        for row in historyRows(state.history) { try write(row) }
        for lease in state.leases.sorted { try write(lease.id, lease) }
        for session in state.sessions.sorted { try write(session.client, session) }
    }
}

// Loads the state database at startup and verifies its checksums. Damage is reported to the caller, so that the state
// can be fetched from another member. A database of another cluster or of a newer version of Tern is refused.
import KVCore
import Raft
import Synchronization

extension StateStore {
    /// The result of reading the database.
    enum LoadResult {
        /// Nothing was ever written.
        case empty
        /// The state is intact.
        case intact(StateMachine, Configuration)
        /// The applied index and the members are known, but other parts are damaged. The text describes the damage.
        case damaged(String, StateMachine, Configuration)
        /// No part of the database can be trusted. The text describes the damage.
        case unusable(String)
    }

    /// Reads the whole database. Damage is returned as a result; only other errors are thrown.
    func load() throws(DiskError) -> LoadResult {
        let result: LoadResult
        do throws(DiskError) { result = try read() } catch {
            guard case .damaged(let text) = error else { throw error }
            result = .unusable(text)
        }
        // The copy of the member list that is kept in a separate file.
        let savedMembers = copiedMembers()
        mutable.withLock { mutable in
            switch result {
            case .empty: break
            case .intact(let state, let configuration):
                mutable.currentMembers = makeMembersCopy(configuration, state.sortedMembers)
                mutable.savedMembers = savedMembers
            case .damaged(let text, let state, _): mutable = MutableState(applied: state.appliedIndex, damage: text)
            case .unusable(let text): mutable = MutableState(damage: text)
            }
        }
        return result
    }

    /// Reads and verifies the database. `format` is the version of the row format; `StateStore.format` lists them.
    private func read() throws(DiskError) -> LoadResult {
        let (damage, schema) = mutable.withLock { ($0.damage, $0.schema) }
        if let damage { return .unusable(damage) }
        // The recorded damage is checked first: an unreadable file would also fail the checks below, in many ways.
        let condition = try storedCondition()
        if condition == .unreadable { database.isUnreadable = true }
        if let name = schema.altered { return .unusable("state.sqlite: the schema of its table \(name) was altered") }
        guard !schema.missing.contains("meta") || schema.isNew else {
            return .unusable("state.sqlite: a table is gone")
        }
        let meta = try database.prepare("SELECT format, counters, configuration, members FROM meta WHERE id = 0")
        defer { meta.reset() }
        guard try meta.step() else {
            return try isEmpty() ? .empty : .unusable("state.sqlite: its applied index is missing")
        }
        let format = meta.integer(0)
        guard format <= Self.formats.upperBound else {
            throw .failed("state.sqlite has format \(format), this program knows \(Self.formats)")
        }
        guard Self.formats.contains(format) else { throw .damaged("state.sqlite has no format") }
        // Earlier formats had fewer tables.
        if format > 3, let name = schema.missing.first { return .unusable("state.sqlite: its table \(name) is gone") }
        if !schema.missing.isEmpty { try Self.makeTables(database) }
        let metadata = try decodeMetadata(of: meta, format)
        do throws(DiskError) {
            let state = try loadState(metadata.counters, metadata.members, isFormat1: format == 1)
            guard condition == .intact || condition == .historyUnreadable else {
                return .damaged("state.sqlite: damage was found before", state, metadata.configuration)
            }
            guard metadata.hash.map({ $0 == state.stateHash }) ?? true else {
                return .damaged("state.sqlite: its keys do not match their hash", state, metadata.configuration)
            }
            if condition == .historyUnreadable { try verifyHistory(metadata.counters) }
            return .intact(state, metadata.configuration)
        } catch {
            guard case .damaged(let text) = error else { throw error }
            return .damaged(text, StateMachine(metadata.counters, metadata.members), metadata.configuration)
        }
    }

    /// The contents of the `meta` row: the applied index and other counters, the state's hash, and the members.
    private struct Metadata {
        var counters: StateCounters
        /// Nil in a new database, and if a build before `41be169d` wrote the row.
        var hash: UInt64?
        var members: [Member]
        var configuration: Configuration
    }

    /// Decodes the `meta` row, whose columns are: 0 format, 1 counters, 2 Raft configuration, 3 members.
    private func decodeMetadata(of meta: Statement, _ format: Int64) throws(DiskError) -> Metadata {
        let encodedCounters = try verifiedCounters(of: meta, hasChecksum: format > 2)
        let (counters, hash, storedCluster) = try decode(encodedCounters) { (r: inout ByteReader) throws(DecodeError) in
            try r.countersHashAndCluster()
        }
        if let cluster, let storedCluster, storedCluster != cluster {
            throw .failed(
                "state.sqlite belongs to cluster \(String(storedCluster, radix: 16)), this member to "
                    + "\(String(cluster, radix: 16)): put back its own, or remove the member and let it join anew")
        }
        let members = try decode(meta.bytes(3)) { (r: inout ByteReader) throws(DecodeError) in
            try r.list { (r: inout ByteReader) throws(DecodeError) in try r.member() }
        }
        let configuration = meta.bytes(2).isEmpty ? Configuration.empty : Configuration(decoding: meta.bytes(2))
        guard let configuration, counters.isPlausible else { throw .damaged("state.sqlite: configuration") }
        return Metadata(counters: counters, hash: hash, members: members, configuration: configuration)
    }

    private func loadState(
        _ counters: StateCounters, _ members: [Member], isFormat1: Bool
    ) throws(DiskError) -> StateMachine {
        var builder = OrderedTreeBuilder()
        try forEachRow(
            "SELECT record FROM current ORDER BY key", { (r: inout ByteReader) throws(DecodeError) in try r.record() }
        ) {
            builder.append($0)
        }
        guard var records = builder.finish() else { throw .damaged("state.sqlite: keys out of order") }
        // The table `current` lags behind the history, so the newer revisions are applied to its records.
        let (folding, firstReadable) = try replay(onto: &records, counters, isFormat1: isFormat1)
        var leases: [Lease] = []
        try forEachRow(
            "SELECT lease FROM leases ORDER BY id", { (r: inout ByteReader) throws(DecodeError) in try r.lease() }
        ) {
            leases.append($0)
        }
        var sessions: [Session] = []
        try forEachRow("SELECT session FROM sessions", { (r: inout ByteReader) throws(DecodeError) in try r.session() })
        {
            sessions.append($0)
        }
        let history = try loadHistory(firstReadable, counters.revision)
        mutable.withLock {
            $0 = MutableState(
                applied: counters.applied.index, compactRevision: counters.compactRevision,
                firstReadable: firstReadable, folding: folding)
        }
        var state = StateMachine(
            counters: counters, records: records, leases: leases, sessions: sessions, members: members, history: history
        )
        // Measuring the history would read all of it. This estimate is too large by the overhead of the pages.
        let use: PageUse = try database.pageUse()
        state.countStoredHistory(bytes: use.usedBytes - state.stateBytes - state.historySizes.bytes)
        reusable.store(use.freeBytes, ordering: .relaxed)
        return state
    }

    /// Reads the newest revisions, as many as the in-memory window of recent changes holds. Returns them oldest first.
    private func loadHistory(_ oldest: Revision, _ last: Revision) throws(DiskError) -> [RevisionEvents] {
        let first = max(oldest.rawValue, last.rawValue &- Int64(EventWindow.revisionsMaxDefault))
        let newest = try database.prepare(
            "SELECT events FROM history WHERE revision BETWEEN ?1 AND ?2 ORDER BY revision DESC")
        try newest.bind(1, first).bind(2, last.rawValue)
        defer { newest.reset() }
        var history: [RevisionEvents] = []
        var bytes = 0
        let parts = try HistoryParts(self)
        // Revisions that do not fit into the window are not read.
        while bytes <= EventWindow.bytesMaxDefault, try newest.step() {
            let item = try parts.assemble(try revisionEvents(newest.bytes(0)))
            bytes += item.bytes
            history.append(item)
        }
        return history.reversed()
    }

    /// The encoded counters from the `meta` row. If the row has a checksum, the whole row is verified.
    /// The checksum is the last 8 bytes of the counters column.
    private func verifiedCounters(of meta: Statement, hasChecksum: Bool) throws(DiskError) -> [UInt8] {
        let bytes = meta.bytes(1)
        guard hasChecksum else { return bytes }
        let encodedCounters = Array(bytes.dropLast(8))
        var expected = ByteWriter()
        expected.put(fixed: Self.checksum([encodedCounters, meta.bytes(2), meta.bytes(3)]))
        guard expected.bytes == Array(bytes.suffix(8)) else {
            throw .damaged("state.sqlite: its applied index or its members do not match their checksum")
        }
        return encodedCounters
    }

    /// Runs a query, decodes the first column of each row and passes it to `body`.
    private func forEachRow<T>(
        _ sql: String, _ decodeRow: (inout ByteReader) throws(DecodeError) -> T, _ body: (T) -> Void
    ) throws(DiskError) {
        let statement = try database.prepare(sql)
        defer { statement.reset() }
        var count = 0
        while try statement.step() {
            body(try decode(statement.bytes(0), decodeRow))
            count += 1
            if count % Self.rowsPerCancellationCheck == 0, !shouldContinue() {
                throw .failed("reading state.sqlite was cancelled")
            }
        }
    }

    /// The number of rows between two calls of `shouldContinue`.
    private static var rowsPerCancellationCheck: Int { 1024 }

    /// Decodes a whole row. Malformed or left-over bytes count as damage.
    func decode<T>(
        _ bytes: [UInt8], _ decodeRow: (inout ByteReader) throws(DecodeError) -> T
    ) throws(DiskError) -> T {
        var reader = ByteReader(bytes)
        do throws(DecodeError) {
            let value = try decodeRow(&reader)
            guard reader.isAtEnd else { throw DecodeError() }
            return value
        } catch { throw .damaged("state.sqlite: a row cannot be read") }
    }
}

extension ByteReader {
    /// Decodes the counters, the hash and the cluster ID. Builds before `41be169d` may omit the last two.
    fileprivate mutating func countersHashAndCluster() throws(DecodeError) -> (StateCounters, UInt64?, UInt64?) {
        var counters = try stateCounters()
        guard !isAtEnd else { return (counters, nil, nil) }
        counters.clusterVersion = try byte()
        let hash = try optional { (r: inout ByteReader) throws(DecodeError) in try r.fixed() }
        guard !isAtEnd else { return (counters, hash, nil) }
        let cluster = try optional { (r: inout ByteReader) throws(DecodeError) in try r.fixed() }
        if !isAtEnd { counters.auth = try authRecord() }
        return (counters, hash, cluster)
    }
}

extension StateMachine {
    /// A state with only the counters and the members.
    init(_ counters: StateCounters, _ members: [Member]) {
        self.init(
            counters: counters, records: OrderedTree(), leases: [], sessions: [], members: members, history: [])
    }
}

// The SQL schema of the state database. It is verified at startup, so that a missing or altered table is found before
// the first write. Tables that the earlier formats lack are added.

extension StateStore {
    /// `meta` has the applied index and the members, `current` the latest record of each key, and `folded` the revision
    /// up to which `current` is complete. `history` has one row for each revision, continued in `more` if it is large.
    /// `times` maps revisions to wall-clock times. The SQL text is compared with the stored one, so it must not change.
    /// `sessions` has the client sessions, by which a repeated proposal is executed only once.
    private static let tables: [(name: String, body: String)] = [
        (
            "meta",
            """
            meta(
              id INTEGER PRIMARY KEY CHECK(id = 0), format INTEGER NOT NULL, counters BLOB NOT NULL,
              configuration BLOB NOT NULL, members BLOB NOT NULL)
            """
        ),
        ("current", "current(key BLOB PRIMARY KEY, record BLOB NOT NULL) WITHOUT ROWID"),
        ("folded", "folded(id INTEGER PRIMARY KEY CHECK(id = 0), revision INTEGER NOT NULL)"),
        ("history", "history(revision INTEGER PRIMARY KEY, events BLOB NOT NULL)"),
        (
            "more",
            """
            more(
              revision INTEGER NOT NULL, part INTEGER NOT NULL, events BLOB NOT NULL, PRIMARY KEY(revision, part))
            """
        ),
        ("leases", "leases(id INTEGER PRIMARY KEY, lease BLOB NOT NULL)"),
        ("sessions", "sessions(client INTEGER PRIMARY KEY, session BLOB NOT NULL)"),
        ("times", "times(revision INTEGER PRIMARY KEY, unix_ms INTEGER NOT NULL)")
    ]

    /// The result of comparing the database's tables with the expected ones.
    struct Schema {
        /// A table that differs from the one that this program makes.
        var altered: String?
        /// The missing tables; in a new database all of them.
        var missing: [String] = []
        var isNew: Bool { missing.count == StateStore.tables.count }
    }

    /// Creates the tables of a new database. For an existing one, reports which are missing or altered.
    static func prepareTables(_ database: Database) throws(DiskError) -> Schema {
        let statement = try database.prepare("SELECT name, sql FROM sqlite_master WHERE type = 'table'")
        var sqlByName: [[UInt8]: [UInt8]] = [:]
        while try statement.step() { sqlByName[statement.bytes(0)] = statement.bytes(1) }
        statement.reset()
        var schema = Schema()
        for table in tables {
            guard let sql = sqlByName[Array(table.name.utf8)] else {
                schema.missing.append(table.name)
                continue
            }
            if sql != Array("CREATE TABLE \(table.body)".utf8) { schema.altered = table.name }
        }
        guard schema.altered == nil else { return schema }
        // The file was opened for writing, so only a damaged header makes SQLite call it read-only.
        if !schema.isNew, database.isReadOnly { throw .damaged("state.sqlite: its header is damaged") }
        if schema.isNew { try makeTables(database) }
        return schema
    }

    /// Creates the missing tables in one transaction, so that a crash during the first start leaves all or none.
    static func makeTables(_ database: Database) throws(DiskError) {
        try database.transaction { () throws(DiskError) in
            for table in tables { try database.execute("CREATE TABLE IF NOT EXISTS \(table.body)") }
        }
    }

    /// Whether all tables are empty, as they are if the first start was interrupted.
    func isEmpty() throws(DiskError) -> Bool {
        for table in Self.tables {
            let probe = try database.prepare("SELECT 1 FROM \(table.name) LIMIT 1")
            defer { probe.reset() }
            if try probe.step() { return false }
        }
        return true
    }
}

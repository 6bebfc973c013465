// A wrapper around one SQLite connection and its prepared statements; no other code calls SQLite. Its owner must use it
// from one thread at a time. Every unexpected result is thrown with SQLite's message; nothing is retried or ignored.
import CSQLite
import Glibc

/// A failed disk operation. After a failed save the caller must not continue as if it had been saved.
package enum DiskError: Error, Hashable, Sendable, CustomStringConvertible {
    /// The disk is full. The transaction was rolled back and may be retried.
    case full(String)
    /// Stored data is corrupt or unreadable.
    case damaged(String)
    case failed(String)
    /// Another process is using the file or directory.
    case locked(String)

    package var description: String {
        switch self {
        case .full(let text): "disk full: \(text)"
        case .damaged(let text): "damaged: \(text)"
        case .failed(let text): "disk error: \(text)"
        case .locked(let text): "locked: \(text)"
        }
    }
}

/// SQLite's extended result codes `SQLITE_IOERR_*`. Swift does not import their C macros.
enum SQLiteIOError {
    static let read: Int32 = SQLITE_IOERR | (1 << 8)
    static let shortRead: Int32 = SQLITE_IOERR | (2 << 8)
    static let write: Int32 = SQLITE_IOERR | (3 << 8)
    static let data: Int32 = SQLITE_IOERR | (32 << 8)
    static let corruptFileSystem: Int32 = SQLITE_IOERR | (33 << 8)
}

/// One SQLite connection. It is `@unchecked Sendable` because its owner serializes all use with a lock.
final class Database: @unchecked Sendable {
    /// SQLite's `synchronous` setting. `full` syncs at each commit, `normal` only at checkpoints.
    enum Durability: String { case full = "FULL", normal = "NORMAL" }
    let handle: OpaquePointer
    let path: String
    let sizes: StepSizes
    /// The bytes that commits have put into the write-ahead log (WAL) since the last checkpoint.
    private(set) var walBytes: Int = 0
    /// The disk was full, and the reserves have not been whole since.
    var isShortOfSpace: Bool = false
    private var statements: [String: Statement] = [:]
    /// A write or sync failed. This is fatal for the process, because a repeated sync would report success without
    /// making the data durable.
    private var fatalFailure: String?
    /// Set when a page could not be read. SQLite reads a page before it writes it, so `overwrite` fails on this file.
    var isUnreadable = false
    private static let unreadableCodes: Set<Int32> = [
        SQLiteIOError.read, SQLiteIOError.shortRead, SQLiteIOError.data, SQLiteIOError.corruptFileSystem
    ]

    /// `vfs` names the SQLite file layer to use; nil selects `PacedFiles`, which starts writeback early.
    init(path: String, durability: Durability, vfs: String? = nil, sizes: StepSizes) throws(DiskError) {
        var opened: OpaquePointer?
        let flags = SQLITE_OPEN_READWRITE | SQLITE_OPEN_CREATE | SQLITE_OPEN_NOMUTEX
        let code = sqlite3_open_v2(path, &opened, flags, vfs ?? PacedFiles.name)
        guard let opened else { throw .failed("\(path): out of memory") }
        handle = opened
        (self.path, self.sizes) = (path, sizes)
        try check(code)
        guard !isReadOnly else { throw .failed("\(path) is read-only") }
        // If the previous process exited after a failed sync, parts of the WAL may be only in the page cache.
        try WALRewriter.run(path, vfs: vfs ?? PacedFiles.name, keptBytes: sizes.walBytesMax)
        try check(tern_sqlite_no_checkpoint_on_close(handle))
        try execute("PRAGMA locking_mode=EXCLUSIVE")
        // Only an empty file takes this setting without being rewritten.
        if try integer("PRAGMA page_count") == 0 { try execute("PRAGMA auto_vacuum=INCREMENTAL") }
        for pragma in [
            "journal_mode=WAL", "synchronous=\(durability.rawValue)", "temp_store=MEMORY", "secure_delete=ON",
            "journal_size_limit=\(sizes.walBytesMax)"
        ] { try execute("PRAGMA \(pragma)") }
        try useSteps(ofBytes: sizes.stepBytes)
        // This hook replaces SQLite's own, which would checkpoint automatically.
        sqlite3_wal_hook(
            handle,
            { context, _, _, pages in
                guard let context else { return SQLITE_OK }
                Unmanaged<Database>.fromOpaque(context).takeUnretainedValue().walBytes = Int(pages) * Database.pageBytes
                return SQLITE_OK
            }, Unmanaged.passUnretained(self).toOpaque())
    }

    deinit {
        for statement in statements.values { sqlite3_finalize(statement.handle) }
        sqlite3_close_v2(handle)
    }

    /// Whether the database is read-only. Right after opening, this reflects only the file's permissions. Once SQLite
    /// has read the file's header, a header that forbids writing counts too.
    var isReadOnly: Bool { sqlite3_db_readonly(handle, "main") == 1 }

    func execute(_ sql: String) throws(DiskError) {
        try throwIfFailed()
        try check(sqlite3_exec(handle, sql, nil, nil, nil))
    }

    private func throwIfFailed() throws(DiskError) {
        if let fatalFailure { throw .failed(fatalFailure) }
    }

    /// Returns a prepared statement, ready for binding. Statements are cached by their text.
    func prepare(_ sql: String) throws(DiskError) -> Statement {
        try throwIfFailed()
        if let cached = statements[sql] {
            cached.reset()
            return cached
        }
        var prepared: OpaquePointer?
        try check(sqlite3_prepare_v2(handle, sql, -1, &prepared, nil))
        guard let prepared else { throw .failed("\(path): no statement in \(sql)") }
        let statement = Statement(prepared, self)
        statements[sql] = statement
        return statement
    }

    /// Runs `body` in a transaction.
    func transaction(_ body: () throws(DiskError) -> Void) throws(DiskError) {
        try execute("BEGIN IMMEDIATE")
        do throws(DiskError) {
            try body()
            try execute("COMMIT")
        } catch {
            if sqlite3_get_autocommit(handle) == 0 { sqlite3_exec(handle, "ROLLBACK", nil, nil, nil) }
            throw error
        }
    }

    /// Checkpoints: moves the whole WAL into the database and syncs both. Returns the number of pages that were in the
    /// WAL.
    @discardableResult
    func checkpoint() throws(DiskError) -> Int {
        try throwIfFailed()
        var pages: Int32 = 0
        var moved: Int32 = 0
        try check(sqlite3_wal_checkpoint_v2(handle, nil, SQLITE_CHECKPOINT_PASSIVE, &pages, &moved))
        guard pages == moved else { throw .failed("\(path): checkpoint moved \(moved) of \(pages) pages") }
        walBytes = 0
        return Int(pages)
    }

    /// Overwrites this database with a copy of `other`, in one transaction. This also works if pages are corrupt.
    func overwrite(with other: Database) throws(DiskError) {
        try throwIfFailed()
        guard let copy = sqlite3_backup_init(handle, "main", other.handle, "main") else {
            try check(sqlite3_errcode(handle))
            throw .failed("\(path): cannot be replaced")
        }
        let stepCode = sqlite3_backup_step(copy, -1)  // -1 copies all pages.
        try check(sqlite3_backup_finish(copy))
        guard stepCode == SQLITE_DONE else { throw .failed("\(path): was not replaced: \(stepCode)") }
    }

    /// Throws the `DiskError` that corresponds to a SQLite result code, unless the code means success.
    func check(_ code: Int32) throws(DiskError) {
        switch code {
        case SQLITE_OK, SQLITE_ROW, SQLITE_DONE: return
        default: break
        }
        let text =
            "\(path): \(String(cString: sqlite3_errmsg(handle))) (\(sqlite3_extended_errcode(handle)), errno \(errno))"
        // The low byte is the primary result code.
        switch code & 0xff {
        case SQLITE_FULL: throw .full(text)
        case SQLITE_IOERR where Self.unreadableCodes.contains(sqlite3_extended_errcode(handle)):
            isUnreadable = true
            throw .damaged(text)
        // An exceeded quota counts as a full disk, not as a disk failure.
        case SQLITE_IOERR where [EDQUOT, ENOSPC].contains(sqlite3_system_errno(handle)): throw .full(text)
        // The statements fit the tables as this program makes them, so these errors mean that the tables were altered.
        case SQLITE_CORRUPT, SQLITE_NOTADB, SQLITE_ERROR, SQLITE_READONLY, SQLITE_SCHEMA, SQLITE_TOOBIG,
            SQLITE_CONSTRAINT, SQLITE_MISMATCH, SQLITE_FORMAT:
            throw .damaged(text)
        case SQLITE_BUSY, SQLITE_LOCKED: throw .locked(text)
        case SQLITE_IOERR:
            fatalFailure = text
            throw .failed(text)
        default: throw .failed(text)
        }
    }
}

/// A prepared statement of one database. As in SQLite, parameter positions start at 1 and result columns at 0.
final class Statement {
    let handle: OpaquePointer
    private unowned let database: Database

    init(_ handle: OpaquePointer, _ database: Database) {
        self.handle = handle
        self.database = database
    }

    func reset() { sqlite3_reset(handle) }

    @discardableResult
    func bind(_ position: Int32, _ value: Int64?) throws(DiskError) -> Statement {
        try database.check(
            value.map { sqlite3_bind_int64(handle, position, $0) } ?? sqlite3_bind_null(handle, position))
        return self
    }

    /// Binds the bits of an unsigned number; `unsigned` reads it back.
    @discardableResult
    func bind(_ position: Int32, bits value: UInt64?) throws(DiskError) -> Statement {
        try bind(position, value.map { Int64(bitPattern: $0) })
    }

    @discardableResult
    func bind(_ position: Int32, _ bytes: [UInt8]) throws(DiskError) -> Statement {
        guard bytes.count <= Int(Int32.max) else { throw .failed("\(bytes.count) bytes in one column") }
        let code = bytes.withUnsafeBytes { tern_sqlite_bind_blob(handle, position, $0.baseAddress, Int32($0.count)) }
        try database.check(code)
        return self
    }

    /// Advances to the next row; returns false if there is none.
    func step() throws(DiskError) -> Bool {
        let code = sqlite3_step(handle)
        try database.check(code)
        return code == SQLITE_ROW
    }

    func run() throws(DiskError) {
        defer { reset() }
        _ = try step()
    }

    func integer(_ column: Int32) -> Int64 { sqlite3_column_int64(handle, column) }
    func unsigned(_ column: Int32) -> UInt64 { UInt64(bitPattern: integer(column)) }
    func isNull(_ column: Int32) -> Bool { sqlite3_column_type(handle, column) == SQLITE_NULL }

    func bytes(_ column: Int32) -> [UInt8] {
        let count = Int(sqlite3_column_bytes(handle, column))
        guard count > 0, let base = sqlite3_column_blob(handle, column) else { return [] }
        return Array(UnsafeRawBufferPointer(start: base, count: count))
    }
}

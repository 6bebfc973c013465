// Transactions of a bounded size, and the disk space that they need. SQLite writes every changed page to the WAL, also
// the zeros of a deleted value, so work that frees space needs space itself. Therefore the WAL's room is allocated in
// advance, and a transaction commits only when the database file has room for it, so that a checkpoint always fits.
import CSQLite
import KVCore

/// The sizes of the state database's steps and reserves.
package struct StepSizes: Hashable, Sendable {
    /// A transaction ends when it has changed this much. It may be larger by one row.
    package let stepBytes: Int
    /// The space that is allocated for the database beyond its pages in use, and half as much for the WAL.
    package let reserveBytes: Int

    package init(stepBytes: Int = SpaceBudget.stepBytesDefault, reserveBytes: Int? = nil) {
        (self.stepBytes, self.reserveBytes) = (stepBytes, reserveBytes ?? 4 * stepBytes)
    }

    /// The part of the reserve that only work which leads to free space may use.
    var lastReserveBytes: Int { reserveBytes / 4 }
    /// The size of a step after the disk was found full, when the WAL may be smaller than its reserve.
    var smallStepBytes: Int { stepBytes / 16 }
    /// A longer WAL is checkpointed before the next step, and truncated to this size.
    var walBytesMax: Int { 8 * stepBytes }
    /// A revision with more bytes takes several rows.
    var rowBytesMax: Int { stepBytes / 2 }
}

/// Requests of `xFileControl` that Tern's file layers add to SQLite's.
package enum FileControl {
    /// Allocates disk space for the file up to the size in an `Int64`, without changing its length. The result is
    /// `SQLITE_FULL` if there is no room, and `SQLITE_NOTFOUND` if the file system cannot do that.
    package static let allocate: Int32 = 0x7465_0001
}

/// The sizes of a database, with the changes of the open transaction.
struct PageUse {
    var fileBytes: Int
    var freeBytes: Int
    var usedBytes: Int { fileBytes - freeBytes }
}

extension Database {
    /// The page size of every database that Tern makes.
    static let pageBytes: Int = 4096
    /// A smaller cache would not hold the pages that one statement needs.
    private static let cachePagesMin: Int = 16

    /// The first column of a query's first row; nil if there is no row or the value is NULL.
    func integer(_ sql: String) throws(DiskError) -> Int64? {
        let statement = try prepare(sql)
        defer { statement.reset() }
        return try statement.step() && !statement.isNull(0) ? statement.integer(0) : nil
    }

    /// Whether the last statement that writes has found a row.
    var hasChangedRows: Bool { sqlite3_changes(handle) > 0 }

    func pageUse() throws(DiskError) -> PageUse {
        let pages = Int(try integer("PRAGMA page_count") ?? 0), free = Int(try integer("PRAGMA freelist_count") ?? 0)
        return PageUse(fileBytes: pages * Self.pageBytes, freeBytes: max(0, min(free, pages)) * Self.pageBytes)
    }

    /// Whether the open step has reached its size. The page cache has that size, and SQLite spills changed pages to
    /// the WAL once they fill it.
    var isStepFull: Bool {
        var (spilled, highest): (Int32, Int32) = (0, 0)
        sqlite3_db_status(handle, SQLITE_DBSTATUS_CACHE_SPILL, &spilled, &highest, 0)
        return spilled > 0
    }

    func useSteps(ofBytes bytes: Int) throws(DiskError) {
        try execute("PRAGMA cache_size=\(max(Self.cachePagesMin, bytes / Self.pageBytes))")
    }

    /// Runs `body` in one transaction, which it should end once `isStepFull`. `body` returns how much of the reserve
    /// must remain afterwards, or nil if it does not grow the database. On a full disk it runs once more, after a
    /// checkpoint has emptied the WAL, so it must not change anything but the database.
    func step(_ body: () throws(DiskError) -> Int?) throws(DiskError) {
        if walBytes >= sizes.walBytesMax { try checkpoint() }
        do throws(DiskError) { return try attemptStep(body) } catch {
            guard case .full = error else { throw error }
        }
        isShortOfSpace = true
        try useSteps(ofBytes: sizes.smallStepBytes)
        try checkpoint()
        try attemptStep(body)
    }

    private func attemptStep(_ body: () throws(DiskError) -> Int?) throws(DiskError) {
        var (spilled, highest): (Int32, Int32) = (0, 0)
        sqlite3_db_status(handle, SQLITE_DBSTATUS_CACHE_SPILL, &spilled, &highest, 1)  // 1 resets the count.
        try transaction { () throws(DiskError) in
            if let leftBytes = try body() { try requireRoom(forBytes: leftBytes) }
        }
    }

    /// Throws `.full` unless the file has space for all its pages, and for `bytes` beyond those in use.
    func requireRoom(forBytes bytes: Int) throws(DiskError) {
        let use = try pageUse()
        guard allocate(max(use.fileBytes, use.usedBytes + bytes), SQLITE_FCNTL_FILE_POINTER) else {
            isShortOfSpace = true
            throw .full("\(path): no room for \(bytes) more bytes")
        }
    }

    /// Whether the WAL has, or has now got, space for this many bytes.
    func allocateWAL(_ bytes: Int) -> Bool { allocate(bytes, SQLITE_FCNTL_JOURNAL_POINTER) }

    /// Allocates the reserves again where writes have used them, and sets `isShortOfSpace` to whether that fails.
    func restoreReserves() throws(DiskError) {
        let wanted: Int = try pageUse().usedBytes + sizes.reserveBytes
        let isWhole: Bool = allocateWAL(sizes.reserveBytes / 2) && allocate(wanted, SQLITE_FCNTL_FILE_POINTER)
        if isWhole, isShortOfSpace { try useSteps(ofBytes: sizes.stepBytes) }
        isShortOfSpace = !isWhole
    }

    /// `pointerRequest` names the file. A database in memory has none, and always has room.
    private func allocate(_ bytes: Int, _ pointerRequest: Int32) -> Bool {
        var file: UnsafeMutablePointer<sqlite3_file>?
        guard sqlite3_file_control(handle, "main", pointerRequest, &file) == SQLITE_OK, let file,
            let control = file.pointee.pMethods?.pointee.xFileControl
        else { return true }
        var size = Int64(bytes)
        return control(file, FileControl.allocate, &size) != SQLITE_FULL
    }
}

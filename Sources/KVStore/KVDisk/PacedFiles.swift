// A SQLite file layer (VFS) that wraps the standard Unix one, with two additions. First, it starts writeback of written
// data early, in small pieces. Otherwise the next sync would flush tens of megabytes at once and delay the Raft log's
// syncs. Durability still comes only from SQLite's own syncs. Second, it distinguishes read errors from corrupt pages.
// See https://www.sqlite.org/vfs.html: SQLite allocates each open file, which begins with its method table.
import CSQLite
import Glibc
import Synchronization

enum PacedFiles {
    /// Writeback starts after this many written bytes.
    static let bytesMax = 256 << 10

    /// The name of this VFS; nil if it cannot be registered, in which case SQLite's default is used.
    static let name: String? = register()

    /// The pacing state of a file, stored in memory right after SQLite's own file structure.
    fileprivate struct Pace {
        let methods: UnsafePointer<sqlite3_io_methods>
        /// A second descriptor, used for starting writeback. The kernel reports a failed write once per descriptor, so
        /// SQLite's own descriptor still gets the error.
        let descriptor: Int32
        /// Bytes written since writeback was last started.
        var waiting = 0
        /// The file system does not support `sync_file_range`.
        var isOff = false
    }

    /// SQLite's default VFS, to which all calls are forwarded.
    fileprivate struct Original: Sendable {
        nonisolated(unsafe) let files: UnsafeMutablePointer<sqlite3_vfs>
        /// The size of SQLite's file structure, rounded up to the alignment of the `Pace` that follows it.
        let fileBytes: Int
    }

    /// Set before the first file is opened.
    fileprivate static let original: Original? = {
        guard let files = sqlite3_vfs_find(nil) else { return nil }
        let alignment = MemoryLayout<Pace>.alignment
        let bytes = (Int(files.pointee.szOsFile) + alignment - 1) / alignment * alignment
        return Original(files: files, fileBytes: bytes)
    }()

    private static func register() -> String? {
        guard let original else { return nil }
        let name = "tern-paced"
        // The VFS structure and its name are never freed, because SQLite keeps pointers to them.
        let entry = UnsafeMutablePointer<sqlite3_vfs>.allocate(capacity: 1)
        entry.initialize(to: original.files.pointee)
        entry.pointee.pNext = nil
        entry.pointee.zName = UnsafePointer(strdup(name))
        entry.pointee.szOsFile = Int32(original.fileBytes + MemoryLayout<Pace>.size)
        entry.pointee.xOpen = openPaced
        return sqlite3_vfs_register(entry, 0) == SQLITE_OK ? name : nil
    }

    /// The addresses of copies of SQLite's method tables in which read, write and close are replaced. The key is the
    /// address of the original table.
    private static let tables = Mutex<[UInt: UInt]>([:])

    fileprivate static func methods(
        for original: UnsafePointer<sqlite3_io_methods>
    ) -> UnsafePointer<sqlite3_io_methods>? {
        let number = tables.withLock { tables in
            if let known = tables[UInt(bitPattern: original)] { return known }
            let made = UnsafeMutablePointer<sqlite3_io_methods>.allocate(capacity: 1)
            made.initialize(to: original.pointee)
            made.pointee.xRead = readToldApart
            made.pointee.xWrite = writePaced
            made.pointee.xClose = closePaced
            tables[UInt(bitPattern: original)] = UInt(bitPattern: made)
            return UInt(bitPattern: made)
        }
        return UnsafePointer(bitPattern: number)
    }
}

private func pace(_ file: UnsafeMutablePointer<sqlite3_file>) -> UnsafeMutablePointer<PacedFiles.Pace>? {
    guard let original = PacedFiles.original else { return nil }
    return (UnsafeMutableRawPointer(file) + original.fileBytes).assumingMemoryBound(to: PacedFiles.Pace.self)
}

private func openPaced(
    _ files: UnsafeMutablePointer<sqlite3_vfs>?, _ path: UnsafePointer<CChar>?,
    _ file: UnsafeMutablePointer<sqlite3_file>?, _ flags: Int32, _ answer: UnsafeMutablePointer<Int32>?
) -> Int32 {
    guard let file, let original = PacedFiles.original, let open = original.files.pointee.xOpen else {
        return SQLITE_CANTOPEN
    }
    let code = open(original.files, path, file, flags, answer)
    let isPaced = flags & (SQLITE_OPEN_MAIN_DB | SQLITE_OPEN_WAL) != 0
    guard code == SQLITE_OK, isPaced, let path, let own = file.pointee.pMethods,
        let methods = PacedFiles.methods(for: own), let place = pace(file)
    else { return code }
    let descriptor = Glibc.open(path, O_RDWR | O_CLOEXEC)
    // Without a second descriptor the file is written as SQLite does it.
    guard descriptor >= 0 else { return code }
    place.initialize(to: PacedFiles.Pace(methods: own, descriptor: descriptor))
    file.pointee.pMethods = methods
    return code
}

/// Reports unreadable data as an I/O error. SQLite's default VFS would report it as a corrupt page.
private func readToldApart(
    _ file: UnsafeMutablePointer<sqlite3_file>?, _ into: UnsafeMutableRawPointer?, _ count: Int32, _ offset: Int64
) -> Int32 {
    guard let file, let place = pace(file), let read = place.pointee.methods.pointee.xRead else {
        return SQLITE_IOERR
    }
    let code = read(file, into, count, offset)
    // Turn SQLITE_IOERR_CORRUPTFS into SQLITE_IOERR_READ.
    return code == SQLITE_IOERR | 33 << 8 ? SQLITE_IOERR | 1 << 8 : code
}

private func writePaced(
    _ file: UnsafeMutablePointer<sqlite3_file>?, _ bytes: UnsafeRawPointer?, _ count: Int32, _ offset: Int64
) -> Int32 {
    guard let file, let place = pace(file), let write = place.pointee.methods.pointee.xWrite else {
        return SQLITE_IOERR
    }
    let code = write(file, bytes, count, offset)
    place.pointee.waiting += Int(count)
    guard code == SQLITE_OK, place.pointee.waiting >= PacedFiles.bytesMax, !place.pointee.isOff else { return code }
    place.pointee.waiting = 0
    guard tern_file_send_on(place.pointee.descriptor) != 0, errno != EINTR else { return code }
    // Any error other than these means that the file system does not support the call.
    guard [EIO, ENOSPC, EDQUOT].contains(errno) else {
        place.pointee.isOff = true
        return code
    }
    // This is SQLITE_IOERR_WRITE.
    return SQLITE_IOERR | 3 << 8
}

private func closePaced(_ file: UnsafeMutablePointer<sqlite3_file>?) -> Int32 {
    guard let file, let place = pace(file) else { return SQLITE_IOERR }
    let (methods, descriptor) = (place.pointee.methods, place.pointee.descriptor)
    let code = methods.pointee.xClose?(file) ?? SQLITE_IOERR
    // Closed last: closing any descriptor of a file ends all locks that the process has on it.
    close(descriptor)
    return code
}

// A SQLite file layer (VFS) that wraps the standard Unix one, with four additions. First, it starts writeback of written
// data early, in small pieces. Otherwise the next sync would flush tens of megabytes at once and delay the Raft log's
// syncs. Durability still comes only from SQLite's own syncs. Second, it distinguishes read errors from corrupt pages.
// Third, it allocates disk space in advance (`FileControl.allocate`). Fourth, it refuses a file that another program
// has shortened, because the next write would hide the gap, and a checkpoint would copy its zeros into the database.
// See https://www.sqlite.org/vfs.html: SQLite allocates each open file, which begins with its method table.
import CSQLite
import Glibc
import Synchronization

enum PacedFiles {
    /// Writeback starts after this many written bytes.
    static let writebackBytes = 256 << 10

    /// The name of this VFS; nil if it cannot be registered, in which case SQLite's default is used.
    static let name: String? = register()

    /// The pacing state of a file, stored in memory right after SQLite's own file structure.
    fileprivate struct PacingState {
        /// The file's original methods, to which the replaced ones forward.
        let methods: UnsafePointer<sqlite3_io_methods>
        /// A second descriptor, used for starting writeback. The kernel reports a failed write once per descriptor, so
        /// SQLite's own descriptor still gets the error.
        let descriptor: Int32
        /// Bytes written since writeback was last started.
        var bytesSinceWriteback = 0
        /// The file system does not support `sync_file_range`.
        var isUnsupported = false
        /// The length that the file has at least, unless another program has shortened it.
        var length: Int64
    }

    /// The open files that were found shortened.
    fileprivate static let shortened: Mutex<Set<FileIdentity>> = Mutex([])

    /// SQLite's default VFS, to which all calls are forwarded.
    fileprivate struct DefaultVFS: Sendable {
        nonisolated(unsafe) let vfs: UnsafeMutablePointer<sqlite3_vfs>
        /// The size of SQLite's file structure, rounded up to the alignment of the `PacingState` that follows it.
        let fileBytes: Int
    }

    /// Set before the first file is opened.
    fileprivate static let original: DefaultVFS? = {
        guard let vfs = sqlite3_vfs_find(nil) else { return nil }
        let alignment = MemoryLayout<PacingState>.alignment
        let bytes = (Int(vfs.pointee.szOsFile) + alignment - 1) / alignment * alignment
        return DefaultVFS(vfs: vfs, fileBytes: bytes)
    }()

    private static func register() -> String? {
        guard let original else { return nil }
        let name = "tern-paced"
        // The VFS structure and its name are never freed, because SQLite keeps pointers to them.
        let pacedVFS = UnsafeMutablePointer<sqlite3_vfs>.allocate(capacity: 1)
        pacedVFS.initialize(to: original.vfs.pointee)
        pacedVFS.pointee.pNext = nil
        pacedVFS.pointee.zName = UnsafePointer(strdup(name))
        pacedVFS.pointee.szOsFile = Int32(original.fileBytes + MemoryLayout<PacingState>.size)
        pacedVFS.pointee.xOpen = openPaced
        return sqlite3_vfs_register(pacedVFS, 0) == SQLITE_OK ? name : nil
    }

    /// The addresses of copies of SQLite's method tables in which some methods are replaced. The key is the
    /// address of the original table.
    private static let tables = Mutex<[UInt: UInt]>([:])

    /// Returns the copy of a method table with the replaced methods, and creates it at first use.
    fileprivate static func methods(
        for original: UnsafePointer<sqlite3_io_methods>
    ) -> UnsafePointer<sqlite3_io_methods>? {
        let address = tables.withLock { tables in
            if let cached = tables[UInt(bitPattern: original)] { return cached }
            let copy = UnsafeMutablePointer<sqlite3_io_methods>.allocate(capacity: 1)
            copy.initialize(to: original.pointee)
            copy.pointee.xRead = readReportingIOErrors
            copy.pointee.xWrite = writePaced
            copy.pointee.xClose = closePaced
            copy.pointee.xFileControl = controlPaced
            copy.pointee.xTruncate = truncateIfLonger
            tables[UInt(bitPattern: original)] = UInt(bitPattern: copy)
            return UInt(bitPattern: copy)
        }
        return UnsafePointer(bitPattern: address)
    }
}

private func pacingState(_ file: UnsafeMutablePointer<sqlite3_file>) -> UnsafeMutablePointer<PacedFiles.PacingState>? {
    guard let original = PacedFiles.original else { return nil }
    return (UnsafeMutableRawPointer(file) + original.fileBytes).assumingMemoryBound(to: PacedFiles.PacingState.self)
}

extension FileIdentity {
    /// Whether SQLite has this file open, and has found that another program has shortened it.
    package var wasShortened: Bool { PacedFiles.shortened.withLock { $0.contains(self) } }
}

private func isShortened(_ state: PacedFiles.PacingState) -> Bool {
    var status: stat = stat()
    guard (0..<state.length).contains(Int64(lseek(state.descriptor, 0, SEEK_END))),
        fstat(state.descriptor, &status) == 0
    else { return false }
    PacedFiles.shortened.withLock { _ = $0.insert(FileIdentity(status)) }
    return true
}

private func openPaced(
    _ vfs: UnsafeMutablePointer<sqlite3_vfs>?, _ path: UnsafePointer<CChar>?,
    _ file: UnsafeMutablePointer<sqlite3_file>?, _ flags: Int32, _ outFlags: UnsafeMutablePointer<Int32>?
) -> Int32 {
    guard let file, let original = PacedFiles.original, let open = original.vfs.pointee.xOpen else {
        return SQLITE_CANTOPEN
    }
    let code = open(original.vfs, path, file, flags, outFlags)
    let isPaced = flags & (SQLITE_OPEN_MAIN_DB | SQLITE_OPEN_WAL) != 0
    guard code == SQLITE_OK, isPaced, let path, let originalMethods = file.pointee.pMethods,
        let methods = PacedFiles.methods(for: originalMethods), let state = pacingState(file)
    else { return code }
    let descriptor = Glibc.open(path, O_RDWR | O_CLOEXEC)
    // Without a second descriptor the file is written as SQLite does it.
    guard descriptor >= 0 else { return code }
    let length: Int64 = max(0, Int64(lseek(descriptor, 0, SEEK_END)))
    state.initialize(to: PacedFiles.PacingState(methods: originalMethods, descriptor: descriptor, length: length))
    file.pointee.pMethods = methods
    return code
}

/// Reports unreadable data as an I/O error. SQLite's default VFS would report it as a corrupt page.
private func readReportingIOErrors(
    _ file: UnsafeMutablePointer<sqlite3_file>?, _ into: UnsafeMutableRawPointer?, _ count: Int32, _ offset: Int64
) -> Int32 {
    guard let file, let state = pacingState(file), let read = state.pointee.methods.pointee.xRead else {
        return SQLITE_IOERR
    }
    let code = read(file, into, count, offset)
    if code == SQLiteIOError.shortRead, isShortened(state.pointee) { return SQLITE_IOERR }
    return code == SQLiteIOError.corruptFileSystem ? SQLiteIOError.read : code
}

private func writePaced(
    _ file: UnsafeMutablePointer<sqlite3_file>?, _ bytes: UnsafeRawPointer?, _ count: Int32, _ offset: Int64
) -> Int32 {
    guard let file, let state = pacingState(file), let write = state.pointee.methods.pointee.xWrite else {
        return SQLITE_IOERR
    }
    if isShortened(state.pointee) { return SQLITE_IOERR }
    let code = write(file, bytes, count, offset)
    if code == SQLITE_OK { state.pointee.length = max(state.pointee.length, offset + Int64(count)) }
    state.pointee.bytesSinceWriteback += Int(count)
    guard code == SQLITE_OK, state.pointee.bytesSinceWriteback >= PacedFiles.writebackBytes,
        !state.pointee.isUnsupported
    else { return code }
    state.pointee.bytesSinceWriteback = 0
    // This C function calls `sync_file_range`, and returns 0 on success.
    guard tern_file_send_on(state.pointee.descriptor) != 0, errno != EINTR else { return code }
    // Any error other than these means that the file system does not support the call.
    guard [EIO, ENOSPC, EDQUOT].contains(errno) else {
        state.pointee.isUnsupported = true
        return code
    }
    return SQLiteIOError.write
}

private func controlPaced(
    _ file: UnsafeMutablePointer<sqlite3_file>?, _ request: Int32, _ argument: UnsafeMutableRawPointer?
) -> Int32 {
    guard let file, let state = pacingState(file) else { return SQLITE_IOERR }
    guard request == FileControl.allocate, let argument else {
        return state.pointee.methods.pointee.xFileControl?(file, request, argument) ?? SQLITE_NOTFOUND
    }
    return allocate(Int(argument.load(as: Int64.self)), for: state.pointee.descriptor)
}

private func allocate(_ bytes: Int, for descriptor: Int32) -> Int32 {
    // A file's blocks include a few for the file system's own records.
    let marginBytes: Int = 128 << 10
    var (status, disk): (stat, statvfs) = (stat(), statvfs())
    guard fstat(descriptor, &status) == 0 else { return SQLITE_NOTFOUND }
    let allocated: Int = max(Int(status.st_size), Int(status.st_blocks) * 512 - marginBytes)
    guard allocated < bytes else { return SQLITE_OK }
    let end: Int = bytes + 2 * marginBytes
    guard fstatvfs(descriptor, &disk) == 0, disk.f_blocks > 0 else { return SQLITE_NOTFOUND }
    // An allocation that fails would keep all the space that it got.
    let freeBlocks = Int(clamping: geteuid() == 0 ? disk.f_bfree : disk.f_bavail)
    guard (end - allocated) / max(1, Int(disk.f_frsize)) < freeBlocks else { return SQLITE_FULL }
    let start: Int = max(Int(status.st_size), allocated - marginBytes)
    while tern_file_allocate(descriptor, off_t(start), off_t(end - start)) != 0 {
        if errno != EINTR { return errno == ENOSPC || errno == EDQUOT ? SQLITE_FULL : SQLITE_NOTFOUND }
    }
    return SQLITE_OK
}

/// Each checkpoint truncates the database to its length, which would release the space that was allocated beyond it.
private func truncateIfLonger(_ file: UnsafeMutablePointer<sqlite3_file>?, _ bytes: Int64) -> Int32 {
    guard let file, let state = pacingState(file) else { return SQLITE_IOERR }
    if isShortened(state.pointee) { return SQLITE_IOERR }
    state.pointee.length = min(state.pointee.length, bytes)
    var status = stat()
    if fstat(state.pointee.descriptor, &status) == 0, Int64(status.st_size) == bytes { return SQLITE_OK }
    return state.pointee.methods.pointee.xTruncate?(file, bytes) ?? SQLITE_IOERR
}

private func closePaced(_ file: UnsafeMutablePointer<sqlite3_file>?) -> Int32 {
    guard let file, let state = pacingState(file) else { return SQLITE_IOERR }
    let (methods, descriptor) = (state.pointee.methods, state.pointee.descriptor)
    let code = methods.pointee.xClose?(file) ?? SQLITE_IOERR
    var status: stat = stat()
    if fstat(descriptor, &status) == 0 { PacedFiles.shortened.withLock { _ = $0.remove(FileIdentity(status)) } }
    // Closed last: closing any descriptor of a file ends all locks that the process has on it.
    close(descriptor)
    return code
}

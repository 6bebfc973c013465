// Rewrites and syncs SQLite's write-ahead log (WAL) at startup, before SQLite reads it.
//
// After a failed sync the kernel marks the pages as clean: they stay visible in the page cache, but no later sync
// writes them or reports the loss. A checkpoint would copy them into the database; after a power cut, the older WAL on
// disk would then overwrite the database. So a process that sees a failed sync exits, and the next one rewrites the
// WAL. The database file needs no such care: until its sync succeeds, all its changes are also in the WAL.
//
// See https://www.sqlite.org/fileformat2.html#the_write_ahead_log and https://www.sqlite.org/vfs.html.
import CSQLite
import Glibc

struct WALRewriter {
    private static let headerBytes = 32
    private static let frameHeaderBytes = 24
    private static let magic: UInt32 = 0x377f_0682
    private static let pageBytesMax = 65_536
    /// The size of one write. SQLite's default VFS accepts only writes of less than 128 KiB.
    private static let chunkBytes = 64 << 10

    private let file: UnsafeMutablePointer<sqlite3_file>
    private let methods: sqlite3_io_methods
    private let path: String

    /// Rewrites the WAL of the database at this path, through the SQLite VFS with this name. Does nothing if there is
    /// no WAL. Beyond `keptBytes`, it removes the frames of a transaction that never committed, which may have filled
    /// the disk.
    static func run(_ databasePath: String, vfs name: String?, keptBytes: Int) throws(DiskError) {
        let path = databasePath + "-wal"
        guard databasePath != ":memory:", let vfs = sqlite3_vfs_find(name) else { return }
        var exists: Int32 = 0
        guard vfs.pointee.xAccess?(vfs, path, SQLITE_ACCESS_EXISTS, &exists) == SQLITE_OK, exists != 0 else {
            return
        }
        let memory = UnsafeMutableRawPointer.allocate(byteCount: Int(vfs.pointee.szOsFile), alignment: 16)
        memory.initializeMemory(as: UInt8.self, repeating: 0, count: Int(vfs.pointee.szOsFile))
        defer { memory.deallocate() }
        let file = memory.assumingMemoryBound(to: sqlite3_file.self)
        // SQLite keeps the pointer as long as the file is open.
        guard let pathCopy = strdup(path) else { throw .failed("\(path): out of memory") }
        defer { free(pathCopy) }
        let code = vfs.pointee.xOpen?(vfs, pathCopy, file, SQLITE_OPEN_READWRITE | SQLITE_OPEN_WAL, nil)
        guard code == SQLITE_OK, let methods = file.pointee.pMethods else { throw .failed("\(path) cannot be opened") }
        defer { _ = methods.pointee.xClose?(file) }
        try WALRewriter(file: file, methods: methods.pointee, path: path).run(keptBytes)
    }

    private func run(_ keptBytes: Int) throws(DiskError) {
        var (end, committedEnd) = try endOfValidFrames()
        if end > max(committedEnd, keptBytes) {
            end = max(committedEnd, keptBytes)
            try check(methods.xTruncate?(file, Int64(end)), "shortened")
        }
        guard end > 0 else { return }
        var offset = 0
        while offset < end {
            var chunk = [UInt8](repeating: 0, count: min(Self.chunkBytes, end - offset))
            guard try read(&chunk, at: offset) else { throw .failed("\(path) became shorter") }
            let code = chunk.withUnsafeBytes { methods.xWrite?(file, $0.baseAddress, Int32($0.count), Int64(offset)) }
            try check(code, "written again")
            offset += chunk.count
        }
        try check(methods.xSync?(file, SQLITE_SYNC_NORMAL), "synced")
    }

    /// The end of the WAL's valid frames, and of the last one that commits. Later frames are from an earlier use of the
    /// file. Both are 0 without a valid header.
    private func endOfValidFrames() throws(DiskError) -> (all: Int, committed: Int) {
        var size: Int64 = 0
        try check(methods.xFileSize?(file, &size), "measured")
        var header = [UInt8](repeating: 0, count: Self.headerBytes)
        guard size >= Int64(Self.headerBytes), try read(&header, at: 0) else { return (0, 0) }
        // The header has the magic number at offset 0 (its lowest bit varies), the page size at 8 and two salts at 16.
        // A frame is valid only if it repeats those salts, at its offset 8.
        let pageBytes = Int(bigEndianUInt32(header, 8))
        guard bigEndianUInt32(header, 0) & ~1 == Self.magic, pageBytes >= 512, pageBytes <= Self.pageBytesMax else {
            return (0, 0)
        }
        let salts = header[16..<24]
        var (end, committedEnd) = (Self.headerBytes, Self.headerBytes)
        var frame = [UInt8](repeating: 0, count: Self.frameHeaderBytes)
        while end + Self.frameHeaderBytes + pageBytes <= Int(size), try read(&frame, at: end), frame[8..<16] == salts {
            end += Self.frameHeaderBytes + pageBytes
            // Only a frame that commits has the size of the database, at its offset 4.
            if bigEndianUInt32(frame, 4) != 0 { committedEnd = end }
        }
        return (end, committedEnd)
    }

    private func bigEndianUInt32(_ bytes: [UInt8], _ offset: Int) -> UInt32 {
        bytes[offset..<offset + 4].reduce(0) { $0 << 8 | UInt32($1) }
    }

    /// Fills `bytes` from `offset`. Returns false if the file is too short.
    private func read(_ bytes: inout [UInt8], at offset: Int) throws(DiskError) -> Bool {
        let count = Int32(bytes.count)
        let code = bytes.withUnsafeMutableBytes { methods.xRead?(file, $0.baseAddress, count, Int64(offset)) }
        if code == SQLiteIOError.shortRead { return false }
        try check(code, "read")
        return true
    }

    /// Throws if `code` is an error. `pastParticiple` completes the message "could not be ...".
    private func check(_ code: Int32?, _ pastParticiple: String) throws(DiskError) {
        guard let code, code != SQLITE_OK else { return }
        switch code & 0xff {
        case SQLITE_FULL: throw .full("\(path) could not be \(pastParticiple)")
        case SQLITE_IOERR where code == SQLiteIOError.read: throw .damaged("\(path) could not be \(pastParticiple)")
        default: throw .failed("\(path) could not be \(pastParticiple): \(code)")
        }
    }
}

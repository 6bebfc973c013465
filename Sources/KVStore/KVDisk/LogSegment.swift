// The segment files of the Raft log. They are preallocated and written sequentially, so that a save is one write and
// one data sync, without a metadata update. A segment whose entries are no longer needed is kept as a spare and reused.
// No other code creates, renames or removes these files.
import Glibc

/// One open segment.
final class LogSegment: LogMediumSegment, Sendable {
    static let bytesDefault = 4 << 20
    let number: UInt64
    let path: String
    let capacity: Int
    let identity: FileIdentity
    private let descriptor: Int32
    private let readCall: ReadCall

    fileprivate init(
        _ number: UInt64, _ path: String, _ status: stat, _ descriptor: Int32, _ readCall: @escaping ReadCall
    ) {
        self.readCall = readCall
        self.number = number
        self.path = path
        (capacity, identity) = (Int(status.st_size), FileIdentity(status))
        self.descriptor = descriptor
    }

    deinit { close(descriptor) }

    /// Writes and syncs. A failed sync is never retried, because the contents of the disk are unknown afterwards.
    func write(_ bytes: [UInt8], at offset: Int) throws(DiskError) {
        try LogSegment.write(bytes, descriptor, offset, path)
        guard fdatasync(descriptor) == 0 else { throw .failed("\(path): fdatasync: errno \(errno)") }
    }

    fileprivate static func write(
        _ bytes: [UInt8], _ descriptor: Int32, _ offset: Int, _ path: String
    ) throws(DiskError) {
        var written = 0
        while written < bytes.count {
            let count = bytes.withUnsafeBytes { raw in
                pwrite(descriptor, raw.baseAddress.map { $0 + written }, raw.count - written, off_t(offset + written))
            }
            if count < 0, errno == EINTR { continue }
            guard count > 0 else { throw LogSegment.error(path) }
            written += count
        }
    }

    /// The error for the current `errno`.
    static func error(_ context: String) -> DiskError {
        let code = errno
        return code == ENOSPC || code == EDQUOT
            ? .full("\(context): errno \(code)") : .failed("\(context): errno \(code)")
    }

    /// Up to `count` bytes; nil if they cannot be read.
    func peek(_ count: Int, at offset: Int) -> [UInt8]? {
        var bytes = [UInt8](repeating: 0, count: count)
        let length: Int = pread(descriptor, &bytes, count, off_t(offset))
        return length < 0 ? nil : Array(bytes.prefix(length))
    }

    func read() throws(DiskError) -> [UInt8] { try readAllowingLoss().bytes }

    func readAllowingLoss() throws(DiskError) -> (bytes: [UInt8], lost: Int) {
        try FileReading.bytes(of: descriptor, path, count: capacity, readCall)
    }
}

/// The directory of segment files, and the file `raft.mark` beside it.
final class LogFolder: LogMedium {
    /// On a full disk, one spare takes the writes that were under way, and the other the deletions.
    private static let sparesMin: Int = 2
    static let sparesMax = 4
    private let path: String
    private let mark: LogMarkFile
    private let readCall: ReadCall
    /// The paths of the spare files.
    private var spares: [String] = []
    private var lastSpareNumber = 0

    init(_ path: String, mark: LogMarkFile, read: @escaping ReadCall = FileReading.systemRead) throws(DiskError) {
        self.path = path
        readCall = read
        self.mark = mark
        try makeFolder()
    }

    private func makeFolder() throws(DiskError) {
        if mkdir(path, 0o700) != 0, errno != EEXIST { throw .failed("\(path): errno \(errno)") }
        // Sync the parent directory, which holds both this folder and `raft.mark`.
        try DataDirectory.sync(path + "/..")
    }

    func readMark() -> [UInt8]? { mark.read() }
    func writeMark(_ bytes: [UInt8], isSynced: Bool) throws(DiskError) { try mark.write(bytes, isSynced: isSynced) }

    /// Renames the folder, so that it can be examined, and makes a new one.
    func setAside() throws(DiskError) {
        spares = []
        var asidePath = path + ".damaged"
        var number = 1
        while access(asidePath, F_OK) == 0 {
            number += 1
            asidePath = path + ".damaged-\(number)"
        }
        guard rename(path, asidePath) == 0 else { throw .failed("\(path): errno \(errno)") }
        try makeFolder()
    }

    /// Opens the existing segments, ordered by number. Removes leftover spare files and ignores all other files.
    func open() throws(DiskError) -> [any LogMediumSegment] {
        guard let folder = opendir(path) else { throw .failed("\(path): errno \(errno)") }
        defer { closedir(folder) }
        var numbers: [UInt64] = []
        errno = 0
        while let entry = readdir(folder) {
            let name = withUnsafePointer(to: &entry.pointee.d_name) {
                $0.withMemoryRebound(to: CChar.self, capacity: 256) { String(cString: $0) }
            }
            if name.hasPrefix("spare-") { try removeFile("\(path)/\(name)") }
            if name.hasSuffix(".log"), let number = UInt64(name.dropLast(4)) { numbers.append(number) }
            errno = 0
        }
        // If the directory cannot be listed completely, the log would wrongly look shorter.
        guard errno == 0 else { throw .failed("\(path): readdir: errno \(errno)") }
        var segments: [any LogMediumSegment] = []
        for number in numbers.sorted() { segments.append(try openSegment(number)) }
        return segments
    }

    private func segmentPath(_ number: UInt64) -> String {
        let digits = String(number)
        return "\(path)/\(String(repeating: "0", count: max(0, 16 - digits.utf8.count)))\(digits).log"
    }

    private func openSegment(_ number: UInt64) throws(DiskError) -> LogSegment {
        let file = segmentPath(number)
        let descriptor = openPatiently(file, O_RDWR | O_CLOEXEC)
        guard descriptor >= 0 else { throw .failed("\(file): errno \(errno)") }
        var status = stat()
        guard fstat(descriptor, &status) == 0 else { throw .failed("\(file): errno \(errno)") }
        return LogSegment(number, file, status, descriptor, readCall)
    }

    /// Creates a segment with at least this capacity, from a spare file if possible. Its name is durable on return.
    func make(_ number: UInt64, bytes: Int) throws(DiskError) -> any LogMediumSegment {
        if bytes > LogSegment.bytesDefault {
            try createZeroFilled("\(path)/spare-large", bytes)
            return try renameToSegment("\(path)/spare-large", number)
        }
        // Another program may have deleted or emptied a spare.
        spares.removeAll { spare in
            var status: stat = stat()
            return stat(spare, &status) != 0 || status.st_size < LogSegment.bytesDefault
        }
        if spares.isEmpty { try prepareSpare() }
        guard let spare = spares.popLast() else { throw .failed("\(path): no spare segment") }
        return try renameToSegment(spare, number)
    }

    private func renameToSegment(_ spare: String, _ number: UInt64) throws(DiskError) -> LogSegment {
        guard rename(spare, segmentPath(number)) == 0 else { throw .failed("\(spare): rename: errno \(errno)") }
        try syncDirectory()
        return try openSegment(number)
    }

    var hasSpare: Bool { spares.count >= Self.sparesMin }

    /// Creates a spare file that is filled with zeros.
    func prepareSpare() throws(DiskError) {
        lastSpareNumber += 1
        let file = "\(path)/spare-\(lastSpareNumber)"
        try createZeroFilled(file, LogSegment.bytesDefault)
        spares.append(file)
    }

    private func createZeroFilled(_ file: String, _ bytes: Int) throws(DiskError) {
        let zeros = [UInt8](repeating: 0, count: 1 << 18)
        try createFile(file) { descriptor throws(DiskError) in
            for offset in stride(from: 0, to: bytes, by: zeros.count) {
                try LogSegment.write(zeros, descriptor, offset, file)
            }
        }
    }

    /// Creates, writes and syncs a file, and removes it if writing fails. The directory is not synced.
    private func createFile(_ file: String, _ write: (Int32) throws(DiskError) -> Void) throws(DiskError) {
        let descriptor = openPatiently(file, O_RDWR | O_CREAT | O_TRUNC | O_CLOEXEC, 0o600)
        guard descriptor >= 0 else { throw LogSegment.error(file) }
        defer { close(descriptor) }
        do throws(DiskError) { try write(descriptor) } catch {
            unlink(file)
            throw error
        }
        guard fdatasync(descriptor) == 0 else { throw .failed("\(file): fdatasync: errno \(errno)") }
    }

    /// Replaces a segment with a new file, because an unreadable page cannot be partly overwritten. The old file is
    /// kept as `unreadable` until the next replacement, since it may be the only copy of its data.
    func replace(_ segment: any LogMediumSegment, with bytes: [UInt8]) throws(DiskError) -> any LogMediumSegment {
        let newPath = "\(path)/spare-readable", asidePath = "\(path)/unreadable"
        try createFile(newPath) { descriptor throws(DiskError) in try LogSegment.write(bytes, descriptor, 0, newPath) }
        if unlink(asidePath) != 0, errno != ENOENT { throw .errno(asidePath) }
        guard link(segmentPath(segment.number), asidePath) == 0 else { throw .errno(asidePath) }
        return try renameToSegment(newPath, segment.number)
    }

    /// Keeps the file of a segment that is no longer needed as a spare. Removes it instead if there are enough spares
    /// or its size is not the default.
    func retire(_ segment: any LogMediumSegment) throws(DiskError) {
        guard spares.count < Self.sparesMax, segment.capacity == LogSegment.bytesDefault else {
            return try removeFile(segmentPath(segment.number))
        }
        lastSpareNumber += 1
        let file = "\(path)/spare-\(lastSpareNumber)"
        guard rename(segmentPath(segment.number), file) == 0 else { throw .failed("\(file): rename: errno \(errno)") }
        spares.append(file)
    }

    func syncDirectory() throws(DiskError) {
        let descriptor = openPatiently(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC)
        guard descriptor >= 0 else { throw .failed("\(path): errno \(errno)") }
        defer { close(descriptor) }
        guard fsync(descriptor) == 0 else { throw .failed("\(path): fsync: errno \(errno)") }
    }

    private func removeFile(_ file: String) throws(DiskError) {
        guard unlink(file) == 0 else { throw .failed("\(file): unlink: errno \(errno)") }
    }
}

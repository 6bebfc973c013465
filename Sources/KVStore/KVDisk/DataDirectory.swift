// A replica's data directory. It is created with mode 0700 and locked while the process runs, so that two processes
// never write the same log. This file also defines the names of the files in it.
import Glibc
import Synchronization

/// An opened and locked data directory.
package final class DataDirectory: Sendable {
    package let path: String
    private let lockDescriptor: Mutex<Int32>

    package init(_ path: String) throws(DiskError) {
        self.path = path
        lockDescriptor = Mutex(try Self.lock(path))
    }

    /// Locks the directory that has the path now, after the locked one was lost.
    package func lockAgain() throws(DiskError) {
        let descriptor: Int32 = try Self.lock(path)
        close(lockDescriptor.withLock { exchange(&$0, with: descriptor) })
    }

    private static func lock(_ path: String) throws(DiskError) -> Int32 {
        try DataDirectory.make(path)
        for folder in [path, path + "/raft.log"] { CopyOnWrite.disable(in: folder) }
        let descriptor = open(path + "/lock", O_RDWR | O_CREAT | O_CLOEXEC, 0o600)
        guard descriptor >= 0 else { throw .failed("\(path)/lock: errno \(errno)") }
        guard flock(descriptor, LOCK_EX | LOCK_NB) == 0 else {
            close(descriptor)
            throw .locked("\(path) is in use by another process")
        }
        return descriptor
    }

    deinit { close(lockDescriptor.withLock { $0 }) }

    /// The directory that holds the segment files of the Raft log.
    var logPath: String { path + "/raft.log" }
    var statePath: String { path + "/state.sqlite" }
    /// Renames the state database, so that it can be examined later. Only the first and the latest such file are kept.
    func setAsideState() throws(DiskError) {
        let suffix = access(path + "/state.sqlite.damaged", F_OK) == 0 ? ".damaged-2" : ".damaged"
        for name in ["state.sqlite", "state.sqlite-wal", "state.sqlite-shm"] {
            let file = "\(path)/\(name)"
            let asidePath = file + suffix
            if unlink(asidePath) != 0, errno != ENOENT { throw .errno(asidePath) }
            if rename(file, asidePath) != 0, errno != ENOENT { throw .errno(file) }
        }
    }

    /// Syncs a directory, which makes the names of its files durable.
    static func sync(_ path: String) throws(DiskError) {
        let descriptor = openPatiently(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC)
        guard descriptor >= 0 else { throw .errno(path) }
        defer { close(descriptor) }
        guard fsync(descriptor) == 0 else { throw .errno(path) }
    }

    /// The file that records how far the log was durably saved; see `LogMark`.
    var markPath: String { path + "/raft.mark" }
    private var newMarkPath: String { markPath + ".new" }

    /// Opens `raft.mark`. If it is unreadable, opens a new file beside it instead. The old file stays until
    /// `replaceMark`, which is called once it is certain that other members can supply lost entries.
    /// `read` is `pread`, or a substitute in tests.
    func openMark(_ read: @escaping ReadCall) throws(DiskError) -> (file: LogMarkFile, wasUnreadable: Bool) {
        let mark = try LogMarkFile(path: markPath, read: read)
        guard try mark.isUnreadable() else { return (mark, false) }
        if unlink(newMarkPath) != 0, errno != ENOENT { throw .errno(newMarkPath) }
        return (try LogMarkFile(path: newMarkPath, read: read), true)
    }

    /// Moves the new mark file that `openMark` created over the unreadable one.
    func replaceMark() throws(DiskError) {
        guard rename(newMarkPath, markPath) == 0 else { throw .errno(newMarkPath) }
        try Self.sync(path)
    }

    /// A marker file that exists from a start with an empty disk until the member has caught up. Such a member may have
    /// lost an earlier disk.
    private var newbornPath: String { path + "/newborn" }
    var mayHaveLostItsDisk: Bool { access(newbornPath, F_OK) == 0 || errno != ENOENT }

    /// Creates the marker file of a member that started with an empty disk. Call it before the log has any entry.
    package func createNewbornMarker() throws(DiskError) {
        let descriptor = openPatiently(newbornPath, O_WRONLY | O_CREAT | O_CLOEXEC, 0o600)
        guard descriptor >= 0 else { throw .errno(newbornPath) }
        close(descriptor)
        try Self.sync(path)
    }

    /// Removes the marker file. If a power cut undoes this, the member only has to catch up again.
    package func removeNewbornMarker() throws(DiskError) {
        guard unlink(newbornPath) == 0 || errno == ENOENT else { throw .errno(newbornPath) }
    }

    /// Makes a directory with its parents; an existing one stays as it is.
    package static func make(_ path: String) throws(DiskError) {
        var partialPath = ""
        for part in path.split(separator: "/", omittingEmptySubsequences: true) {
            partialPath += partialPath.isEmpty && !path.hasPrefix("/") ? String(part) : "/" + part
            if mkdir(partialPath, 0o700) != 0, errno != EEXIST { throw .failed("\(partialPath): errno \(errno)") }
        }
    }

    /// Throws if the directory has a log in an earlier format. That log cannot be read, and without it this member does
    /// not know how it voted.
    func rejectLegacyLog() throws(DiskError) {
        guard access(path + "/raft.sqlite", F_OK) != 0 else {
            throw .failed("\(path)/raft.sqlite is a log of an earlier format: remove the directory and join anew")
        }
    }
}

// Atomic and optionally durable writes of small files, such as keys, identities and markers of work in progress.
import Glibc

extension Files {
    /// Writes a temporary file and renames it to `path`, so that a reader sees either the old or the new content. The
    /// file gets exactly `mode`, regardless of the umask. With `isDurable`, the file and its directory are synced.
    package static func write(
        _ bytes: [UInt8], to path: String, mode: mode_t = 0o644, isDurable: Bool = false
    ) throws(FileError) {
        let temporary = "\(path).\(getpid())-\(UInt32.random(in: 0 ... .max)).new"
        do throws(FileError) {
            try openAndWrite(temporary, bytes, mode: mode, O_EXCL, isDurable: isDurable)
            try rename(temporary, to: path)
        } catch {
            unlink(temporary)
            throw error
        }
        if isDurable { try syncDirectory(parent(of: path)) }
    }

    package static func write(
        _ text: String, to path: String, mode: mode_t = 0o644, isDurable: Bool = false
    ) throws(FileError) {
        try write(Array(text.utf8), to: path, mode: mode, isDurable: isDurable)
    }

    /// Syncs a finished temporary file, renames it to `path`, and syncs the directory.
    package static func renameDurably(_ temporary: String, as path: String) throws(FileError) {
        let file = open(temporary, O_RDONLY | O_CLOEXEC)
        guard file >= 0 else { throw FileError("open", temporary) }
        defer { close(file) }
        guard fsync(file) == 0 else { throw FileError("sync", temporary) }
        try rename(temporary, to: path)
        try syncDirectory(parent(of: path))
    }

    /// Syncs a directory's entries, if the file system supports that; some network file systems do not.
    static func syncDirectory(_ path: String) throws(FileError) {
        let directory = open(path.isEmpty ? "." : path, O_RDONLY | O_DIRECTORY | O_CLOEXEC)
        guard directory >= 0 else { throw FileError("open", path) }
        defer { close(directory) }
        guard fsync(directory) == 0 || errno == EINVAL else { throw FileError("sync", path) }
    }

    /// Opens `path` with the additional `flags`, sets its mode and writes `bytes`.
    static func openAndWrite(
        _ path: String, _ bytes: [UInt8], mode: mode_t, _ flags: Int32, isDurable: Bool
    ) throws(FileError) {
        let file = open(path, O_WRONLY | O_CREAT | O_CLOEXEC | O_NOFOLLOW | flags, mode)
        guard file >= 0 else { throw FileError("open", path) }
        defer { close(file) }
        guard fchmod(file, mode) == 0 else { throw FileError("chmod", path) }
        try writeAll(bytes, file, path)
        guard !isDurable || fsync(file) == 0 else { throw FileError("sync", path) }
    }
}

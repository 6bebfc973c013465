// File system operations through plain system calls, without Foundation. Every failure is thrown. Paths are absolute.
// The calls block, so run them outside event loops.
import Glibc

/// A system call that failed.
package struct FileError: Error, Sendable, Equatable, CustomStringConvertible {
    package var operation: String
    package var path: String
    package var code: Int32

    package init(_ operation: String, _ path: String, _ code: Int32 = errno) {
        self.operation = operation
        self.path = path
        self.code = code
    }

    package var isMissing: Bool { code == ENOENT || code == ENOTDIR }
    /// Whether the call has failed for want of descriptors or memory, which says nothing about the file.
    package var isShortage: Bool { [EMFILE, ENFILE, ENOMEM, ENOBUFS].contains(code) }
    package var description: String { "\(operation) \(path): \(String(cString: strerror(code)))" }
}

package enum Files {
    /// The size limit for reading a whole file. Reading a larger file fails with `EFBIG`.
    package static let fileBytesMax = 256 << 20

    /// Creates a directory and its missing parents with `mode`, like `mkdir -p`. With `isDurable`, the new directories
    /// survive a power failure.
    package static func makeDirectory(
        _ path: String, mode: mode_t = 0o755, isDurable: Bool = false
    ) throws(FileError) {
        var wasCreated = mkdir(path, mode) == 0
        if !wasCreated && errno == ENOENT {
            let parent = parent(of: path)
            guard parent != path, !parent.isEmpty else { throw FileError("mkdir", path, ENOENT) }
            try makeDirectory(parent, mode: mode, isDurable: isDurable)
            wasCreated = mkdir(path, mode) == 0
        }
        guard wasCreated || errno == EEXIST else { throw FileError("mkdir", path) }
        if wasCreated && isDurable { try syncDirectory(parent(of: path)) }
    }

    /// Creates one directory with exactly this mode, regardless of the umask. Returns false and changes nothing if the
    /// path already exists.
    @discardableResult
    package static func makeDirectory(_ path: String, exactMode: mode_t) throws(FileError) -> Bool {
        guard mkdir(path, exactMode & 0o777) == 0 else {
            if errno == EEXIST { return false }
            throw FileError("mkdir", path)
        }
        try changeMode(path, exactMode)
        return true
    }

    /// The path without its last component; empty if it has no slash.
    package static func parent(of path: String) -> String {
        guard let slash = path.utf8.lastIndex(of: UInt8(ascii: "/")) else { return "" }
        return slash == path.startIndex ? "/" : String(path[..<slash])
    }

    package static func lastComponent(_ path: String) -> String {
        String(decoding: path.utf8.reversed().prefix { $0 != UInt8(ascii: "/") }.reversed(), as: UTF8.self)
    }

    /// False only if the path is certainly missing. A path that we may not look at, or whose disk fails, counts as
    /// present, so that the next use of it reports the cause.
    package static func exists(_ path: String) -> Bool {
        access(path, F_OK) == 0 || ![ENOENT, ENOTDIR, ENAMETOOLONG, ELOOP].contains(errno)
    }

    /// Whether this process can open no further file or socket now.
    package static var lacksDescriptors: Bool {
        let probe = open("/", O_RDONLY | O_CLOEXEC)
        guard probe >= 0 else { return FileError("open", "/").isShortage }
        close(probe)
        return false
    }

    /// The status of the file at a path, links followed; nil when there is none.
    package static func status(_ path: String) -> FileStatus? { FileStatus(path, follows: true) }

    /// The status of a path itself; links are not followed.
    package static func linkStatus(_ path: String) -> FileStatus? { FileStatus(path, follows: false) }

    package static func isDirectory(_ path: String) -> Bool { status(path)?.isDirectory ?? false }
    /// Whether the path itself is a directory, not a link to one.
    package static func isRealDirectory(_ path: String) -> Bool { linkStatus(path)?.isDirectory ?? false }

    /// Creates or overwrites the file without replacing its inode. Unlike with `write`, a container that has the file
    /// bind-mounted sees the new content.
    package static func writeInPlace(_ bytes: [UInt8], to path: String, mode: mode_t = 0o644) throws(FileError) {
        try openAndWrite(path, bytes, mode: mode, O_TRUNC, isDurable: false)
    }

    /// Writes a value to a kernel file, such as a sysctl or a cgroup setting, with a single `write` call.
    package static func set(_ path: String, _ value: String) throws(FileError) {
        let file = open(path, O_WRONLY | O_CLOEXEC)
        guard file >= 0 else { throw FileError("open", path) }
        defer { close(file) }
        let bytes = Array(value.utf8)
        guard Glibc.write(file, bytes, bytes.count) == bytes.count else { throw FileError("write", path) }
    }

    static func writeAll(_ bytes: [UInt8], _ file: Int32, _ path: String) throws(FileError) {
        var offset = 0
        while offset < bytes.count {
            let count = bytes.withUnsafeBytes {
                Glibc.write(file, $0.baseAddress.map { $0 + offset }, bytes.count - offset)
            }
            if count < 0 && errno == EINTR { continue }
            guard count > 0 else { throw FileError("write", path) }
            offset += count
        }
    }

    /// Reads the whole file. Throws if it is larger than `fileBytesMax`.
    package static func read(_ path: String) throws(FileError) -> [UInt8] {
        let bytes = try read(path, limit: fileBytesMax + 1)
        guard bytes.count <= fileBytesMax else { throw FileError("read", path, EFBIG) }
        return bytes
    }

    /// Reads up to `limit` bytes from the start of the file.
    package static func read(_ path: String, limit: Int) throws(FileError) -> [UInt8] {
        let file = open(path, O_RDONLY | O_CLOEXEC)
        guard file >= 0 else { throw FileError("open", path) }
        return try read(OpenFile(file, path), limit: limit)
    }

    /// Reads up to `limit` bytes from the current position of an open file.
    package static func read(_ file: OpenFile, limit: Int) throws(FileError) -> [UInt8] {
        var bytes: [UInt8] = []
        var chunk = [UInt8](repeating: 0, count: 16384)
        while bytes.count < limit {
            let count = Glibc.read(file.descriptor, &chunk, chunk.count)
            if count < 0 && errno == EINTR { continue }
            guard count >= 0 else { throw FileError("read", file.path) }
            if count == 0 { break }
            bytes += chunk[..<count].prefix(limit - bytes.count)
        }
        return bytes
    }

    package static func text(_ path: String) throws(FileError) -> String {
        String(decoding: try read(path), as: UTF8.self)
    }

    package static func text(_ path: String, limit: Int) throws(FileError) -> String {
        String(decoding: try read(path, limit: limit), as: UTF8.self)
    }

    /// Returns the sorted names in a directory, without `.` and `..`.
    package static func list(_ path: String) throws(FileError) -> [String] {
        guard let directory = opendir(path) else { throw FileError("opendir", path) }
        defer { closedir(directory) }
        var names: [String] = []
        while let entry = readdir(directory) {
            let name = withUnsafeBytes(of: &entry.pointee.d_name) {
                String(decoding: $0.prefix { $0 != 0 }, as: UTF8.self)
            }
            if name != "." && name != ".." { names.append(name) }
        }
        return names.sorted()
    }

    /// The names in a directory; empty if it is missing.
    package static func listIfPresent(_ path: String) throws(FileError) -> [String] {
        do throws(FileError) { return try list(path) } catch {
            guard error.isMissing else { throw error }
            return []
        }
    }

    /// The names in a directory; empty if it is missing or cannot be read. Use `listIfPresent` where an empty list
    /// would make the caller act.
    package static func names(in path: String) -> [String] {
        do throws(FileError) { return try list(path) } catch { return [] }
    }

    /// Removes a file or a directory tree without following links or entering another file system. A missing path is
    /// not an error. The tree may be writable by untrusted users, because `TenantDirectory` works through descriptors,
    /// but its parent directories must not be.
    package static func removeTree(_ path: String) throws(FileError) {
        let parentPath = parent(of: path)
        do throws(FileError) {
            try TenantDirectory(parentPath.isEmpty ? "." : parentPath).remove(lastComponent(path))
        } catch {
            if !error.isMissing { throw error }
        }
    }

    /// Removes a file; a missing one is not an error. With `isDurable`, the removal survives a power cut.
    package static func remove(_ path: String, isDurable: Bool = false) throws(FileError) {
        guard unlink(path) == 0 else {
            if errno == ENOENT { return }
            throw FileError("unlink", path)
        }
        if isDurable { try syncDirectory(parent(of: path)) }
    }

    package static func rename(_ from: String, to: String) throws(FileError) {
        guard Glibc.rename(from, to) == 0 else { throw FileError("rename", from) }
    }

    /// Creates a symbolic link at `path`, atomically replacing any existing link.
    package static func link(_ target: String, at path: String) throws(FileError) {
        let temporary = path + "_tmp"
        try remove(temporary)
        guard symlink(target, temporary) == 0 else { throw FileError("symlink", temporary) }
        try rename(temporary, to: path)
    }

    /// The target of a symbolic link; nil if the path is not a link or cannot be read.
    package static func readLink(_ path: String) -> String? {
        var buffer = [UInt8](repeating: 0, count: 4096)
        let count = buffer.withUnsafeMutableBytes { bytes in
            bytes.baseAddress.map { readlink(path, $0.assumingMemoryBound(to: CChar.self), bytes.count) } ?? -1
        }
        return count > 0 ? String(decoding: buffer[..<count], as: UTF8.self) : nil
    }

    /// Resolves symbolic links, `.` and `..` in a path. Returns nil if the path does not exist.
    package static func realPath(_ path: String) -> String? {
        guard let resolved = realpath(path, nil) else { return nil }
        defer { free(resolved) }
        return String(cString: resolved)
    }

    package static func changeMode(_ path: String, _ mode: mode_t) throws(FileError) {
        guard chmod(path, mode) == 0 else { throw FileError("chmod", path) }
    }

    /// Changes the owner without following a link. The default for `user` leaves the owner unchanged.
    package static func changeOwner(_ path: String, user: uid_t = uid_t.max, group: gid_t) throws(FileError) {
        guard lchown(path, user, group) == 0 else { throw FileError("chown", path) }
    }

    // MARK: mounts

    package static func mountHugePages(
        at path: String, pageBytes: Int64, mode: mode_t, group: gid_t?
    ) throws(FileError) {
        let options = "pagesize=\(pageBytes),mode=" + String(mode, radix: 8) + (group.map { ",gid=\($0)" } ?? "")
        guard mount("hugetlbfs", path, "hugetlbfs", 0, options) == 0 else {
            throw FileError("mount hugetlbfs", path)
        }
        // Set the mode again, because the kernel ignores the setgid bit in the mount options.
        try changeMode(path, mode)
    }

    package static func bindMount(_ source: String, at path: String) throws(FileError) {
        guard mount(source, path, nil, UInt(MS_BIND), nil) == 0 else { throw FileError("bind mount", path) }
    }

    /// Unmounts a path lazily, so it succeeds even if the mount is in use. A path that is not a mount point is ignored.
    package static func unmount(_ path: String) throws(FileError) {
        guard umount2(path, Int32(MNT_DETACH) | Int32(UMOUNT_NOFOLLOW)) == 0 || errno == EINVAL || errno == ENOENT
        else {
            throw FileError("umount", path)
        }
    }

    /// Returns the mount points below a directory, in the order in which they were mounted.
    /// The paths begin with `directory`, also if it has symbolic links, which the kernel's list has resolved.
    package static func mountPoints(below directory: String) throws(FileError) -> [String] {
        let prefix = ((realPath(directory) ?? directory) + "/").utf8
        return try Array(text("/proc/self/mountinfo").utf8).split(separator: UInt8(ascii: "\n")).compactMap { line in
            // The fifth field is the mount point. The fourth may be a pod's subPath, whose end can join the space.
            let fields = line.split(separator: UInt8(ascii: " "), maxSplits: 5)
            guard fields.count > 4, fields[4].starts(with: prefix) || fields[4].contains(UInt8(ascii: "\\")) else {
                return nil
            }
            let path = unescapingOctal(String(decoding: fields[4], as: UTF8.self)[...])
            guard path.utf8.starts(with: prefix) else { return nil }
            return directory + "/" + String(decoding: path.utf8.dropFirst(prefix.count), as: UTF8.self)
        }
    }

    /// Decodes a field of mountinfo, where the kernel writes a space, tab, line break or backslash as `\` and three
    /// octal digits.
    private static func unescapingOctal(_ field: Substring) -> String {
        var decoded: [UInt8] = []
        var rest = field.utf8
        while let byte = rest.popFirst() {
            if byte == UInt8(ascii: "\\"), let code = UInt8(String(decoding: rest.prefix(3), as: UTF8.self), radix: 8) {
                decoded.append(code)
                rest = rest.dropFirst(3)
            } else {
                decoded.append(byte)
            }
        }
        return String(decoding: decoded, as: UTF8.self)
    }

    /// Whether the path is on another device than its parent. A bind mount within one file system is not detected.
    package static func isMountPoint(_ path: String) -> Bool {
        guard let entry = linkStatus(path), let parentEntry = linkStatus(parent(of: path)) else { return false }
        return entry.device != parentEntry.device
    }
}

// File operations inside a `TenantDirectory`, a directory that a pod can modify. Only `read` accepts a relative path.
// The other functions work on direct entries of the directory; to reach a deeper file, open its parent directory first.
import CLinux
import Glibc

extension TenantDirectory {
    /// Reads up to `limit` bytes from the regular file at the relative path `relativePath`.
    /// By default, symbolic links are followed while they stay inside the directory.
    package func read(
        _ relativePath: String, links: Links = .inside, limit: Int = Files.fileBytesMax
    ) throws(FileError) -> [UInt8] {
        let file = try open(relativePath, links: links).openForReading()
        return try Files.read(file, limit: limit)
    }

    /// Returns the sorted names of the directory's entries.
    package func names() throws(FileError) -> [String] {
        let stream = try stream()
        var names: [String] = []
        while let name = try stream.next() { names.append(String(cString: name)) }
        return names.sorted()
    }

    /// Opens the directory anew to read its entries. `file` is the directory's own descriptor, which may be `O_PATH`.
    func stream() throws(FileError) -> DirectoryStream {
        let descriptor = openat(file.descriptor, ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC)
        guard descriptor >= 0 else { throw FileError("open", path) }
        return try DirectoryStream(descriptor, path)
    }

    /// The status of an entry, without following a link; nil if there is no such entry.
    package func status(_ name: String) -> FileStatus? {
        Self.isValidName(name) ? FileStatus(name, in: file.descriptor) : nil
    }

    /// The target of a symbolic link; nil if the entry is not a link.
    package func readLink(_ name: String) -> String? {
        guard Self.isValidName(name) else { return nil }
        var bytes = [CChar](repeating: 0, count: 4096)
        let count = readlinkat(file.descriptor, name, &bytes, bytes.count)
        return count > 0 ? String(decoding: bytes[..<count].map(UInt8.init(bitPattern:)), as: UTF8.self) : nil
    }

    package func rename(_ name: String, to newName: String) throws(FileError) {
        try validateName(name)
        try validateName(newName)
        guard renameat(file.descriptor, name, file.descriptor, newName) == 0 else {
            throw FileError("rename", "\(path)/\(name)")
        }
    }

    /// Creates a symbolic link called `name`, atomically replacing any link or file of that name.
    package func link(_ target: String, at name: String) throws(FileError) {
        let temporary = name + "_tmp"
        try validateName(temporary)
        try remove(temporary)
        guard symlinkat(target, file.descriptor, temporary) == 0 else {
            throw FileError("symlink", "\(path)/\(temporary)")
        }
        try rename(temporary, to: name)
    }

    /// Replaces the entry `name` with a new file. The owner and mode are set before the content is written.
    package func write(
        _ bytes: [UInt8], to name: String, mode: mode_t, user: uid_t? = nil, group: gid_t? = nil
    ) throws(FileError) {
        try create(name, mode: mode, user: user, group: group).append(bytes)
    }

    /// Replaces an entry with an empty file, and returns it open for writing.
    package func create(
        _ name: String, mode: mode_t, user: uid_t? = nil, group: gid_t? = nil
    ) throws(FileError) -> OpenFile {
        try remove(name)
        let path = "\(path)/\(name)"
        let descriptor = openat(file.descriptor, name, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0o600)
        guard descriptor >= 0 else { throw FileError("open", path) }
        let newFile = OpenFile(descriptor, path)
        if user != nil || group != nil {
            // The maximum ID leaves the owner or group unchanged.
            guard fchown(descriptor, user ?? uid_t.max, group ?? gid_t.max) == 0 else { throw FileError("chown", path) }
        }
        guard fchmod(descriptor, mode) == 0 else { throw FileError("chmod", path) }
        return newFile
    }

    /// Removes a file, or a directory with its content, without entering another file system. A missing entry is not an
    /// error.
    package func remove(_ name: String) throws(FileError) {
        try validateName(name)
        var removal = TreeRemoval("\(path)/\(name)")
        try removal.remove(name, in: file.descriptor)
    }

    private func validateName(_ name: String) throws(FileError) {
        guard Self.isValidName(name) else { throw FileError("name", "\(path)/\(name)", EINVAL) }
    }

    /// Whether `name` is a single path component that cannot lead out of the directory.
    private static func isValidName(_ name: String) -> Bool {
        !["", ".", ".."].contains(name) && !name.utf8.contains { $0 == UInt8(ascii: "/") || $0 == 0 }
    }
}

// An open file or directory of a tree that a pod may change at any moment. No call follows a symbolic link, names are
// bytes, and errors name only the tree. Every call blocks on the disk.
import CTreeCopy
import Glibc
import System

/// The name of a directory's entry, with a zero at its end. It need not be valid UTF-8.
typealias EntryName = [CChar]

extension stat { var kind: mode_t { st_mode & S_IFMT } }

struct TreeFile {
    /// Linux allows no longer list of extended attributes, and no larger value.
    private static let attributeBytesMax: Int = 65_536
    private static let nameOffset: Int = MemoryLayout<dirent>.offset(of: \.d_name) ?? 19

    let file: OpenFile
    var descriptor: Int32 { file.descriptor }

    init(_ file: OpenFile) { self.file = file }

    /// The pod must have no control over `path`.
    init(directory path: String) throws(FileError) {
        let descriptor: Int32 = Glibc.open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC)
        guard descriptor >= 0 else { throw FileError("open", path) }
        file = OpenFile(descriptor, path)
    }

    /// Throws the error of the system call that has returned `result`, if that is negative.
    @discardableResult
    func checked<Number: SignedInteger>(_ operation: String, _ result: Number) throws(FileError) -> Number {
        let code: Int32 = errno
        guard result >= 0 else { throw FileError("\(operation) in", file.path, code) }
        return result
    }

    func status() throws(FileError) -> stat {
        var status: stat = stat()
        try checked("stat", fstat(descriptor, &status))
        return status
    }

    /// Nil if the entry does not exist.
    func status(of name: EntryName) throws(FileError) -> stat? {
        var status: stat = stat()
        let result: Int32 = fstatat(descriptor, name, &status, AT_SYMLINK_NOFOLLOW)
        if result < 0, errno == ENOENT { return nil }
        try checked("stat", result)
        return status
    }

    func open(_ name: EntryName, _ flags: Int32) throws(FileError) -> TreeFile {
        let opened: Int32 = try checked("open", openat(descriptor, name, flags | O_NOFOLLOW | O_CLOEXEC, 0o600))
        return TreeFile(OpenFile(opened, file.path))
    }

    func directory(_ name: EntryName) throws(FileError) -> TreeFile { try open(name, O_RDONLY | O_DIRECTORY) }

    /// Calls `visit` for each entry but `.` and `..`.
    func forEachName(_ visit: (EntryName) throws -> Void) throws {
        let own: Int32 = try checked("open", openat(descriptor, ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC))
        guard let stream = fdopendir(own) else {
            defer { close(own) }
            throw FileError("list in", file.path)
        }
        defer { closedir(stream) }
        while true {
            errno = 0
            guard let entry = readdir(stream) else {
                if errno != 0 { throw FileError("list in", file.path) }
                return
            }
            let name = (UnsafeRawPointer(entry) + Self.nameOffset).assumingMemoryBound(to: CChar.self)
            if strcmp(name, ".") == 0 || strcmp(name, "..") == 0 { continue }
            try visit(Array(UnsafeBufferPointer(start: name, count: strlen(name) + 1)))
        }
    }

    /// Takes the owner, mode, extended attributes and time of `source`. A new owner clears some of the others.
    func takeMetadata(of source: TreeFile, _ status: stat) throws(FileError) {
        try checked("chown", fchown(descriptor, status.st_uid, status.st_gid))
        try takeAttributes(of: source)
        try checked("chmod", fchmod(descriptor, status.st_mode & 0o7777))
        try checked("set the time", futimens(descriptor, [status.st_mtim, status.st_mtim]))
    }

    /// Takes the extended attributes, which hold the ACLs too. Both descriptors may be of `O_PATH`.
    func takeAttributes(of source: TreeFile) throws(FileError) {
        let wanted: [EntryName] = try source.attributeNames()
        for name in try attributeNames() where !wanted.contains(name) {
            try checked("remove an attribute", tern_remove_attribute(descriptor, name))
        }
        for name in wanted {
            var value: [UInt8] = [UInt8](repeating: 0, count: Self.attributeBytesMax)
            let count: Int = tern_get_attribute(source.descriptor, name, &value, Self.attributeBytesMax)
            if count < 0, errno == ENODATA { continue }
            try source.checked("read an attribute", count)
            try checked("set an attribute", tern_set_attribute(descriptor, name, value, count))
        }
    }

    /// Leaves out the label of SELinux, which the runtime gives to a pod's files.
    private func attributeNames() throws(FileError) -> [EntryName] {
        let size: Int = tern_list_attributes(descriptor, nil, 0)
        if size == 0 || (size < 0 && errno == ENOTSUP) { return [] }
        var names: [CChar] = [CChar](repeating: 0, count: Self.attributeBytesMax)
        let count: Int = try checked(
            "list attributes", tern_list_attributes(descriptor, &names, Self.attributeBytesMax))
        return names[..<count].split(separator: 0).map { Array($0) + [0] }.filter {
            strcmp($0, "security.selinux") != 0
        }
    }
}

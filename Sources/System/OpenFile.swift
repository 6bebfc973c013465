// File and directory descriptors that close automatically. A descriptor keeps referring to the same file even if its
// path later names another one.
import CLinux
import Glibc

/// A file descriptor that is closed when the last reference to this object is released.
package final class OpenFile: Sendable {
    /// `O_PATH`, which Swift's C overlay lacks. It refers to a file without opening its content, so opening a FIFO does
    /// not block and opening a device has no side effects.
    package static let pathOnly: Int32 = 0x20_0000

    package let descriptor: Int32
    /// The file's path, for error messages.
    package let path: String

    /// Takes over an open descriptor.
    package init(_ descriptor: Int32, _ path: String) {
        self.descriptor = descriptor
        self.path = path
    }

    deinit { close(descriptor) }

    /// A path that always refers to this open file. It allows calls that an `O_PATH` descriptor does not support, such
    /// as `chmod` or opening for reading.
    package var pinnedPath: String { "/proc/self/fd/\(descriptor)" }

    package var status: FileStatus? { FileStatus(file: descriptor) }

    /// Reopens the file for reading. Throws unless it is a regular file.
    package func openForReading() throws(FileError) -> OpenFile {
        guard status?.hasFileType(S_IFREG) == true else { throw FileError("read (not a regular file)", path, EINVAL) }
        let file = open(pinnedPath, O_RDONLY | O_CLOEXEC)
        guard file >= 0 else { throw FileError("open", path) }
        return OpenFile(file, path)
    }

    /// Writes all of `bytes` at the current file offset, or throws.
    package func append(_ bytes: [UInt8]) throws(FileError) { try Files.writeAll(bytes, descriptor, path) }

    package func changeMode(_ mode: mode_t) throws(FileError) {
        guard chmod(pinnedPath, mode) == 0 else { throw FileError("chmod", path) }
    }

    /// The default for `user` leaves the owner unchanged.
    package func changeOwner(user: uid_t = uid_t.max, group: gid_t) throws(FileError) {
        guard tern_own_file(descriptor, user, group) == 0 else { throw FileError("chown", path) }
    }
}

/// Reads the entries of an open directory. Names are returned as C strings, because they need not be valid UTF-8.
final class DirectoryStream {
    /// The offset of the name in a directory entry. The fallback is right for all 64-bit machines.
    private static let nameOffset = MemoryLayout<dirent>.offset(of: \.d_name) ?? 19
    private static let dot = CChar(UInt8(ascii: "."))

    private let stream: OpaquePointer
    private let path: String

    /// Takes over the descriptor of a directory.
    init(_ descriptor: Int32, _ path: String) throws(FileError) {
        guard let stream = fdopendir(descriptor) else {
            let error = FileError("opendir", path)
            close(descriptor)
            throw error
        }
        self.stream = stream
        self.path = path
    }

    deinit { closedir(stream) }

    var descriptor: Int32 { dirfd(stream) }

    /// The position of the next entry. It is also valid for another stream of the same directory.
    var position: Int {
        get { telldir(stream) }
        set { seekdir(stream, newValue) }
    }

    /// Returns the next name, skipping `.` and `..`, or nil at the end. The pointer is valid until the next call.
    func next() throws(FileError) -> UnsafePointer<CChar>? {
        while true {
            errno = 0
            guard let entry = readdir(stream) else {
                guard errno == 0 else { throw FileError("readdir", path) }
                return nil
            }
            let name = (UnsafeRawPointer(entry) + Self.nameOffset).assumingMemoryBound(to: CChar.self)
            if name[0] == Self.dot, name[1] == 0 || (name[1] == Self.dot && name[2] == 0) { continue }
            return name
        }
    }
}

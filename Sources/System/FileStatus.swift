// The result of `stat` for a file.
import CLinux
import Glibc

package struct FileStatus: Sendable {
    /// The mask of the file type bits in the mode (`S_IFMT`, which is ambiguous in Swift because two modules define
    /// it).
    private static let kindBits: UInt32 = 0o170000
    private let found: tern_file_status

    /// The status of the file at `path`, or of a link itself unless `follows`; nil if there is no such file.
    package init?(_ path: String, follows: Bool) {
        var found = tern_file_status()
        guard tern_file_status(path, follows ? 1 : 0, &found) == 0 else { return nil }
        self.found = found
    }

    /// The status of an entry of an open directory. Links are not followed.
    init?(_ name: UnsafePointer<CChar>, in directory: Int32) {
        var found = tern_file_status()
        guard tern_file_status_in(directory, name, &found) == 0 else { return nil }
        self.found = found
    }

    /// The status of an open file.
    package init?(file: Int32) {
        var found = tern_file_status()
        guard tern_open_file_status(file, &found) == 0 else { return nil }
        self.found = found
    }

    /// The twelve bits that chmod sets.
    package var permissions: UInt32 { found.mode & 0o7777 }
    package var user: UInt32 { found.user }
    package var group: UInt32 { found.group }
    package var device: UInt64 { found.device }
    package var inode: UInt64 { found.inode }
    package var links: UInt64 { found.links }
    package var size: Int64 { found.size }
    package var bytesOnDisk: Int64 { found.blocks &* 512 }
    package var isDirectory: Bool { isKind(S_IFDIR) }

    package func isSameFile(as other: FileStatus) -> Bool { device == other.device && inode == other.inode }

    /// Whether the file has this type: S_IFREG, S_IFSOCK and so on.
    package func isKind(_ kind: mode_t) -> Bool { found.mode & Self.kindBits == UInt32(kind) }
}

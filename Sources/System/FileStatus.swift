// The result of `stat` for a file.
import CLinux
import Glibc

package struct FileStatus: Sendable {
    /// The mask of the file type bits in the mode (`S_IFMT`, which is ambiguous in Swift because two modules define
    /// it).
    private static let fileTypeMask: UInt32 = 0o170000
    /// The fields of `stat`. The C module `CLinux` defines this struct and the `tern_` functions that fill it.
    private let raw: tern_file_status

    /// The status of the file at `path`, or of a link itself unless `follows`; nil if there is no such file.
    package init?(_ path: String, follows: Bool) {
        var raw = tern_file_status()
        guard tern_file_status(path, follows ? 1 : 0, &raw) == 0 else { return nil }
        self.raw = raw
    }

    /// The status of an entry of an open directory. Links are not followed.
    init?(_ name: UnsafePointer<CChar>, in directory: Int32) {
        var raw = tern_file_status()
        guard tern_file_status_in(directory, name, &raw) == 0 else { return nil }
        self.raw = raw
    }

    /// The status of an open file.
    package init?(file: Int32) {
        var raw = tern_file_status()
        guard tern_open_file_status(file, &raw) == 0 else { return nil }
        self.raw = raw
    }

    /// The twelve bits that chmod sets.
    package var permissions: UInt32 { raw.mode & 0o7777 }
    package var user: UInt32 { raw.user }
    package var group: UInt32 { raw.group }
    package var device: UInt64 { raw.device }
    package var inode: UInt64 { raw.inode }
    /// The number of hard links.
    package var links: UInt64 { raw.links }
    package var size: Int64 { raw.size }
    /// `stat` counts blocks of 512 bytes, whatever the block size of the file system.
    package var bytesOnDisk: Int64 { raw.blocks &* 512 }
    package var isDirectory: Bool { hasFileType(S_IFDIR) }

    package func isSameFile(as other: FileStatus) -> Bool { device == other.device && inode == other.inode }

    /// Whether the file has this type: S_IFREG, S_IFSOCK and so on.
    package func hasFileType(_ kind: mode_t) -> Bool { (raw.mode & Self.fileTypeMask) == UInt32(kind) }
}

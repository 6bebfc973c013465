// The identity of a file, which shows that a program has been replaced.
import System

/// Tells one file from another that had the same path.
package struct FileIdentity: Sendable, Equatable {
    private let device: UInt64
    private let inode: UInt64

    package init(device: UInt64, inode: UInt64) { (self.device, self.inode) = (device, inode) }

    /// Nil if there is no such file, or it cannot be looked at.
    package init?(of path: String?) {
        guard let status = path.flatMap(Files.status) else { return nil }
        self.init(device: status.device, inode: status.inode)
    }
}

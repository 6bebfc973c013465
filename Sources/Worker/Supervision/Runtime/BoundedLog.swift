// Bounds a log file that another process keeps open for appending and never reopens. The end of the file is copied to
// `PATH.1`, and the file is emptied in place. A line that arrives between these two steps is lost.
import Glibc
import System

package struct BoundedLog: Sendable {
    private let path: String
    /// The size beyond which the log is rotated, and the most that is kept of it.
    private let bytesMax: Int

    package init(path: String, bytesMax: Int = 4 << 20) { (self.path, self.bytesMax) = (path, bytesMax) }

    /// The log is emptied even if the copy fails, because a full disk needs that most.
    package func rotateIfFull() throws(FileError) {
        guard let size = Files.status(path)?.size, size > Int64(bytesMax) else { return }
        let descriptor: Int32 = open(path, O_RDWR | O_CLOEXEC)
        guard descriptor >= 0 else { throw FileError("open", path) }
        let file = OpenFile(descriptor, path)
        defer { withExtendedLifetime(file) {} }
        guard lseek(descriptor, off_t(-bytesMax), SEEK_END) >= 0 else { throw FileError("seek", path) }
        let end: [UInt8] = try Files.read(file, limit: bytesMax)
        guard ftruncate(descriptor, 0) == 0 else { throw FileError("truncate", path) }
        try Files.write(end, to: path + ".1")
    }
}

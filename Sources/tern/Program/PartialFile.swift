// Writes a file under a temporary name and renames it when complete, so that an interrupted command leaves no truncated
// file.
import Glibc
import System

/// A file that gets its name when it is complete.
package final class PartialFile {
    private let path: String
    private let descriptor: Int32
    private var isFinished = false

    package init(_ path: String) throws {
        self.path = path
        descriptor = open(path + ".part", O_RDWR | O_CREAT | O_TRUNC | O_CLOEXEC, 0o600)
        guard descriptor >= 0 else { throw CommandFailure("\(path).part: \(String(cString: strerror(errno)))") }
    }

    deinit {
        close(descriptor)
        if !isFinished { unlink(path + ".part") }
    }

    package static func write(_ path: String, _ body: (Int32) throws -> Void) throws {
        let file = try PartialFile(path)
        try body(file.descriptor)
        try file.finish()
    }

    package func append(_ bytes: [UInt8]) throws {
        var written = 0
        while written < bytes.count {
            let count = bytes[written...].withUnsafeBytes { Glibc.write(descriptor, $0.baseAddress, $0.count) }
            if count < 0, errno == EINTR { continue }
            guard count > 0 else { throw CommandFailure("\(path).part: \(String(cString: strerror(errno)))") }
            written += count
        }
    }

    package func finish() throws {
        try Files.renameDurably(path + ".part", as: path)
        isFinished = true
    }
}

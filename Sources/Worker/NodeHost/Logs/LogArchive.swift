// Compresses rotated container logs: `0.log.20260101-120000` becomes `0.log.20260101-120000.gz`. The calls block. Pods
// may modify the directory, so only regular files are read, and anything that has the new file's name is replaced.
import Glibc
import NIOCore
import NetHTTP
import System

enum LogArchive {
    static let ending = ".gz"
    /// The suffix of a file that is still being written.
    static let unfinished = ".tmp"
    /// The log is compressed in pieces of this size, which bounds the memory use. Each piece is a complete gzip member,
    /// and the format allows members to be concatenated.
    private static let pieceBytes = 1 << 20

    static func compress(_ name: String, in folder: TenantDirectory) throws {
        let log = try folder.open(name, links: .refused).reading()
        let new = try folder.create(name + unfinished, mode: 0o640)
        var piece = try Files.read(log, limit: pieceBytes)
        while !piece.isEmpty {
            guard let packed = Gzip.compress(ByteBuffer(bytes: piece)) else {
                throw FileError("compress", "\(folder.path)/\(name)", ENOMEM)
            }
            try new.append(Array(packed.readableBytesView))
            piece = try Files.read(log, limit: pieceBytes)
        }
        try folder.rename(name + unfinished, to: name + ending)
        try folder.remove(name)
    }
}

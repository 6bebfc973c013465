// Compresses rotated container logs: `0.log.20260101-120000` becomes `0.log.20260101-120000.gz`. The calls block. Pods
// may modify the directory, so only regular files are read, and anything that has the new file's name is replaced.
import Glibc
import NIOCore
import NetHTTP
import System

enum LogArchive {
    static let compressedSuffix = ".gz"
    /// The suffix of a file that is still being written.
    static let temporarySuffix = ".tmp"
    /// The log is compressed in chunks of this size, which bounds the memory use. Each chunk is a complete gzip member,
    /// and the format allows members to be concatenated.
    private static let chunkBytes = 1 << 20

    static func compress(_ name: String, in folder: TenantDirectory) throws {
        let log = try folder.open(name, links: .refused).openForReading()
        let archive = try folder.create(name + temporarySuffix, mode: 0o640)
        var chunk = try Files.read(log, limit: chunkBytes)
        while !chunk.isEmpty {
            guard let compressed = Gzip.compress(ByteBuffer(bytes: chunk)) else {
                throw FileError("compress", "\(folder.path)/\(name)", ENOMEM)
            }
            try archive.append(Array(compressed.readableBytesView))
            chunk = try Files.read(log, limit: chunkBytes)
        }
        try folder.rename(name + temporarySuffix, to: name + compressedSuffix)
        try folder.remove(name)
    }
}

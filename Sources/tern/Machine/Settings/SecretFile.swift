// Reads the words of a secret from a file or from standard input (`-`).
import Glibc
import NetPKI
import Operations
import Program
import System

package enum SecretFile {
    private static let bytesMax = 4096

    /// Reads the first `count` words and then stops, so that a user at a terminal need not type end-of-file.
    package static func words(_ path: String, _ count: Int) throws -> [String] {
        let descriptor = path == "-" ? STDIN_FILENO : open(path, O_RDONLY | O_CLOEXEC)
        guard descriptor >= 0 else { throw CommandFailure("\(path): \(String(cString: strerror(errno)))") }
        defer { if descriptor != STDIN_FILENO { close(descriptor) } }
        if descriptor == STDIN_FILENO && isatty(descriptor) == 1 {
            printError(count == 1 ? "The secret:" : "The token, then the identity key:")
        }
        var bytes: [UInt8] = []
        var byte: UInt8 = 0
        while bytes.count < bytesMax {
            let bytesRead = read(descriptor, &byte, 1)
            if bytesRead < 0 && errno == EINTR { continue }
            guard bytesRead >= 0 else { throw CommandFailure("\(path): \(String(cString: strerror(errno)))") }
            if bytesRead == 0 { break }
            bytes.append(byte)
            // A zero byte may be half a character of UTF-16.
            if byte != 0, isSeparator(byte), try words(bytes).count == count { break }
        }
        return try words(bytes)
    }

    package static func clusterSecret(_ path: String) throws -> ClusterSecret {
        let word: String = try words(path, 1).first ?? ""
        do { return try ClusterSecret(word) } catch {
            throw CommandFailure("\(path == "-" ? "standard input" : path): \(error)")
        }
    }

    /// Words are separated by spaces and control characters.
    private static func isSeparator(_ byte: UInt8) -> Bool { byte <= UInt8(ascii: " ") }

    private static func words(_ bytes: [UInt8]) throws(FileError) -> [String] {
        try SavedText.text(of: bytes).utf8.split(whereSeparator: isSeparator).map {
            String(decoding: $0, as: UTF8.self)
        }
    }
}

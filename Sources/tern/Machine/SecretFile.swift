// Reads the words of a secret from a file or from standard input (`-`).
import Glibc
import Operations

enum SecretFile {
    private static let bytesMax = 4096

    /// Reads the first `count` words and then stops, so that a user at a terminal need not type end-of-file.
    static func words(_ path: String, _ count: Int) throws -> [String] {
        let file = path == "-" ? 0 : open(path, O_RDONLY | O_CLOEXEC)
        guard file >= 0 else { throw CommandFailure("\(path): \(String(cString: strerror(errno)))") }
        defer { if file != 0 { close(file) } }
        if file == 0 && isatty(0) == 1 { complain(count == 1 ? "The secret:" : "The token, then the identity key:") }
        var text: [UInt8] = []
        var byte: UInt8 = 0
        while text.count < bytesMax {
            let got = read(file, &byte, 1)
            if got < 0 && errno == EINTR { continue }
            guard got >= 0 else { throw CommandFailure("\(path): \(String(cString: strerror(errno)))") }
            if got == 0 { break }
            text.append(byte)
            if byte <= 0x20 && words(text).count == count { break }
        }
        return words(text)
    }

    private static func words(_ text: [UInt8]) -> [String] {
        text.split { $0 <= 0x20 }.map { String(decoding: $0, as: UTF8.self) }
    }
}

// Reads a file that a person may have saved with an editor, such as a configuration or a certificate. Foundation
// chooses the encoding (docs/decisions/0124). Files that only programs write are read with `Files.text`.
import CLinux
import FoundationEssentials
import Glibc
import System

package enum SavedText {
    /// The text of a file or pipe in UTF-8, or in UTF-16 with a byte order mark. The mark is dropped.
    package static func read(_ path: String, limit: Int = Files.fileBytesMax) throws(FileError) -> String {
        let bytes: [UInt8] = try Files.read(path, limit: limit + 1)
        guard bytes.count <= limit else { throw FileError("read", path, EFBIG) }
        return try text(of: bytes)
    }

    package static func text(of bytes: [UInt8]) throws(FileError) -> String {
        // Foundation chooses an encoding only for a regular file.
        let copy: Int32 = tern_memory_file()
        guard copy >= 0 else { throw FileError("create", "a file in memory") }
        defer { close(copy) }
        guard write(copy, bytes, bytes.count) == bytes.count else { throw FileError("write", "a file in memory") }
        var encoding: String.Encoding = .utf8
        do { return try String(contentsOfFile: "/proc/self/fd/\(copy)", usedEncoding: &encoding) } catch {
            // Two encodings are mixed, as after a comment in Latin-1 or an `echo >>` to UTF-16. ASCII is kept in both.
            let text: String = String(decoding: bytes.filter { $0 != 0 }, as: UTF8.self)
            return String(text.unicodeScalars.drop { $0 == "\u{FEFF}" || $0 == "\u{FFFD}" })
        }
    }
}

// Reads a file that a person has saved with an editor, such as a configuration or a certificate. Foundation chooses the
// encoding (docs/decisions/0124). Files that programs write are read with `Files.text`.
import FoundationEssentials
import Glibc
import System

package enum SavedText {
    /// The text of a file in UTF-8, or in UTF-16 with a byte order mark. The mark is dropped.
    package static func read(_ path: String, limit: Int = Files.fileBytesMax) throws(FileError) -> String {
        // Foundation reads no pipe, and has no limit.
        guard let status = Files.status(path), status.hasFileType(S_IFREG), status.size <= limit else {
            return try utf8(path, limit: limit)
        }
        var encoding = String.Encoding.utf8
        do { return try String(contentsOfFile: path, usedEncoding: &encoding) } catch {
            // This names the system's error, or replaces invalid bytes, so that a comment in Latin-1 does no harm.
            return try utf8(path, limit: limit)
        }
    }

    private static func utf8(_ path: String, limit: Int) throws(FileError) -> String {
        let bytes: [UInt8] = try Files.read(path, limit: limit + 1)
        guard bytes.count <= limit else { throw FileError("read", path, EFBIG) }
        return String(decoding: bytes, as: UTF8.self)
    }
}

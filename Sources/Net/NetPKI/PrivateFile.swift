// Reads and writes files with keys and certificates. Writes are atomic and durable, with mode 0600 by default, so no
// half-written key is ever left behind.
import Glibc
import System

/// Reading and atomic writing of small secret files.
package enum PrivateFile {
    /// Files above this size are refused.
    package static let fileBytesMax = 1 << 20

    package static func read(_ path: String) throws(PKIError) -> String {
        do throws(FileError) { return try SavedText.read(path, limit: fileBytesMax) } catch {
            throw .file(path: path, errno: error.code)
        }
    }

    /// False only if the file is certainly missing; see `Files.exists`.
    package static func exists(_ path: String) -> Bool { Files.exists(path) }

    package static func write(_ text: String, to path: String, mode: UInt32 = 0o600) throws(PKIError) {
        do throws(FileError) { try Files.write(text, to: path, mode: mode_t(mode), isDurable: true) } catch {
            throw .file(path: path, errno: error.code)
        }
    }

    /// Renames a file, durably.
    package static func move(_ path: String, to target: String) throws(PKIError) {
        do throws(FileError) { try Files.renameDurably(path, as: target) } catch {
            throw .file(path: error.path, errno: error.code)
        }
    }

    /// Deletes a file durably, so that a key that is no longer trusted does not return after a power cut. A missing
    /// file is not an error.
    package static func remove(_ path: String) throws(PKIError) {
        do throws(FileError) { try Files.remove(path, isDurable: true) } catch {
            throw .file(path: path, errno: error.code)
        }
    }
}

// Small needs of many commands: a private folder for a moment, a quiet logger, and a check of an output file.
import Glibc
import Logging
import System

/// Runs `body` with a new folder that only this user may read, and removes the folder afterwards.
package func withScratchFolder<Value>(_ purpose: String, _ body: (String) async throws -> Value) async throws -> Value {
    var template = Array("/tmp/tern-\(purpose)-XXXXXX".utf8CString)
    guard mkdtemp(&template) != nil else { throw FileError("mkdtemp", "/tmp") }
    let folder = String(decoding: template.dropLast().map { UInt8(bitPattern: $0) }, as: UTF8.self)
    defer { do { try Files.removeTree(folder) } catch { printError("\(error)") } }
    return try await body(folder)
}

extension Logger {
    /// The logger of a command's clients. It shows only errors.
    package static var command: Logger {
        var logger = Logger(label: "tern", factory: { StreamLogHandler.standardError(label: $0) })
        logger.logLevel = .error
        return logger
    }
}

/// Throws unless the file could be written. It leaves the file as it is, because the command may not get that far.
package func requireWritable(_ path: String) throws {
    guard !Files.isDirectory(path) else { throw FileError("write", path, EISDIR) }
    let folder = path.utf8.contains(UInt8(ascii: "/")) ? Files.parent(of: path) + "/" : "."
    guard access(Files.exists(path) ? path : folder, W_OK) == 0 else { throw FileError("write", path) }
}

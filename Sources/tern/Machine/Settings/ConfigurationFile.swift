// Reads configuration files in YAML or JSON, encoded as UTF-8 or UTF-16, and follows their changes.
import API
import Logging
import NetPKI
import System

package enum ConfigurationFile {
    private static let reloadInterval: Duration = .seconds(60)

    /// Calls `reload` whenever one of the files has changed. If it throws, the current `subject` stay in use.
    package static func watch(
        _ paths: [String], holding subject: String, _ logger: Logger, reload: @escaping @Sendable () throws -> Void
    ) {
        guard !paths.isEmpty else { return }
        let files: String = paths.joined(separator: ", ")
        Task {
            var lastContents: [[UInt8]] = []
            do { lastContents = try paths.map { try Files.read($0) } } catch { logger.warning("\(error)") }
            while true {
                try await Task.sleep(for: reloadInterval)
                do {
                    let contents: [[UInt8]] = try paths.map { try Files.read($0) }
                    if contents == lastContents { continue }
                    lastContents = contents
                    try reload()
                    logger.notice("\(subject) replaced", metadata: ["file": "\(files)"])
                } catch { logger.error("cannot reload \(files), keeping the current \(subject): \(error)") }
            }
        }
    }

    package static func read(_ path: String) throws -> JSON {
        try YAML.parse(try SavedText.read(path))
    }
}

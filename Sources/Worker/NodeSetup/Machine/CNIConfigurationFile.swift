// Writes the CNI configuration file that the container runtime reads. Plugins that other programs have added to it are
// preserved.
import KernelNetwork
import Logging
import System

package struct CNIConfigurationFile: Sendable {
    package static let directory = "/etc/cni/net.d"
    private static let bytesMax = 1 << 20

    package let path: String
    private let logger: Logger

    package init(in directory: String = Self.directory, logger: Logger) {
        path = "\(directory)/\(CNIConfiguration.fileName)"
        self.logger = logger
    }

    /// Whether the directory has a configuration that a runtime reads, of any program.
    package static func hasAny(in directory: String = Self.directory) -> Bool { !names(in: directory).isEmpty }

    private static func names(in directory: String) -> [String] {
        Files.names(in: directory).filter { name in [".conf", ".conflist", ".json"].contains { name.hasSuffix($0) } }
    }

    /// Whether a runtime, which takes the first file by name, runs only the worker's own plugins.
    package var isPlain: Bool {
        guard Self.names(in: Files.parent(of: path)).min() == CNIConfiguration.fileName else { return false }
        do { return !CNIConfiguration.hasAdditions(try Files.text(path, limit: Self.bytesMax)) } catch { return false }
    }

    /// Writes the configuration `generated`, merging it into the existing file if there is one. A file that cannot be
    /// merged is renamed and replaced.
    package func write(_ generated: String) throws {
        guard Files.exists(path) else { return try Files.write(generated, to: path) }
        let existing = try Files.text(path, limit: Self.bytesMax)
        var merged = generated
        do { merged = try CNIConfiguration.merge(generated, into: existing) } catch {
            try moveAside("cannot be changed: \(error)")
        }
        if merged != existing || !Files.exists(path) { try Files.write(merged, to: path) }
    }

    /// Removes the file. If other programs have added to it, it is renamed instead, so that their additions are not
    /// lost.
    package func remove() throws {
        guard Files.exists(path) else { return }
        guard CNIConfiguration.hasAdditions(try Files.text(path, limit: Self.bytesMax)) else {
            return try Files.remove(path)
        }
        try moveAside("has parts of other programs and is not used any more")
    }

    /// Renames the file to `*.old`, which runtimes ignore because they read only certain extensions.
    private func moveAside(_ reason: String) throws {
        try Files.rename(path, to: "\(path).old")
        logger.warning("\(path) \(reason). It is now \(path).old")
    }
}

// Writes the CNI configuration file that the container runtime reads. Plugins that other programs have added to it are
// preserved.
import Logging
import Network

package struct NetworkFile: Sendable {
    package static let directory = "/etc/cni/net.d"
    private static let bytesMax = 1 << 20

    let path: String
    private let logger: Logger

    package init(in directory: String = Self.directory, logger: Logger) {
        path = "\(directory)/\(CNIConfiguration.fileName)"
        self.logger = logger
    }

    /// Puts Tern's part of `fresh` in place. A file that cannot be changed is set aside.
    package func write(_ fresh: String) throws {
        guard Files.exists(path) else { return try Files.write(fresh, to: path) }
        let present = try Files.text(path, limit: Self.bytesMax)
        var wanted = fresh
        do { wanted = try CNIConfiguration.merge(fresh, into: present) } catch {
            try setAside("cannot be changed: \(error)")
        }
        if wanted != present || !Files.exists(path) { try Files.write(wanted, to: path) }
    }

    /// Hides the file from the runtime. Additions of other programs are kept under another name.
    package func remove() throws {
        guard Files.exists(path) else { return }
        guard CNIConfiguration.hasAdditions(try Files.text(path, limit: Self.bytesMax)) else {
            return try Files.remove(path)
        }
        try setAside("has parts of other programs and is not used any more")
    }

    /// Runtimes read names with certain ends only.
    private func setAside(_ why: String) throws {
        try Files.rename(path, to: "\(path).old")
        logger.warning("\(path) \(why). It is now \(path).old")
    }
}

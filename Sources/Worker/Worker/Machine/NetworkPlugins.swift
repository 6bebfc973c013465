// Gathers the CNI plugin binaries in one directory, because containerd before 2.1 searches only one. Third-party
// plugins are installed in /opt/cni/bin, whereas distributions use their own directories. The distribution's plugins
// are therefore symlinked into /opt/cni/bin, without replacing existing files.
import Glibc
import Logging

package struct NetworkPlugins: Sendable {
    package static let folder = "/opt/cni/bin"
    package static let distributions = ["/usr/lib/cni", "/usr/libexec/cni"]

    private let folder: String
    private let sources: [String]

    package init(folder: String = Self.folder, sources: [String] = Self.distributions) {
        self.folder = folder
        self.sources = sources
    }

    /// Whether the machine has the plugins that Tern's own network needs.
    package var areThere: Bool {
        ["ptp", "host-local"].allSatisfy { name in ([folder] + sources).contains { Files.exists("\($0)/\(name)") } }
    }

    /// Creates the links and returns the directory for the runtime to search. If linking fails, that is the
    /// distribution's directory.
    package func gather(_ logger: Logger) -> String {
        do {
            try link()
            return folder
        } catch {
            let other = sources.first { Files.exists("\($0)/ptp") } ?? folder
            logger.warning("network plugins in \(folder) are not found, only those in \(other): \(error)")
            return other
        }
    }

    private func link() throws(FileError) {
        try Files.makeDirectory(folder)
        for source in sources {
            for name in Files.names(in: source).sorted() {
                let (program, place) = ("\(source)/\(name)", "\(folder)/\(name)")
                guard access(program, X_OK) == 0 else { continue }
                if isAbandoned(place) { try Files.remove(place) }
                guard symlink(program, place) == 0 || errno == EEXIST else { throw FileError("symlink", place) }
            }
        }
    }

    /// Whether `place` is a dangling symbolic link into one of the distribution's directories.
    private func isAbandoned(_ place: String) -> Bool {
        guard !Files.exists(place), let target = Files.readLink(place) else { return false }
        return sources.contains { target.hasPrefix("\($0)/") }
    }
}

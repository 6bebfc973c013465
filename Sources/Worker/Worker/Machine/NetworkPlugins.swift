// Gathers the CNI plugin binaries in one directory. Other networks and service meshes install theirs in /opt/cni/bin,
// distributions use their own directories, and containerd before 2.1 searches only one. So the distribution's plugins
// are linked into /opt/cni/bin, without replacing existing files.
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

    /// Returns the folder in which the runtime finds all of them.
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

    /// A link of an earlier start whose program has moved.
    private func isAbandoned(_ place: String) -> Bool {
        guard !Files.exists(place), let target = Files.readLink(place) else { return false }
        return sources.contains { target.hasPrefix("\($0)/") }
    }
}

// Gathers the CNI plugin binaries in one directory, because containerd before 2.1 searches only one. Third-party
// plugins are installed in /opt/cni/bin, whereas distributions use their own directories. The distribution's plugins
// are therefore symlinked into /opt/cni/bin, without replacing existing files.
import Glibc
import Logging

package struct CNIPlugins: Sendable {
    package static let folder = "/opt/cni/bin"
    package static let distributionFolders = ["/usr/lib/cni", "/usr/libexec/cni"]

    private let folder: String
    /// The distribution's directories, whose plugins are linked into `folder`.
    private let sources: [String]

    package init(folder: String = Self.folder, sources: [String] = Self.distributionFolders) {
        self.folder = folder
        self.sources = sources
    }

    /// Whether the machine has the plugins that Tern's own network needs.
    package var areInstalled: Bool {
        ["ptp", "host-local"].allSatisfy { name in ([folder] + sources).contains { Files.exists("\($0)/\(name)") } }
    }

    /// Creates the links and returns the directory for the runtime to search. If linking fails, that is the
    /// distribution's directory.
    package func linkIntoOneDirectory(_ logger: Logger) -> String {
        do {
            try createLinks()
            return folder
        } catch {
            let distributionFolder = sources.first { Files.exists("\($0)/ptp") } ?? folder
            logger.warning("network plugins in \(folder) are not found, only those in \(distributionFolder): \(error)")
            return distributionFolder
        }
    }

    private func createLinks() throws(FileError) {
        try Files.makeDirectory(folder)
        for source in sources {
            for name in Files.names(in: source).sorted() {
                let (program, linkPath) = ("\(source)/\(name)", "\(folder)/\(name)")
                guard access(program, X_OK) == 0 else { continue }
                if isDanglingLink(linkPath) { try Files.remove(linkPath) }
                guard symlink(program, linkPath) == 0 || errno == EEXIST else { throw FileError("symlink", linkPath) }
            }
        }
    }

    /// Whether `linkPath` is a dangling symbolic link into one of the distribution's directories.
    private func isDanglingLink(_ linkPath: String) -> Bool {
        guard !Files.exists(linkPath), let target = Files.readLink(linkPath) else { return false }
        return sources.contains { target.hasPrefix("\($0)/") }
    }
}

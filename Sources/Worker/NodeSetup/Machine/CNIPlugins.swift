// Gathers the CNI plugin binaries in one directory, because containerd before 2.1 searches only one. Third-party
// plugins are installed in /opt/cni/bin, whereas distributions use their own directories. The distribution's plugins
// are therefore copied to /opt/cni/bin/.tern and linked from there, without replacing existing files. The links are
// relative, so they also work in a pod that mounts the directory.
import Glibc
import Logging
import System

package struct CNIPlugins: Sendable {
    package static let folder = "/opt/cni/bin"
    package static let distributionFolders = ["/usr/lib/cni", "/usr/libexec/cni"]

    private static let copies: String = ".tern"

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

    /// Differs after an upgrade of the distribution's plugins, which replaces all their files, and after a plugin has
    /// been removed from the folder.
    package var version: [FileIdentity?] {
        let removed = ["ptp", "host-local", "loopback"].filter { !Files.exists("\(folder)/\($0)") }
        return sources.map { FileIdentity(of: "\($0)/ptp") } + removed.map { _ in nil }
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

    private func createLinks() throws {
        try Files.makeDirectory("\(folder)/\(Self.copies)")
        var done: Set<String> = []
        for source in sources {
            for name in try Files.listIfPresent(source) {
                let (program, copy) = ("\(source)/\(name)", "\(Self.copies)/\(name)")
                guard access(program, X_OK) == 0, !Files.isDirectory(program), isOurs(name), done.insert(name).inserted
                else { continue }
                try Self.update("\(folder)/\(copy)", from: program)
                if Files.readLink("\(folder)/\(name)") != copy { try Files.link(copy, at: "\(folder)/\(name)") }
            }
        }
    }

    /// Whether the name is free, or a link to a copy or into one of the distribution's directories.
    private func isOurs(_ name: String) -> Bool {
        guard Files.linkStatus("\(folder)/\(name)") != nil else { return true }
        let target: String = Files.readLink("\(folder)/\(name)") ?? ""
        return (sources + [Self.copies]).contains { target.hasPrefix("\($0)/") }
    }

    /// Makes the copy equal to the program, which an upgrade of the distribution may have replaced.
    private static func update(_ copy: String, from program: String) throws {
        if let ours = Files.status(copy), let theirs = Files.status(program), ours.size == theirs.size,
            try Subprocess.attempt(["cmp", "-s", "--", program, copy]).status == 0
        {
            return
        }
        let temporary: String = copy + ".new"
        try Files.remove(temporary)
        try Subprocess.run(["cp", "--", program, temporary])
        try Files.rename(temporary, to: copy)
    }
}

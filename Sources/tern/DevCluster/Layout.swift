// The names, addresses and file paths of a development cluster. They are derived from the path of the cluster's
// directory (a clone of the repository, or any other directory), so that all commands agree on them and two clusters
// never collide. Nothing is created here.
import API
import Crypto
import Glibc
import LocalHosts
import Program
import System

/// One host of the development cluster.
package struct Host: Hashable {
    package enum Role: String { case master, worker }
    package var name: String
    package var role: Role
    /// The host's addresses on the switch, one for each of the cluster's families.
    var addresses: [String]
    /// The host's address in the primary IP family.
    package var address: String { addresses[0] }
}

package struct Layout {
    /// The directory in which the cluster was started.
    package var baseDirectory: String
    /// Whether the files were copied from a cluster that still exists, whose processes they name.
    let isCopy: Bool
    /// Six hexadecimal digits of the SHA-256 of the directory, or of its former path if it was moved. They make the names
    /// of namespaces and cgroups unique.
    package var hash: String
    var hosts: [Host]
    let addresses: ClusterAddresses
    let shape: ClusterShape

    /// Without `shape`, the layout has the one that the cluster's directory records.
    package init(baseDirectory: String, shape: ClusterShape? = nil) throws {
        self.baseDirectory = baseDirectory
        let addresses = ClusterAddresses.saved(in: Self.familiesFile(baseDirectory))
        self.addresses = addresses
        let shape = try shape ?? Self.savedShape(baseDirectory)
        self.shape = shape
        let recorded = Result { try Files.text("\(baseDirectory)/.tern/directory") }.success ?? baseDirectory
        isCopy = recorded != baseDirectory && Files.exists("\(recorded)/.tern")
        let digest = Array(SHA256.hash(data: Array((isCopy ? baseDirectory : recorded).utf8)))
        hash = digest.prefix(3).map { byte in (byte < 16 ? "0" : "") + String(byte, radix: 16) }.joined()
        // On loopback each cluster has a network of its own, so that all of them can use the same ports.
        let loopback = "127.\(1 + digest[0] % 254).\(digest[1])"
        func host(_ role: Host.Role, _ number: Int) -> Host {
            let last = (role == .master ? 10 : 20) + number
            return Host(
                name: "\(role.rawValue.prefix(1))\(number)", role: role,
                addresses: shape.hosting == .loopback ? ["\(loopback).\(last)"] : addresses.hostAddresses(last))
        }
        hosts = (0..<shape.masters).map { host(.master, $0 + 1) } + (0..<shape.workers).map { host(.worker, $0 + 1) }
    }

    private static func shapeFile(_ baseDirectory: String) -> String { "\(baseDirectory)/.tern/shape" }
    var shapeFile: String { Self.shapeFile(baseDirectory) }

    private static func savedShape(_ baseDirectory: String) throws -> ClusterShape {
        let file = shapeFile(baseDirectory)
        guard Files.exists(file) else { return ClusterShape() }
        guard let shape = ClusterShape(text: try Files.text(file)) else { throw FileError("parse", file, EINVAL) }
        return shape
    }

    package var isOnLoopback: Bool { shape.hosting == .loopback }

    /// Throws unless this user may act on the cluster. On loopback that is only its owner: processes and files that
    /// root added would be out of the owner's reach.
    package func requireRights(_ reason: String) throws {
        guard Files.exists(root) else {
            throw CommandFailure("the cluster does not run here: 'make up' or 'tern up' starts it")
        }
        guard isOnLoopback else {
            try restartWithSudo()
            return try requireRoot(reason)
        }
        guard let owner = Files.status(shapeFile)?.user, owner != geteuid() else { return }
        throw CommandFailure("this cluster belongs to the user with the ID \(owner): run this as that user")
    }

    /// Runs this command again with sudo, if this user has started the cluster with it. Otherwise returns.
    private func restartWithSudo() throws {
        guard geteuid() != 0, Files.status(root)?.user == geteuid(), let sudo = Subprocess.find("sudo") else { return }
        let names = ["PATH", "KUBECONFIG", "TERN_IP_FAMILIES", "TERN_HOST_VARIABLES", "TERN_EGRESS_ALLOW"]
        let variables: [String] = names.compactMap { name in getenv(name).map { "\(name)=\(String(cString: $0))" } }
        throw replaceProcess(with: [sudo, "env"] + variables + [executablePath()] + CommandLine.arguments.dropFirst())
    }

    /// Throws on loopback. `action` begins the message.
    func requireNamespaces(_ action: String, instead: String? = nil) throws {
        guard isOnLoopback else { return }
        throw CommandFailure(
            "\(action) needs a cluster that root has started with namespaces, and this one runs on loopback"
                + (instead.map { "; \($0)" } ?? ""))
    }

    package var masters: [Host] { hosts.filter { $0.role == .master } }
    package var workers: [Host] { hosts.filter { $0.role == .worker } }
    /// The hosts that run pods.
    package var nodes: [Host] { hasMasterWorkers ? hosts : workers }
    /// Whether masters also run a worker, according to the last `tern up`.
    var hasMasterWorkers: Bool { Files.exists(masterWorkersFile) }
    var masterWorkersFile: String { "\(root)/master-workers" }
    /// Whether containers get the seccomp profile and the process limit that are the defaults of new clusters.
    var limitsPods: Bool { Files.exists(podLimitsFile) }
    var podLimitsFile: String { "\(root)/pod-limits" }
    /// Extra flags for `tern worker`, from the last `tern up`.
    package var workerOptions: [String] {
        let text = Result(catching: { try Files.text(workerOptionsFile) }).success ?? ""
        return text.split(whereSeparator: \.isWhitespace).map(String.init)
    }
    var workerOptionsFile: String { "\(root)/worker-options" }
    package func host(_ name: String) -> Host? { hosts.first { $0.name == name } }

    private static func familiesFile(_ baseDirectory: String) -> String { "\(baseDirectory)/.tern/ip-families" }
    /// The file that records the cluster's address families.
    var familiesFile: String { Self.familiesFile(baseDirectory) }
    /// The gateway's addresses inside the switch.
    var gatewayAddresses: [String] { addresses.hostAddresses(1) }
    /// The gateway's primary address, at which the hosts find their DNS server and HTTP proxy.
    var gatewayAddress: String { gatewayAddresses[0] }
    package var apiPort: Int { shape.apiPort }
    package var peerPort: Int { shape.peerPort }
    package var etcdPort: Int { shape.storePort }
    let proxyPort = 3128

    /// The directory with all of the cluster's files.
    package var root: String { "\(baseDirectory)/.tern" }
    package var pki: String { "\(root)/pki" }
    package var kubeconfig: String { "\(root)/kubeconfig" }
    var environmentFile: String { "\(root)/env" }
    /// The file with the gateway's port. It also marks that the cluster has been created.
    package var portFile: String { "\(root)/port" }
    var logs: String { "\(root)/log" }
    package var run: String { "\(root)/run" }
    package func data(_ host: Host) -> String { "\(root)/\(host.name)" }
    package func log(_ name: String) -> String { "\(logs)/\(name).log" }
    /// The file with the PID of a host's outer process, or of the gateway.
    func pidFile(_ name: String) -> String { "\(run)/\(name).pid" }

    /// The network namespace of the bridge that connects the hosts (see `Switch`).
    var switchNamespace: String { "tern-\(hash)-sw" }
    package func namespace(_ host: Host) -> String { "tern-\(hash)-\(host.name)" }
    func namespacePath(_ name: String) -> String { "/run/netns/\(name)" }
    func cgroup(_ host: Host) -> String { "tern-\(hash)-\(host.name)" }

    /// The value of `--initial-cluster`: `m1=https://10.89.0.11:2380,...`.
    package var initialCluster: String {
        masters.map { "\($0.name)=https://\($0.address.bracketed):\(peerPort)" }.joined(separator: ",")
    }
    package var masterEndpoints: String { masters.map { "\($0.address.bracketed):\(apiPort)" }.joined(separator: ",") }

    /// The cluster that the current directory (or one above it) belongs to; elsewhere the one that `. .tern/env` chose.
    package static func current() throws -> Layout {
        if let folder = enclosingDirectory() ?? directory(ofKubeconfig: environmentVariable("KUBECONFIG") ?? "") {
            return try Layout(baseDirectory: folder)
        }
        throw CommandFailure(
            "no development cluster here: run this where 'tern up' or 'make up' was run, or after '. .tern/env'")
    }

    /// The cluster that `tern up` has made for the current directory, or that `. .tern/env` chose; nil if there is none.
    package static func existing() throws -> Layout? {
        let folders = [enclosingDirectory(), directory(ofKubeconfig: environmentVariable("KUBECONFIG") ?? "")]
        return try folders.compactMap(\.self).map { try Layout(baseDirectory: $0) }.first { Files.exists($0.portFile) }
    }

    /// The cluster that `tern up` starts: the current one, otherwise a new one in the current directory.
    static func forUp() throws -> Layout {
        do { return try current() } catch is CommandFailure { return try Layout(baseDirectory: currentDirectory()) }
    }

    private static func enclosingDirectory() -> String? {
        var folder = currentDirectory()
        while !folder.isEmpty {
            if [".tern", "Package.swift"].contains(where: { Files.status("\(folder)/\($0)") != nil }) { return folder }
            folder = String(folder[..<(folder.lastIndex(of: "/") ?? folder.startIndex)])
        }
        return nil
    }

    /// Throws if the cluster cannot have its files in its directory.
    func requireUsableDirectory() throws {
        let isNew = !Files.exists(root) && !Files.exists("\(baseDirectory)/Package.swift")
        if isNew, let reason = reasonUnusable(baseDirectory) {
            throw CommandFailure("the cluster cannot stand in \(baseDirectory): \(reason)")
        }
        // Refuses characters that would break the options of overlay mounts, or a string in containerd's configuration.
        if let character = baseDirectory.unicodeScalars.first(where: { ",:\\\"\n".unicodeScalars.contains($0) }) {
            throw CommandFailure(
                "the cluster cannot stand in \(baseDirectory): containerd cannot use a path that contains "
                    + "\(Go.quote(String(character))); rename the directory or use another one")
        }
    }

    /// Why a cluster's files cannot be in this directory; nil when they can.
    private func reasonUnusable(_ folder: String) -> String? {
        if !folder.hasPrefix("/") || folder == "/" { return "use a directory of your own" }
        if isOnLoopback { return nil }
        // Each host has its own version of these directories, which would hide the cluster's files.
        let hidden = ["/etc", "/run", "/var/run", "/var/lib", "/var/log", "/proc", "/sys", "/dev"]
        guard let hiddenParent = hidden.first(where: { folder == $0 || folder.hasPrefix($0 + "/") }) else { return nil }
        return "its hosts have a \(hiddenParent) of their own; use a directory elsewhere"
    }

    /// Returns the cluster's directory for a path of the form `<directory>/.tern/kubeconfig`; otherwise nil.
    package static func directory(ofKubeconfig path: String) -> String? {
        let suffix = "/.tern/kubeconfig"
        guard path.hasPrefix("/"), path.hasSuffix(suffix), Files.exists(path) else { return nil }
        return String(path.dropLast(suffix.count))
    }
}

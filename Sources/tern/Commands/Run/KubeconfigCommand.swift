// `tern kubeconfig`: prints an administrator's kubeconfig for a cluster whose identity directory is on this machine.
// The development cluster writes its own (`.tern/kubeconfig`).
import API
import APIClient
import Access
import ArgumentParser
import Identity
import NetPKI
import Operations

struct KubeconfigCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "kubeconfig",
        abstract: "Print an administrator's kubeconfig, from the cluster's identity directory.",
        discussion: """
            The kubeconfig has the rights of its group: 'kubectl delete clusterrolebinding \(Administrators.group)' \
            revokes them for every kubeconfig of the default group. Another --group needs a binding of its own. \
            Nothing limits the group system:masters, which is for emergencies.
            """)
    @Option(help: "The identity directory. [default: this master's]")
    var pkiDir: String?
    @Option(help: "Where kubectl reaches a master. [default: the cluster's endpoint, else this master]")
    var server: String?
    @Option(help: "The administrator's name.")
    var user = Administrator.name
    @Option(help: "The administrator's group.")
    var group = Administrators.group

    func run() async throws {
        let master = pkiDir == nil ? try InstalledMaster.current() : nil
        guard let directory = pkiDir ?? master?.identity else {
            throw CommandFailure("this machine has no master: name the identity directory, --pki-dir")
        }
        // Adds `https://` to a bare host:port, which other commands accept. Without a scheme, kubectl would use plain
        // HTTP.
        let requestedServer = server.map { $0.contains("://") ? $0 : "https://\($0)" }
        let serverToQuery = master?.server ?? requestedServer ?? "https://127.0.0.1:6443"
        let identity = try ClusterIdentity(existing: directory)
        // A master is needed to learn the cluster's endpoint, or to ensure the binding of the default group.
        let needsMaster = requestedServer == nil || group == Administrators.group
        let endpoint = needsMaster ? await queryMaster(directory, serverToQuery)?.endpoint : nil
        let server = requestedServer ?? endpoint.map { "https://\($0)" } ?? serverToQuery
        let admin = try identity.kubeconfigCertificate(name: user, group: group)
        printLine(Kubeconfig.text(authorityPEM: identity.clusterCA.certificatePEM, admin, server: server))
    }
}

extension KubeconfigCommand {
    private static let queryTimeoutSeconds = 3

    /// Asks a master for the control-plane endpoint. Also ensures the administrator group's ClusterRoleBinding, which
    /// masters of earlier versions did not create. Returns nil if no master answers within `queryTimeoutSeconds`.
    private func queryMaster(_ directory: String, _ server: String) async -> ControlPlaneNames? {
        let hostAndPort = server.hasPrefix("https://") ? String(server.dropFirst("https://".count)) : server
        let (results, continuation) = AsyncStream<ControlPlaneNames?>.makeStream()
        Task {
            do {
                let connection = try ClusterAccess(identity: directory, servers: [hostAndPort]).open()
                _ = try await connection.client.raw("GET", "/livez")
                if group == Administrators.group { try await Administrator.ensureRoleBinding(connection.client) }
                continuation.yield(try await connection.controlPlaneNames())
            } catch { continuation.yield(nil) }
        }
        Task {
            try await Task.sleep(for: .seconds(Self.queryTimeoutSeconds))
            continuation.yield(nil)
        }
        // The first result wins: the master's response or the timeout.
        for await names in results {
            if names == nil {
                printError("\(server) does not answer: the file works once a master of this version leads")
            }
            return names
        }
        return nil
    }
}

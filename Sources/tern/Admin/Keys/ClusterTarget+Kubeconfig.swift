// Issues kubeconfigs from the cluster's identity. One for a group is issued also while no master answers.
import API
import APIClient
import Access
import DevCluster
import Identity
import Machine
import NetPKI
import Operations
import Program
import System

extension ClusterTarget {
    private static let queryTimeoutSeconds: Int64 = 3

    package func kubeconfig(user: String, group: String, seconds: Int64) async throws -> CommandReport {
        let keys = try ClusterIdentity(existing: try identity())
        let server: String = try await kubeconfigServer(bindsAdministrators: group == Administrators.group)
        let issued: IssuedCertificate = try keys.clusterCA.issueRSA(
            CertificateSpec(commonName: user, organizations: [group], usages: [.client], validitySeconds: seconds))
        let text = Kubeconfig.text(authorityPEM: keys.clusterCA.certificatePEM, issued, server: server)
        return CommandReport(text, try YAML.parse(text))
    }

    package func kubeconfig(for access: NamespaceAccess, seconds: Int64) async throws -> CommandReport {
        let keys = try ClusterIdentity(existing: try identity())
        let server: String = try await kubeconfigServer(bindsAdministrators: false)
        let issued: IssuedCertificate = try keys.clusterCA.issueRSA(
            CertificateSpec(commonName: access.user, usages: [.client], validitySeconds: seconds))
        // `--server` may be a name that only the kubeconfig's user can resolve.
        let connection: ClusterConnection =
            try master.map { try ClusterConnection(identity: try identity(), servers: [$0.hostAndPort]) }
            ?? ClusterConnection(identity: try identity(), servers: try firstServers())
        try await access.grant(through: connection.client)
        let end: String = Timestamp.text(Timestamp.nowSeconds() + Double(seconds))
        printError("\(access.person) may edit \(access.namespace) until \(end). To end that: \(access.revocation)")
        let text: String = Kubeconfig.text(
            authorityPEM: keys.clusterCA.certificatePEM, issued, server: server, user: access.person,
            namespace: access.namespace)
        return CommandReport(text, try YAML.parse(text))
    }

    /// A kubeconfig leads to `--server`, else to the cluster's endpoint, else to the master of this place.
    private func kubeconfigServer(bindsAdministrators: Bool) async throws -> String {
        var server = request.servers?.first
        if let server, request.servers?.count != 1 {
            printError("warning: a kubeconfig has one server, so it gets only \(server)")
        }
        if let server, !server.contains(#/:\d+\/?$/#) {
            printError("warning: \(server) has no port, so kubectl will use 443. A master's own port is 6443")
        }
        if let layout, server == nil { server = "127.0.0.1:\(try Files.text(layout.portFile).filter(\.isNumber))" }
        if server == nil || bindsAdministrators {
            // A name that only the kubeconfig's user can resolve must not keep this from asking the local master.
            let own = master.map { [$0.hostAndPort] }
            let asked =
                try own ?? layout.map { $0.masterEndpoints.split(separator: ",").map(String.init) } ?? firstServers()
            let endpoint = await queryMaster(at: asked, bindsGroup: bindsAdministrators)?.endpoint
            server = server ?? endpoint ?? asked.first
        }
        return "https://\(server ?? "")"
    }

    /// Asks for the control-plane endpoint, and ensures the binding of the administrators' group. Returns nil, with a
    /// warning, if no master does that in time.
    private func queryMaster(at servers: [String], bindsGroup: Bool) async -> ControlPlaneNames? {
        let (results, continuation) = AsyncStream<ControlPlaneNames?>.makeStream()
        let directory = Result { try identity() }
        Task {
            do {
                let connection = try ClusterConnection(identity: try directory.get(), servers: servers)
                _ = try await connection.client.raw("GET", "/livez")
                if bindsGroup { try await Administrator.ensureRoleBinding(connection.client) }
                continuation.yield(try await connection.controlPlaneNames())
            } catch { continuation.yield(nil) }
        }
        Task {
            try await Task.sleep(for: .seconds(Self.queryTimeoutSeconds))
            continuation.yield(nil)
        }
        for await names in results {
            if names == nil {
                printError("https://\(servers[0]) does not answer: the file works once that master serves")
            }
            return names
        }
        return nil
    }
}

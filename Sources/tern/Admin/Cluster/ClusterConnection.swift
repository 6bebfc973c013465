// A client of a cluster's API: with an administrator's certificate from the cluster's identity, or with the credentials
// of a kubeconfig.
import API
import APIClient
import Identity
import Machine
import NIOCore
import NIOPosix
import NetPKI
import Program

package struct ClusterConnection: Sendable {
    package let client: RESTClient
    /// The certificate of the cluster's CA; empty if a kubeconfig names none.
    let authorityPEM: String
    /// Each as `host:port`, in the order in which they are tried.
    let servers: [String]
    /// The default namespace of a kubeconfig's context.
    package var namespace: String = "default"

    /// `identity` is the directory with the cluster's CAs and keys. `timeout` limits each request.
    init(
        identity: String, servers: [String], name: String = Administrator.name, timeout: TimeAmount = .seconds(30)
    ) throws {
        let keys = try ClusterIdentity(existing: identity)
        var configuration = RESTClientConfiguration(
            servers: servers.map { "https://\($0)" }, tls: try keys.administratorTLS(name: name))
        configuration.timeout = timeout
        try self.init(configuration, authorityPEM: keys.clusterCA.certificatePEM, servers: servers)
    }

    init(_ configuration: RESTClientConfiguration, authorityPEM: String, servers: [String]) throws {
        client = try RESTClient(configuration, group: MultiThreadedEventLoopGroup.singleton, logger: .command)
        (self.authorityPEM, self.servers) = (authorityPEM, servers)
    }

    /// Runs `body`, and then closes the connection. A command's main connection ends with its process.
    func closing<Value>(_ body: (ClusterConnection) async throws -> Value) async throws -> Value {
        do {
            let value = try await body(self)
            await client.shutdown()
            return value
        } catch {
            await client.shutdown()
            throw error
        }
    }
}

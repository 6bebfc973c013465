// Finds the cluster that a command should act on, and creates a client with an administrator's certificate for it.
import APIClient
import ArgumentParser
import Identity
import Logging
import NIOCore
import NIOPosix
import NetPKI
import Operations

/// The cluster of a command: the development cluster of this directory, that of this machine's master, or one whose
/// identity directory (its CAs and keys) is on this machine.
struct ClusterAccess: ParsableArguments {
    @Option(
        help: """
            The directory with the cluster's certificates and keys (on a master: <data-dir>/pki). [default: that of \
            the development cluster ('tern up') if there is one, else that of this machine's master]
            """
    )
    var pkiDir: String?
    @Option(help: "With --pki-dir: the masters, host:port,host:port,...")
    var server = "127.0.0.1:6443"

    /// An API client with an administrator's rights. Call `client.shutdown()` when done.
    struct Connection {
        var client: RESTClient
        /// The certificate of the cluster's CA.
        var authorityPEM: String
        /// The value of a worker's `--server`: host:port,host:port,...
        var servers: String
    }

    /// `timeout` replaces the client's limit for each request to the masters of `--pki-dir`.
    func open(timeout: TimeAmount? = nil) throws -> Connection {
        guard let pkiDir else { return try openLocalCluster() }
        let identity = try ClusterIdentity(existing: pkiDir)
        let admin = try TLSIdentity(try identity.administratorCertificate(name: "tern-admin"))
        let tls = try ClientTLS(trustRootsPEM: identity.clusterCA.certificatePEM, identity: admin)
        var logger = Logger(label: "tern", factory: { StreamLogHandler.standardError(label: $0) })
        logger.logLevel = .error
        let servers = server.split(separator: ",").map { "https://\($0)" }
        var configuration = RESTClientConfiguration(servers: servers, tls: tls)
        if let timeout { configuration.timeout = timeout }
        let client = try RESTClient(configuration, group: MultiThreadedEventLoopGroup.singleton, logger: logger)
        return Connection(client: client, authorityPEM: identity.clusterCA.certificatePEM, servers: server)
    }

    /// The identity directory that the command uses.
    var identityDirectory: String {
        get throws {
            if let pkiDir { return pkiDir }
            return try Layout.current(unlessInstalled: .master)?.pki ?? InstalledMaster.current()?.identity ?? ""
        }
    }

    private func openLocalCluster() throws -> Connection {
        guard let layout = try Layout.administered() else {
            guard let master = try InstalledMaster.current() else { throw CommandFailure("this machine has no master") }
            return try master.open()
        }
        guard let port = Gateway(layout: layout, binary: executablePath()).runningPort else {
            throw CommandFailure("the cluster does not run here: 'make up' starts it")
        }
        let authority = try PrivateFile.read("\(layout.pki)/ca.crt")
        return Connection(
            client: try Readiness(layout: layout, port: port).client(), authorityPEM: authority,
            servers: layout.masterEndpoints)
    }
}

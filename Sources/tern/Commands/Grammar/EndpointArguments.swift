// The flags with which a command reaches a member of the replicated store, and the client for it.
import ArgumentParser
import Identity
import KVEtcd
import NIOPosix
import NetGRPC
import NetPKI
import Protobuf

/// The address of a running member, and the credentials for it.
struct EndpointArguments: ParsableArguments {
    @Option(help: "A member's client URL. [default: this machine's master, otherwise http://127.0.0.1:2379]")
    var endpoint: String?
    @Option(help: "CA file for verifying the member's certificate.") var cacert: String?
    @Option(help: "The client certificate.") var cert: String?
    @Option(help: "The key of --cert.") var key: String?
    @Option(help: "For a master, instead of --cacert, --cert and --key: its identity directory (<data-dir>/pki).")
    var pkiDir: String?

    /// Downloads a snapshot from the member. The file has a temporary name until it is complete.
    func saveSnapshot(to file: String) async throws {
        let channel = try channel()
        let call = try await channel.serverStream("/etcdserverpb.Maintenance/Snapshot", [])
        let partial = try PartialFile(file)
        while let message = try await call.next() {
            var reader = ProtobufReader(message)
            // Field 3 is SnapshotResponse.blob.
            while try reader.next() { if reader.field == 3 { try partial.append(try reader.byteArray()) } }
        }
        try partial.finish()
        await channel.close()
    }

    /// A gRPC channel to `--endpoint`, else to this machine's master, else to etcd's default address.
    func channel() throws -> GRPCChannel {
        let master = endpoint == nil ? try InstalledMaster.current() : nil
        let endpoint =
            endpoint ?? master.map { "https://\($0.address):\($0.storePort)" } ?? "http://127.0.0.1:2379"
        let pkiDir = pkiDir ?? master?.identity
        guard let url = EtcdURL(endpoint.contains("://") ? endpoint : "http://" + endpoint) else {
            throw ValidationError("--endpoint is malformed: \(endpoint)")
        }
        var tls: ClientTLS?
        if url.isSecure, let pkiDir {
            let identity = try ClusterIdentity(existing: pkiDir)
            tls = try ClientTLS(
                trustRootsPEM: identity.storeCA.certificatePEM,
                identity: try TLSIdentity(try identity.storeClientCertificate(name: "tern-admin")), alpn: ["h2"])
        } else if url.isSecure {
            guard let cacert else {
                throw ValidationError("https needs --cacert, --cert and --key, or --pki-dir for a master")
            }
            var identity: TLSIdentity?
            if let cert, let key {
                identity = try TLSIdentity(
                    certificatePEM: try PrivateFile.read(cert), keyPEM: try PrivateFile.read(key))
            }
            tls = try ClientTLS(trustRootsPEM: try PrivateFile.read(cacert), identity: identity, alpn: ["h2"])
        }
        return GRPCChannel(
            target: .tcp(host: url.host, port: url.port, tls: tls),
            group: MultiThreadedEventLoopGroup(numberOfThreads: 1))
    }
}

/// The options of `EndpointArguments`, for a command that also works without an endpoint.
struct OptionalEndpointArguments: ParsableArguments {
    @Option(help: "A member's client URL.") var endpoint: String?
    @Option(help: "CA file for verifying the member's certificate.") var cacert: String?
    @Option(help: "The client certificate.") var cert: String?
    @Option(help: "The key of --cert.") var key: String?
    @Option(help: "For a master, instead of --cacert, --cert and --key: its identity directory (<data-dir>/pki).")
    var pkiDir: String?

    /// These flags as `EndpointArguments`; nil without `--endpoint`.
    var ifSpecified: EndpointArguments? {
        guard let endpoint else { return nil }
        var arguments = EndpointArguments()
        (arguments.endpoint, arguments.cacert, arguments.cert, arguments.key) = (endpoint, cacert, cert, key)
        arguments.pkiDir = pkiDir
        return arguments
    }
}

// The flags of `tern kv` for TLS, with etcd's names.
import ArgumentParser

/// The certificates for clients and peers.
struct StoreTLSArguments: ParsableArguments {
    @Option(help: "Path to the TLS certificate served to clients.") var certFile: String?
    @Option(help: "The key of --cert-file.") var keyFile: String?
    @Option(help: "CA file for client certificates; if set, they are required.") var trustedCaFile: String?
    @Flag(help: "Require a client certificate.") var clientCertAuth = false
    @Option(help: "Path to the peer TLS certificate.") var peerCertFile: String?
    @Option(help: "The key of --peer-cert-file.") var peerKeyFile: String?
    @Option(help: "CA file for verifying peer certificates.") var peerTrustedCaFile: String?
    @Flag(help: "Require peer certificates; always on with TLS.") var peerClientCertAuth = false
    @Option(help: "Comma-separated common names; a peer certificate must have one of them. [default: any]")
    var peerCertAllowedCn: String?
    @Option(help: "Comma-separated hosts; a peer certificate must be valid for one of them. [default: any]")
    var peerCertAllowedHostname: String?
    @Option(help: "Minimum TLS version for clients and peers: TLS1.2 or TLS1.3. [default: TLS1.2]")
    var tlsMinVersion: String?
    @Option(help: "Maximum TLS version: TLS1.2 or TLS1.3. [default: TLS1.3]") var tlsMaxVersion: String?
    @Option(help: "Comma-separated TLS 1.2 cipher suites. [default: all with forward secrecy]")
    var cipherSuites: String?
}

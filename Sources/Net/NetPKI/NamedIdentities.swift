// Further certificates of a listener, which it presents to clients that ask for one of their names (SNI). Clients that
// connect by address send no name, and get the listener's own certificate.
import NIOSSL
import X509

package struct NamedIdentities: Sendable {
    /// By lower-case DNS name, which may begin with `*.`.
    private var identities: [String: TLSIdentity] = [:]

    package init() {}

    var isEmpty: Bool { identities.isEmpty }

    /// Adds a certificate for `names`, or without any for its own DNS names. A name keeps its first certificate.
    package mutating func add(certificatePEM: String, keyPEM: String, names: [String] = []) throws(PKIError) {
        let identity = try TLSIdentity(certificatePEM: certificatePEM, keyPEM: keyPEM)
        // A key that does not belong to the certificate must fail now, not in each handshake.
        _ = try ServerTLS(identity: identity)
        var served: [String] = names
        if served.isEmpty, let leaf = try pemCertificates(certificatePEM).first {
            served = AlternativeNames(try readCertificate(der: leaf).extensions).dnsNames
        }
        guard !served.isEmpty else { throw .malformed("the certificate has no DNS name, so no client can ask for it") }
        identities.merge(served.map { ($0.lowercased(), identity) }) { first, _ in first }
    }

    /// The certificate and key for a client that asks for `name`.
    func override(for name: String?) -> NIOSSLContextConfigurationOverride {
        guard let name = name?.lowercased(),
            let identity = identities[name] ?? identities["*" + name.drop { $0 != "." }]
        else { return .noChanges }
        var override = NIOSSLContextConfigurationOverride()
        (override.certificateChain, override.privateKey) = (identity.chain, identity.key)
        return override
    }
}

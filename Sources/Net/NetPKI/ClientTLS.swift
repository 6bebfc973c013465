// The TLS settings of a client: the CAs that it trusts, its certificate, and the server name that it expects. One
// object serves all connections of a client and can be replaced at run time (a rotated certificate). It must never
// connect without verification unless the caller asked for that by name.
import NIOCore
import NIOSSL
import Synchronization

/// A caller's trust roots and identity.
package final class ClientTLS: Sendable {
    private struct Current {
        var identity: TLSIdentity?
        /// The TLS contexts built so far, by their list of ALPN protocols.
        var contexts: [[String]: NIOSSLContext]
        var generation = 0
    }

    private struct Anchors {
        let certificates: [NIOSSLCertificate]
        /// Set if a certificate is not self-signed. Go trusts such a one, but NIOSSL's own check ends only at roots.
        let bundle: TrustBundle?

        init(pem: String) throws(PKIError) {
            certificates = try readTrustRoots(pem)
            // A bundle that only BoringSSL can read is left to its check.
            bundle = nilOnError { try TrustBundle(pem: pem) }.flatMap { $0.hasIssuedAnchor ? $0 : nil }
        }
    }

    private let current: Mutex<Current>
    private let roots: Mutex<Anchors?>
    private var trustRoots: NIOSSLTrustRoots? { roots.withLock { $0.map { .certificates($0.certificates) } } }
    private let skipsVerification: Bool
    private let rules: TLSRules
    /// The protocols offered by default, best first.
    package let alpn: [String]
    /// The name to verify instead of the host that is dialled.
    package let serverName: String?

    /// If `trustRootsPEM` is nil, the system's trust store is used. `skipsVerification` disables the check of the
    /// server's certificate, as Kubernetes does for probes and for proxying to pods.
    package init(
        trustRootsPEM: String?, identity: TLSIdentity? = nil, serverName: String? = nil,
        alpn: [String] = ["h2", "http/1.1"], skipsVerification: Bool = false, rules: TLSRules = TLSRules()
    ) throws(PKIError) {
        roots = Mutex(try trustRootsPEM.map(Anchors.init))
        self.alpn = alpn
        self.serverName = serverName
        self.skipsVerification = skipsVerification
        self.rules = rules
        current = Mutex(Current(identity: identity, contexts: [:]))
        _ = try context(alpn)
    }

    /// Increases whenever the identity or the trusted CAs are replaced. A connection made at a lower generation uses
    /// outdated settings.
    package var generation: Int { current.withLock { $0.generation } }

    /// Replaces the identity that new connections present.
    package func replace(identity: TLSIdentity?) throws(PKIError) {
        // Builds a context only to validate the new identity before it is used.
        _ = try makeContext(identity, alpn)
        current.withLock { $0 = Current(identity: identity, contexts: [:], generation: $0.generation + 1) }
    }

    /// Replaces the CAs that new connections trust.
    package func replace(trustRootsPEM: String) throws(PKIError) {
        let anchors = try Anchors(pem: trustRootsPEM)
        roots.withLock { $0 = anchors }
        _ = try makeContext(current.withLock { $0.identity }, alpn)
        current.withLock { $0 = Current(identity: $0.identity, contexts: [:], generation: $0.generation + 1) }
    }

    /// The handler for a new connection to `host`; an address is verified against the certificate's IP names.
    /// `alpn` replaces the default offer (WebSocket and raw upgrades need HTTP/1.1).
    package func makeHandler(host: String, alpn: [String]? = nil) throws(PKIError) -> NIOSSLClientHandler {
        let name = serverName ?? host
        // An IP address must not be sent as the server name (SNI).
        let hostname = addressBytes(name) == nil ? name : nil
        let context = try context(alpn ?? self.alpn)
        do {
            guard let bundle = roots.withLock({ $0?.bundle }) else {
                return try NIOSSLClientHandler(context: context, serverHostname: hostname)
            }
            // NIOSSL still checks the server's name, after the handshake.
            return try NIOSSLClientHandler(
                context: context, serverHostname: hostname,
                customVerificationCallback: { chain, verdict in
                    verdict.succeed(bundle.trustsServer(chain.compactMap(derBytes)) ? .certificateVerified : .failed)
                })
        } catch {
            throw .malformed("TLS to \(name): \(error)")
        }
    }

    /// Returns the TLS context for these ALPN protocols, building it outside the lock if necessary. The result is not
    /// cached if the identity was replaced meanwhile, because later connections would then present the old certificate.
    private func context(_ alpn: [String]) throws(PKIError) -> NIOSSLContext {
        let (cached, identity, generation) = current.withLock { ($0.contexts[alpn], $0.identity, $0.generation) }
        if let cached { return cached }
        let built = try makeContext(identity, alpn)
        current.withLock { if $0.generation == generation { $0.contexts[alpn] = built } }
        return built
    }

    private func makeContext(_ identity: TLSIdentity?, _ alpn: [String]) throws(PKIError) -> NIOSSLContext {
        var configuration = TLSConfiguration.makeClientConfiguration()
        rules.apply(to: &configuration, isListener: false)
        configuration.applicationProtocols = alpn
        configuration.shutdownTimeout = .seconds(1)
        configuration.certificateVerification = skipsVerification ? .none : .fullVerification
        if let trustRoots { configuration.trustRoots = trustRoots }
        if let identity {
            configuration.certificateChain = identity.chain
            configuration.privateKey = identity.key
        }
        do { return try NIOSSLContext(configuration: configuration) } catch {
            throw .malformed("TLS configuration: \(error)")
        }
    }
}

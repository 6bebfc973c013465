// Tells the HTTP client to connect to a given address instead of resolving the server's name, directly or through a
// CONNECT relay. The name is still used in the Host header and for certificate verification.
import NIOCore
import NetPKI

/// The address behind an endpoint's name, and the way there.
package struct HTTPRoute: Sendable, Hashable {
    package var host: String
    package var port: Int
    /// Connects to the address for the client; nil: the client does it itself.
    package var relay: HTTPRelay?

    package init(host: String, port: Int, relay: HTTPRelay? = nil) {
        self.host = host
        self.port = port
        self.relay = relay
    }

    /// `host:port`, as CONNECT names its target.
    var authority: String { host.utf8.contains(UInt8(ascii: ":")) ? "[\(host)]:\(port)" : "\(host):\(port)" }
}

/// A server that answers CONNECT over TLS.
package struct HTTPRelay: Sendable, Hashable {
    package var host: String
    package var port: Int
    /// The CA of the relay's certificate, and the identity that the relay demands.
    package var tls: ClientTLS

    package init(host: String, port: Int, tls: ClientTLS) {
        self.host = host
        self.port = port
        self.tls = tls
    }

    package static func == (a: HTTPRelay, b: HTTPRelay) -> Bool {
        a.host == b.host && a.port == b.port && a.tls === b.tls
    }

    package func hash(into hasher: inout Hasher) {
        hasher.combine(host)
        hasher.combine(port)
        hasher.combine(ObjectIdentifier(tls))
    }
}

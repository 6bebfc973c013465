// Tells the HTTP client to connect to a given address instead of resolving the server's name, directly or through a
// CONNECT relay. The name is still used in the Host header and for certificate verification.
import NIOCore
import NetPKI

/// The address to connect to for an endpoint, and optionally a relay that reaches it.
package struct HTTPRoute: Sendable, Hashable {
    package var host: String
    package var port: Int
    /// The relay that connects to the address for the client; nil if the client connects directly.
    package var relay: HTTPRelay?

    package init(host: String, port: Int, relay: HTTPRelay? = nil) {
        self.host = host
        self.port = port
        self.relay = relay
    }

    /// `host:port`, as CONNECT names its target.
    var authority: String { host.utf8.contains(UInt8(ascii: ":")) ? "[\(host)]:\(port)" : "\(host):\(port)" }
}

/// A server that answers CONNECT: a kubelet over TLS, or an HTTP proxy without.
package struct HTTPRelay: Sendable, Hashable {
    package var host: String
    package var port: Int
    /// The TLS settings for the relay, with its CA and the client's identity; nil for a plain HTTP proxy.
    package var tls: ClientTLS?
    /// The value of `Proxy-Authorization`.
    package var authorization: String?

    package init(host: String, port: Int, tls: ClientTLS) {
        self.host = host
        self.port = port
        self.tls = tls
    }

    package init(proxy host: String, port: Int, authorization: String?) {
        self.host = host
        self.port = port
        self.authorization = authorization
    }

    package static func == (a: HTTPRelay, b: HTTPRelay) -> Bool {
        a.host == b.host && a.port == b.port && a.tls === b.tls && a.authorization == b.authorization
    }

    package func hash(into hasher: inout Hasher) {
        hasher.combine(host)
        hasher.combine(port)
        hasher.combine(tls.map { ObjectIdentifier($0) })
    }
}

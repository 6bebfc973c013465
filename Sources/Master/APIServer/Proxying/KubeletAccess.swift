// The TLS identities and port checks that masters use to connect to kubelets.
import API
import NetHTTP
import NetPKI

/// How a master reaches kubelets.
package struct KubeletAccess: Sendable {
    /// The master's kubelet-client identity and the CA of kubelets' serving certificates.
    package var tls: ClientTLS
    var defaultPort = 10250
    /// Whether an address and port may belong to a master's own server, and so cannot be a kubelet.
    package var isForeign: @Sendable (_ host: String, _ port: Int) -> Bool = { _, _ in false }
    package init(tls: ClientTLS) { self.tls = tls }
}

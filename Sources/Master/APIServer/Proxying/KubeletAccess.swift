// The TLS identities and port checks that masters use to connect to kubelets.
import API
import NetHTTP
import NetPKI

/// How a master reaches kubelets.
package struct KubeletAccess: Sendable {
    /// The master's kubelet-client identity and the CA of kubelets' serving certificates.
    package var tls: ClientTLS
    var defaultPort = 10250
    /// The TLS settings for kubelets of the first release; see `ClusterIdentity.legacyKubeletClientCertificate`.
    package var legacyTLS: ClientTLS?
    /// Whether an address and port may belong to a master's own server, and so cannot be a kubelet.
    package var isForeign: @Sendable (_ host: String, _ port: Int) -> Bool = { _, _ in false }
    package init(tls: ClientTLS) { self.tls = tls }

    /// The old kubelet versions that open tunnels only for an administrator's certificate.
    private static let legacyVersions: Set<String> = ["v1.33.0+tern.1", "v1.36.0+tern.1"]

    /// The TLS settings for tunnels through the kubelet of `node`. An old kubelet is recognised by the lack of the keys
    /// annotation. The version is checked too, because the annotation stays on a node that was downgraded.
    package func tunnelTLS(_ node: JSON) -> ClientTLS {
        let version = node["status", "nodeInfo", "kubeletVersion"]?.string ?? ""
        let isLegacy = node.annotations[NodeKeys.annotation] == nil || Self.legacyVersions.contains(version)
        return isLegacy ? legacyTLS ?? tls : tls
    }
}

// The cluster's identity, stored in the `pki` directory: three CAs (cluster, store, front proxy) and the key that signs
// service-account tokens. The first master creates it, every master has a copy, and backups contain it. Leaf
// certificates are issued from it at each start and kept only in memory.
import Access
import NetPKI
import Operations

package struct ClusterIdentity: Sendable {
    package var clusterCA: CertificateAuthority
    package var storeCA: CertificateAuthority
    var frontProxyCA: CertificateAuthority
    package var serviceAccountKey: ServiceAccountKey
    /// Additional keys whose tokens are accepted during a key rotation.
    var tokenKeys: [ServiceAccountPublicKey] = []
    /// Cross-signed certificates that chain the cluster's CA to earlier ones (`CertificateAuthority.bridge`).
    private var bridgesPEM = ""

    /// The file that is made last: a directory that has it is complete.
    package static let lastFile = "sa.key"

    /// Reads the directory, which must exist, and creates missing files. Several masters may share it and start
    /// together: one of them creates everything, and the others wait.
    package init(directory: String) throws(PKIError) {
        try IdentityDirectory(path: directory).complete()
        func authority(_ name: String) throws(PKIError) -> CertificateAuthority {
            try CertificateAuthority(
                certificatePEM: try PrivateFile.read("\(directory)/\(name).crt"),
                keyPEM: try PrivateFile.read("\(directory)/\(name).key"))
        }
        clusterCA = try authority("ca")
        storeCA = try authority("store-ca")
        frontProxyCA = try authority("front-proxy-ca")
        serviceAccountKey = try ServiceAccountKey(pem: try PrivateFile.read("\(directory)/\(Self.lastFile)"))
        let keys = "\(directory)/\(KeyFiles.tokenKeys)", bridges = "\(directory)/\(KeyFiles.bridges)"
        if PrivateFile.exists(keys) { tokenKeys = try ServiceAccountPublicKey.all(pem: try PrivateFile.read(keys)) }
        if PrivateFile.exists(bridges) { bridgesPEM = try PrivateFile.read(bridges) }
    }

    /// A master's own certificates are issued at each start and kept in memory, where nothing renews them: they last as
    /// long as their CA.
    private static let ownSeconds: Int64 = 10 * 365 * 86_400

    /// The API server's certificate, with every name by which clients reach it. `further`: those of all masters.
    package func servingCertificate(
        name: String, addresses: [String], serviceAddress: String, clusterDomain: String,
        further: ControlPlaneNames = ControlPlaneNames()
    ) throws(PKIError) -> IssuedCertificate {
        let service = [
            "kubernetes", "kubernetes.default", "kubernetes.default.svc", "kubernetes.default.svc.\(clusterDomain)"
        ]
        var issued = try clusterCA.issue(
            CertificateSpec(
                commonName: "kube-apiserver", dnsNames: Self.unique(service + ["localhost", name] + further.dnsNames),
                ipAddresses: Self.unique([serviceAddress, "127.0.0.1"] + addresses + further.addresses),
                usages: [.server],
                validitySeconds: Self.ownSeconds))
        issued.certificatePEM += bridgesPEM
        return issued
    }

    /// The client certificate of a master towards kubelets. Its user has the rights of `tern:kubelet-client`.
    package func kubeletClientCertificate() throws(PKIError) -> IssuedCertificate {
        try ownCertificate(Authenticator.kubeletClientName)
    }

    /// A legacy form of that certificate, with the administrators' group, which old kubelets require for tunnels.
    /// Masters ignore the group in it (`Authenticator`).
    package func formerKubeletClientCertificate() throws(PKIError) -> IssuedCertificate {
        try ownCertificate(Authenticator.kubeletClientName, organizations: ["system:masters"])
    }

    /// The client certificate of a master towards itself, as the controllers, for objects of aggregated servers.
    package func controllerCertificate() throws(PKIError) -> IssuedCertificate {
        try ownCertificate("system:kube-controller-manager")
    }

    /// The client certificate of a master that asks others how they are.
    package func masterCertificate() throws(PKIError) -> IssuedCertificate { try ownCertificate(Bootstrap.masterName) }

    private func ownCertificate(_ name: String, organizations: [String] = []) throws(PKIError) -> IssuedCertificate {
        try clusterCA.issue(
            CertificateSpec(
                commonName: name, organizations: organizations, usages: [.client], validitySeconds: Self.ownSeconds))
    }

    /// The certificate with which a master passes requests on to aggregated servers.
    package func frontProxyCertificate() throws(PKIError) -> IssuedCertificate {
        try frontProxyCA.issue(
            CertificateSpec(
                commonName: Bootstrap.frontProxyName, usages: [.client], validitySeconds: Self.ownSeconds))
    }

    /// The certificate of a master's store towards peers and clients.
    package func peerCertificate(name: String, addresses: [String]) throws(PKIError) -> IssuedCertificate {
        try storeCA.issue(
            CertificateSpec(
                commonName: name, dnsNames: ["localhost", name], ipAddresses: Self.unique(["127.0.0.1"] + addresses),
                usages: [.server, .client], validitySeconds: Self.ownSeconds))
    }

    /// The certificate of a client of the store, such as etcdctl or `tern member`.
    package func storeClientCertificate(name: String) throws(PKIError) -> IssuedCertificate {
        try storeCA.issue(CertificateSpec(commonName: name, usages: [.client]))
    }

    /// The certificate for a command that can read the `pki` directory. It is not limited by RBAC.
    package func administratorCertificate(name: String) throws(PKIError) -> IssuedCertificate {
        try clusterCA.issue(CertificateSpec(commonName: name, organizations: ["system:masters"], usages: [.client]))
    }

    /// The certificate of a kubeconfig. Its permissions are those of its group's bindings.
    package func kubeconfigCertificate(name: String, group: String) throws(PKIError) -> IssuedCertificate {
        try clusterCA.issueRSA(CertificateSpec(commonName: name, organizations: [group], usages: [.client]))
    }

    /// A node's certificate: its client certificate for the API, and the one of its kubelet's server.
    package func nodeCertificate(name: String, addresses: [String]) throws(PKIError) -> IssuedCertificate {
        try clusterCA.issue(
            CertificateSpec(
                commonName: "system:node:\(name)", organizations: ["system:nodes"], dnsNames: [name],
                ipAddresses: addresses, usages: [.server, .client]))
    }

    private static func unique(_ values: [String]) -> [String] {
        values.enumerated().filter { values.firstIndex(of: $0.element) == $0.offset }.map(\.element)
    }
}

// The cluster's identity, stored in the `pki` directory: three CAs (cluster, store, front proxy) and the key that signs
// service-account tokens. The first master creates it, every master has a copy, and backups contain it. Leaf
// certificates are issued from it at each start and kept only in memory.
import Access
import NetPKI
import Operations

package struct ClusterIdentity: Sendable {
    package var clusterCA: CertificateAuthority
    package var storeCA: CertificateAuthority
    package var frontProxyCA: CertificateAuthority
    package var serviceAccountKey: ServiceAccountKey
    /// Additional keys whose tokens are accepted during a key rotation.
    package var tokenKeys: [ServiceAccountPublicKey] = []
    /// Cross-signed certificates that chain the cluster's CA to earlier ones (`CertificateAuthority.bridge`).
    private var bridgesPEM = ""

    /// The file of `serviceAccountKey`. It is written last, so that its presence marks a complete directory.
    package static let completionMarkerFile = "sa.key"

    /// Reads the directory, which must exist, and creates missing files. Several masters may share it and start
    /// together: one of them creates everything, and the others wait.
    package init(directory: String) throws(PKIError) {
        try IdentityDirectory(path: directory).createMissingFiles()
        func authority(_ name: String) throws(PKIError) -> CertificateAuthority {
            try CertificateAuthority(
                certificatePEM: try PrivateFile.read("\(directory)/\(name).crt"),
                keyPEM: try PrivateFile.read("\(directory)/\(name).key"))
        }
        clusterCA = try authority("ca")
        storeCA = try authority("store-ca")
        frontProxyCA = try authority("front-proxy-ca")
        serviceAccountKey = try ServiceAccountKey(
            pem: try PrivateFile.read("\(directory)/\(Self.completionMarkerFile)"))
        let keys = "\(directory)/\(KeyFiles.tokenKeysFile)", bridgesFile = "\(directory)/\(KeyFiles.bridgesFile)"
        if PrivateFile.exists(keys) { tokenKeys = try ServiceAccountPublicKey.all(pem: try PrivateFile.read(keys)) }
        if PrivateFile.exists(bridgesFile) { bridgesPEM = try PrivateFile.read(bridgesFile) }
    }

    /// The lifetime of a master's own certificates. It is as long as that of a CA, because they are issued at each
    /// start and never renewed while the master runs.
    private static let masterValiditySeconds: Int64 = 10 * 365 * 86_400

    /// Issues one of a master's own certificates. It is valid from the beginning of its CA, because the clock may be
    /// ahead while a machine boots, and be corrected when the master already runs.
    private static func issue(
        _ spec: CertificateSpec, by authority: CertificateAuthority
    ) throws(PKIError) -> IssuedCertificate {
        let now = wallClockSeconds()
        let began = try ClientCertificate(pem: authority.ownPEM).notBefore + CertificateAuthority.clockSkewSeconds
        var spec = spec
        spec.validitySeconds = max(0, now - began) + masterValiditySeconds
        return try authority.issue(spec, now: min(now, began))
    }

    /// Issues the API server's certificate, with every name by which clients reach this master. `sharedNames` holds the
    /// names that all masters share.
    package func servingCertificate(
        name: String, addresses: [String], serviceAddress: String, clusterDomain: String,
        sharedNames: ControlPlaneNames = ControlPlaneNames()
    ) throws(PKIError) -> IssuedCertificate {
        let service = [
            "kubernetes", "kubernetes.default", "kubernetes.default.svc", "kubernetes.default.svc.\(clusterDomain)"
        ]
        var issued = try Self.issue(
            CertificateSpec(
                commonName: "kube-apiserver",
                dnsNames: Self.unique(service + ["localhost", name] + sharedNames.dnsNames),
                ipAddresses: Self.unique([serviceAddress, "127.0.0.1"] + addresses + sharedNames.addresses),
                usages: [.server]),
            by: clusterCA)
        issued.certificatePEM += bridgesPEM
        return issued
    }

    /// The client certificate with which a master calls kubelets. Its user has the permissions of
    /// `tern:kubelet-client`.
    package func kubeletClientCertificate() throws(PKIError) -> IssuedCertificate {
        try masterClientCertificate(Authenticator.kubeletClientName)
    }

    /// The client certificate with which the controllers call their own master, to access aggregated APIs.
    package func controllerCertificate() throws(PKIError) -> IssuedCertificate {
        try masterClientCertificate("system:kube-controller-manager")
    }

    /// The client certificate with which a master queries the status of other masters.
    package func masterCertificate() throws(PKIError) -> IssuedCertificate {
        try masterClientCertificate(Bootstrap.masterName)
    }

    private func masterClientCertificate(_ name: String) throws(PKIError) -> IssuedCertificate {
        try Self.issue(CertificateSpec(commonName: name, usages: [.client]), by: clusterCA)
    }

    /// The certificate with which a master passes requests on to aggregated servers.
    package func frontProxyCertificate() throws(PKIError) -> IssuedCertificate {
        try Self.issue(CertificateSpec(commonName: Bootstrap.frontProxyName, usages: [.client]), by: frontProxyCA)
    }

    /// The certificate with which a master's store authenticates to its peers and clients.
    package func peerCertificate(name: String, addresses: [String]) throws(PKIError) -> IssuedCertificate {
        try Self.issue(
            CertificateSpec(
                commonName: name, dnsNames: ["localhost", name], ipAddresses: Self.unique(["127.0.0.1"] + addresses),
                usages: [.server, .client]),
            by: storeCA)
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

    /// A node's certificate, which serves both as its API client certificate and as its kubelet's serving certificate.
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

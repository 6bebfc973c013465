// An allow list of names for client certificates: a certificate is accepted only if it has one of the names. This is
// needed when the trusted CA also issues certificates to other parties.

/// Names in certificates: common names, or the DNS names and addresses that they are valid for.
package struct AllowedNames: Hashable, Sendable {
    /// Accepted common names, compared exactly.
    package private(set) var commonNames: [String] = []
    /// DNS names and addresses; a certificate must be valid for one of them, and may have a wildcard.
    package private(set) var hosts: [String] = []

    /// Accepts every certificate of the CA.
    package init() {}

    /// Parses comma-separated lists; nil or empty allows any name. Setting both is an error, as in etcd.
    package init(commonNames: String?, hosts: String?) throws(PKIError) {
        self.commonNames = Self.list(commonNames)
        self.hosts = Self.list(hosts)
        guard self.commonNames.isEmpty || self.hosts.isEmpty else {
            throw .malformed("allowed common names and allowed hosts exclude each other")
        }
    }

    private static func list(_ text: String?) -> [String] { (text ?? "").split(separator: ",").map(String.init) }

    /// Whether no name is listed, so that every certificate is accepted.
    package var isEmpty: Bool { commonNames.isEmpty && hosts.isEmpty }

    /// Whether the certificate has an allowed name. An empty list allows all.
    package func admit(_ certificate: ClientCertificate) -> Bool {
        isEmpty || commonNames.contains(certificate.commonName) || hosts.contains { certificate.isValid(for: $0) }
    }
}

extension ClientCertificate {
    /// Whether the certificate is valid for the host, by its subject alternative names only. A wildcard must be the
    /// whole first label, and matches exactly one label.
    package func isValid(for host: String) -> Bool {
        if let address = addressBytes(host) { return ipAddresses.contains { addressBytes($0) == address } }
        let wanted = host.lowercased()
        return dnsNames.contains { name in
            let name = name.lowercased()
            guard name.hasPrefix("*.") else { return name == wanted }
            guard let dot = wanted.firstIndex(of: "."), dot != wanted.startIndex else { return false }
            return wanted[dot...] == name.dropFirst()
        }
    }
}

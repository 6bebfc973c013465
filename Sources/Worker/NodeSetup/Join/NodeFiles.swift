// The files of a node's identity, in one directory: the cluster's CA, the client certificate for the API, and the
// kubelet's serving certificate. A node that was set up directly from a master's `pki` directory has a single
// dual-purpose certificate instead (`hasDualPurposeCertificate`).
import NetPKI
import System

package struct NodeFiles: Sendable {
    package var folder: String

    package init(dataDirectory: String) { folder = "\(dataDirectory)/pki" }

    package var authority: String { "\(folder)/ca.crt" }
    /// The fingerprints of the cluster's former CAs. Join commands and flags from before a rotation still contain them.
    package var formerAuthorities: String { "\(folder)/ca.former" }
    package var certificate: String { "\(folder)/kubelet.crt" }
    package var key: String { "\(folder)/kubelet.key" }
    package var servingCertificate: String { "\(folder)/kubelet-serving.crt" }
    var servingKey: String { "\(folder)/kubelet-serving.key" }
    /// The bootstrap token. The file exists only while the node joins.
    package var token: String { "\(folder)/bootstrap-token" }
    /// The pending request for the first certificate: its name, the node's name and the private key. The file exists
    /// only while the node joins.
    package var request: String { "\(folder)/kubelet.request" }

    /// Returns the saved request of an interrupted join. It must be resumed, because it may have used up the token.
    package func request(of node: String) throws -> PostedRequest? {
        guard Files.exists(request) else { return nil }
        let parts = try Files.text(request).split(separator: "\n", maxSplits: 2, omittingEmptySubsequences: false)
        guard parts.count == 3, parts[1] == node else { return nil }
        return PostedRequest(name: String(parts[0]), keyPEM: String(parts[2]))
    }

    /// Saves a request before it is posted, so that `request(of:)` finds it after an interruption.
    package func save(_ posted: PostedRequest, of node: String) throws {
        try Files.write("\(posted.name)\n\(node)\n\(posted.keyPEM)", to: request, mode: 0o600)
    }

    /// The client certificate and key for the API.
    package func clientIdentity() throws(PKIError) -> TLSIdentity {
        try TLSIdentity(try read(isServing: false))
    }

    /// The certificate and key of the kubelet's server.
    package func servingIdentity() throws(PKIError) -> TLSIdentity {
        guard PrivateFile.exists(servingCertificate) else { return try clientIdentity() }
        return try TLSIdentity(try read(isServing: true))
    }

    /// Whether the client certificate also serves as the serving certificate.
    package var hasDualPurposeCertificate: Bool { !Files.exists(servingCertificate) }

    /// Saves a dual-purpose certificate as the serving certificate. Call this before replacing the client certificate.
    func saveDualPurposeAsServing() throws(PKIError) {
        guard hasDualPurposeCertificate else { return }
        try write(try read(isServing: false), isServing: true)
    }

    /// Whether there is a client certificate and it has expired. `now` is in seconds since 1970.
    package func hasExpiredCertificate(now: Double) throws(PKIError) -> Bool {
        guard Files.exists(certificate) else { return false }
        return Double(try ClientCertificate(pem: try PrivateFile.read(certificate)).notAfter) < now
    }

    /// Removes both certificates and their keys.
    package func removeCertificates() throws {
        for file in [certificate, key, servingCertificate, servingKey] { try Files.remove(file) }
    }

    /// The text of the certificates that exist, to tell later whether they have changed.
    package func certificateTexts() throws -> [String] {
        try [certificate, servingCertificate].filter(Files.exists).map { try PrivateFile.read($0) }
    }

    /// Saves a certificate and its key. Two files cannot be replaced at once, so the key's file also holds the new
    /// certificate until the certificate's file has it. After a crash at any point, `read` finds a matching pair.
    package func write(_ issued: IssuedCertificate, isServing: Bool) throws(PKIError) {
        let keyFile = isServing ? servingKey : key
        try PrivateFile.write("\(issued.keyPEM)\n\(issued.certificatePEM)", to: keyFile)
        try PrivateFile.write(issued.certificatePEM, to: isServing ? servingCertificate : certificate, mode: 0o644)
        try PrivateFile.write(issued.keyPEM, to: keyFile)
    }

    func previousFile(isServing: Bool) -> String { (isServing ? servingKey : key) + ".previous" }

    /// Keeps the certificate in use, before a renewal replaces it.
    func keepAsPrevious(isServing: Bool) throws(PKIError) {
        let used: IssuedCertificate = try read(isServing: isServing && !hasDualPurposeCertificate)
        try PrivateFile.write("\(used.keyPEM)\n\(used.certificatePEM)", to: previousFile(isServing: isServing))
    }

    /// The previous certificate, as long as it is valid and its renewal is not yet: the signer's clock was ahead.
    package func standIn(isServing: Bool, now: Int64 = wallClockSeconds()) throws(PKIError) -> IssuedCertificate? {
        let (path, newestPath): (String, String) = (previousFile(isServing: isServing), isServing ? servingKey : key)
        guard PrivateFile.exists(path), PrivateFile.exists(newestPath) else { return nil }
        let new: ClientCertificate = try ClientCertificate(pem: try pair(newestPath, isServing).certificatePEM)
        guard now < new.notBefore else { return nil }
        let previous: IssuedCertificate = try pair(path, isServing)
        let old: ClientCertificate = try ClientCertificate(pem: previous.certificatePEM)
        guard old.commonName == new.commonName, old.issuerCommonName == new.issuerCommonName,
            Set(new.ipAddresses).isSubset(of: old.ipAddresses), old.notBefore <= now, now < old.notAfter
        else { return nil }
        return previous
    }

    package func read(isServing: Bool) throws(PKIError) -> IssuedCertificate {
        if let previous = try standIn(isServing: isServing) { return previous }
        return try pair(isServing ? servingKey : key, isServing)
    }

    private func pair(_ keyFile: String, _ isServing: Bool) throws(PKIError) -> IssuedCertificate {
        let text = try PrivateFile.read(keyFile)
        if let start = text.firstRange(of: "\n-----BEGIN CERTIFICATE-----"),
            text[..<start.lowerBound].contains("PRIVATE KEY-----")
        {
            let (key, inner): (String, String) = (
                String(text[..<start.lowerBound]), String(text[start.lowerBound...].dropFirst())
            )
            let file: String = isServing ? servingCertificate : certificate
            let outer: String =
                PrivateFile.exists(file) && keyFile != previousFile(isServing: isServing)
                ? try PrivateFile.read(file) : inner
            // An operator's key file may contain an old certificate for the same key.
            return IssuedCertificate(certificatePEM: try haveSameKey(outer, inner) ? outer : inner, keyPEM: key)
        }
        return IssuedCertificate(
            certificatePEM: try PrivateFile.read(isServing ? servingCertificate : certificate), keyPEM: text)
    }
}

/// When a certificate is to be replaced. No I/O.
package enum CertificateLifetime {
    /// Returns the time at which to renew a certificate: after 70 to 90% of its lifetime, as in Kubernetes. `jitter` is
    /// a random number in 0..<1 that selects the point in that interval.
    package static func renewAt(notBefore: Int64, notAfter: Int64, jitter: Double) -> Int64 {
        let lifetime = Double(max(0, notAfter &- notBefore))
        let fraction = 0.7 + 0.2 * min(max(jitter, 0), 1)
        return notBefore &+ Int64((lifetime * fraction).rounded())
    }
}

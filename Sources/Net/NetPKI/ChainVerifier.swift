// Verifies that a client's certificate chain leads to a trusted CA at the current time. It is synchronous and does no
// I/O, because the TLS handler calls it on the event loop. It fails closed on an unknown issuer, a wrong key usage or
// an expired certificate. Error messages match Kubernetes', because clients show them.
import FoundationEssentials
import SwiftASN1
import X509

/// The accepted CAs of client certificates.
package struct TrustBundle: Sendable {
    /// How many intermediates a chain may have.
    package static let depthMax = 4
    /// The error for a certificate outside its validity period.
    package static let expired = PKIError.expired("x509: certificate has expired or is not yet valid")
    private let roots: [Certificate]

    package init(pem: String) throws(PKIError) {
        var certificates: [Certificate] = []
        for der in try pemCertificates(pem) { certificates.append(try readCertificate(der: der)) }
        guard !certificates.isEmpty else { throw .malformed("no certificate in the CA bundle") }
        roots = certificates
    }

    /// The CAs in PEM.
    package func pem() throws -> String { try roots.map { try $0.serializeAsPEM().pemString + "\n" }.joined() }

    /// Verifies `chain` (leaf first, DER) for use by a TLS client. Throws the reason when it is invalid.
    package func verifyClient(_ chain: [[UInt8]], now: Int64 = wallClockSeconds()) throws(PKIError) -> ClientCertificate
    {
        guard let first = chain.first else { throw .malformed("no certificate") }
        let leaf = try readCertificate(der: first)
        var client = ClientCertificate(certificate: leaf, der: first)
        try checkValidityPeriod(leaf, now)
        var intermediates: [Certificate] = []
        for der in chain.dropFirst().prefix(Self.depthMax) { intermediates.append(try readCertificate(der: der)) }
        let authoritiesExpiry = try verifyPath([leaf], intermediates, now)
        client.trustedUntil = min(client.notAfter, authoritiesExpiry)
        guard client.usages.contains(.client) else {
            throw .untrusted("x509: certificate specifies an incompatible key usage")
        }
        return client
    }

    /// Builds a path from the end of `path`, which begins with the leaf, to one of the roots. Returns the earliest
    /// expiry of the CAs on it.
    private func verifyPath(
        _ path: [Certificate], _ intermediates: [Certificate], _ now: Int64
    ) throws(PKIError) -> Int64 {
        let child = path[path.count - 1]
        // A certificate of version 1 cannot say whether it is a CA. A trusted one that is no CA stands only for itself.
        for root in roots where root.version == .v1 || isCertificateAuthority(root) || root == child {
            if isIssuer(root, child) { return try checkAuthority(root, above: path, now) }
        }
        guard path.count <= Self.depthMax else { throw .untrusted("x509: certificate signed by unknown authority") }
        for parent in intermediates where isCertificateAuthority(parent) && isIssuer(parent, child) {
            let end = try checkAuthority(parent, above: path, now)
            return min(end, try verifyPath(path + [parent], intermediates, now))
        }
        throw .untrusted("x509: certificate signed by unknown authority")
    }

    /// Checks a CA's constraints against the certificates below it, and its validity period. Returns its expiry.
    private func checkAuthority(
        _ authority: Certificate, above path: [Certificate], _ now: Int64
    ) throws(PKIError) -> Int64 {
        try CAConstraints(authority).check(path)
        return try checkValidityPeriod(authority, now)
    }

    /// Throws unless the certificate is valid at `now`. Returns its expiry.
    @discardableResult
    private func checkValidityPeriod(_ certificate: Certificate, _ now: Int64) throws(PKIError) -> Int64 {
        let from = Int64(certificate.notValidBefore.timeIntervalSince1970)
        let until = Int64(certificate.notValidAfter.timeIntervalSince1970)
        guard from <= now, now <= until else { throw Self.expired }
        return until
    }

    /// Extracts the certificate with this fingerprint and its signers from untrusted PEM text. Only certificates that
    /// actually signed the chain are included. nil if the certificate is not in the text. The result is PEM, and
    /// `fingerprint` is the SHA-256 of the certificate's DER bytes in lowercase hexadecimal.
    package static func chain(from fingerprint: String, in pem: String) throws(PKIError) -> String? {
        var rest: [(certificate: Certificate, der: [UInt8])] = []
        for der in try pemCertificates(pem) { rest.append((try readCertificate(der: der), der)) }
        var next = rest.firstIndex {
            ClientCertificate(certificate: $0.certificate, der: $0.der).fingerprintSHA256 == fingerprint
        }
        var chain: String?
        while let index = next {
            let (child, der) = rest.remove(at: index)
            chain = (chain ?? "") + PEMBlock(type: "CERTIFICATE", bytes: der).text
            next = rest.firstIndex { isCertificateAuthority($0.certificate) && isIssuer($0.certificate, child) }
        }
        return chain
    }
}

/// Whether `parent` is the issuer of `child`, by name and by signature.
func isIssuer(_ parent: Certificate, _ child: Certificate) -> Bool {
    parent.subject == child.issuer && parent.publicKey.isValidSignature(child.signature, for: child)
}

// Verifies that a client's certificate chain leads to a trusted CA at the current time. It is synchronous and does no
// I/O, because the TLS handler calls it on the event loop. It fails closed on an unknown issuer, a wrong key usage or
// an expired certificate. Error messages match Kubernetes', because clients show them.
import FoundationEssentials
import X509

/// The accepted CAs of client certificates.
package struct TrustBundle: Sendable {
    /// How many intermediates a chain may have.
    package static let depthMax = 4
    /// The error for a certificate outside its validity period.
    package static let expired = PKIError.expired("x509: certificate has expired or is not yet valid")
    private let roots: [Certificate]

    package init(pem: String) throws(PKIError) {
        var read: [Certificate] = []
        for der in try pemCertificates(pem) { read.append(try readCertificate(der: der)) }
        guard !read.isEmpty else { throw .malformed("no certificate in the CA bundle") }
        roots = read
    }

    /// Verifies `chain` (leaf first, DER) for use by a TLS client. Throws the reason when it is invalid.
    package func verifyClient(_ chain: [[UInt8]], now: Int64 = wallClockSeconds()) throws(PKIError) -> ClientCertificate
    {
        guard let first = chain.first else { throw .malformed("no certificate") }
        let leaf = try readCertificate(der: first)
        var shown = ClientCertificate(certificate: leaf, der: first)
        try checkTime(leaf, now)
        var intermediates: [Certificate] = []
        for der in chain.dropFirst().prefix(Self.depthMax) { intermediates.append(try readCertificate(der: der)) }
        shown.trustedUntil = min(shown.notAfter, try climb([leaf], intermediates, now))
        guard shown.usages.contains(.client) else {
            throw .untrusted("x509: certificate specifies an incompatible key usage")
        }
        return shown
    }

    /// Builds a path from the end of `path`, which begins with the leaf, to one of the roots. Returns the earliest
    /// expiry of the CAs on it.
    private func climb(
        _ path: [Certificate], _ intermediates: [Certificate], _ now: Int64
    ) throws(PKIError) -> Int64 {
        let child = path[path.count - 1]
        for root in roots where signs(root, child) { return try check(root, above: path, now) }
        guard path.count <= Self.depthMax else { throw .untrusted("x509: certificate signed by unknown authority") }
        for parent in intermediates where isCertificateAuthority(parent) && signs(parent, child) {
            let end = try check(parent, above: path, now)
            return min(end, try climb(path + [parent], intermediates, now))
        }
        throw .untrusted("x509: certificate signed by unknown authority")
    }

    private func check(_ authority: Certificate, above path: [Certificate], _ now: Int64) throws(PKIError) -> Int64 {
        try AuthorityLimits(authority).check(path)
        return try checkTime(authority, now)
    }

    /// Returns the certificate's expiry.
    @discardableResult
    private func checkTime(_ certificate: Certificate, _ now: Int64) throws(PKIError) -> Int64 {
        let from = Int64(certificate.notValidBefore.timeIntervalSince1970)
        let until = Int64(certificate.notValidAfter.timeIntervalSince1970)
        guard from <= now, now <= until else { throw Self.expired }
        return until
    }

    /// Extracts the certificate with this fingerprint and its signers from untrusted PEM text. Only certificates that
    /// actually signed the chain are included. nil if the certificate is not in the text.
    package static func chain(from fingerprint: String, in pem: String) throws(PKIError) -> String? {
        var rest: [(certificate: Certificate, der: [UInt8])] = []
        for der in try pemCertificates(pem) { rest.append((try readCertificate(der: der), der)) }
        var next = rest.firstIndex {
            ClientCertificate(certificate: $0.certificate, der: $0.der).fingerprintSHA256 == fingerprint
        }
        var chain: String?
        while let place = next {
            let (child, der) = rest.remove(at: place)
            chain = (chain ?? "") + PEMBlock(type: "CERTIFICATE", bytes: der).text
            next = rest.firstIndex { isCertificateAuthority($0.certificate) && signs($0.certificate, child) }
        }
        return chain
    }
}

func signs(_ parent: Certificate, _ child: Certificate) -> Bool {
    parent.subject == child.issuer && parent.publicKey.isValidSignature(child.signature, for: child)
}

// A CA: creates a self-signed CA, issues leaf certificates with new keys, and signs requests. Keys are P-256 unless RSA
// is requested. It never writes files and never logs a key.
import Crypto
import FoundationEssentials
import SwiftASN1
import System
import X509
import _CryptoExtras

/// Certificate and key, both PEM; the key is PKCS#8, or PKCS#1 if it comes from `issueRSA`.
package struct IssuedCertificate: Sendable {
    package var certificatePEM: String
    package var keyPEM: String

    package init(certificatePEM: String, keyPEM: String) {
        self.certificatePEM = certificatePEM
        self.keyPEM = keyPEM
    }
}

/// The contents of a new certificate. `validitySeconds` counts from `now`; the certificate is also valid for a short
/// time before that, for skewed clocks.
package struct CertificateSpec: Sendable {
    package var commonName: String
    package var organizations: [String]
    package var dnsNames: [String]
    package var ipAddresses: [String]
    package var usages: [CertificateUsage]
    package var validitySeconds: Int64

    package init(
        commonName: String, organizations: [String] = [], dnsNames: [String] = [], ipAddresses: [String] = [],
        usages: [CertificateUsage] = [.server, .client], validitySeconds: Int64 = 365 * 86_400
    ) {
        self.commonName = commonName
        self.organizations = organizations
        self.dnsNames = dnsNames
        self.ipAddresses = ipAddresses
        self.usages = usages
        self.validitySeconds = validitySeconds
    }
}

/// The machine's clock, in seconds since 1970.
package func wallClockSeconds() -> Int64 { Clock.now() / 1_000_000_000 }

/// A CA's certificate and key. During a rotation, `certificatePEM` also contains the other trusted certificates.
package struct CertificateAuthority: Sendable {
    /// Certificates are valid from this long before `now`, so that a machine with a slow clock accepts them.
    package static let clockSkewSeconds: Int64 = 300

    /// The error for a private key that matches none of the given certificates.
    package static let keyMismatch = PKIError.malformed("the key does not belong to the certificate")

    /// Every CA that is trusted, this one first.
    package let certificatePEM: String
    package let keyPEM: String
    private let certificate: Certificate
    private let key: Certificate.PrivateKey

    /// Makes a new CA. Ten years by default.
    package static func make(
        commonName: String, validitySeconds: Int64 = 3650 * 86_400, now: Int64 = wallClockSeconds()
    ) throws(PKIError) -> CertificateAuthority {
        let key = P256.Signing.PrivateKey()
        let name = SubjectNames(commonName: commonName, organizations: []).distinguishedName
        let issued = try makeCertificate(
            subject: name, issuer: name, publicKey: .init(key.publicKey), signer: .init(key), authorityKey: nil,
            extensions: { try authorityExtensions(.init(key.publicKey)) }, validity: (now, validitySeconds))
        return try CertificateAuthority(certificatePEM: pemText(issued), keyPEM: key.pemRepresentation)
    }

    /// Reads a CA from its certificates and key in PEM. The key decides which certificate is the CA's own.
    package init(certificatePEM: String, keyPEM: String) throws(PKIError) {
        var all: [Certificate] = []
        for der in try pemCertificates(certificatePEM) { all.append(try readCertificate(der: der)) }
        guard !all.isEmpty else { throw .malformed("no certificate in the PEM text") }
        let key: Certificate.PrivateKey
        do { key = try Certificate.PrivateKey(pemEncoded: keyPEM) } catch { throw .malformed("key: \(error)") }
        guard let ownIndex = all.firstIndex(where: { $0.publicKey == key.publicKey }) else { throw Self.keyMismatch }
        (self.key, certificate) = (key, all[ownIndex])
        guard isCertificateAuthority(certificate) else { throw .untrusted("the certificate is not an authority's") }
        all.remove(at: ownIndex)
        self.certificatePEM = ownIndex == 0 ? certificatePEM : ([certificate] + all).map(pemText).joined()
        self.keyPEM = keyPEM
    }

    /// A leaf certificate with a fresh P-256 key.
    package func issue(_ spec: CertificateSpec, now: Int64 = wallClockSeconds()) throws(PKIError) -> IssuedCertificate {
        let key = P256.Signing.PrivateKey()
        let pem = try issue(spec, publicKey: .init(key.publicKey), now: now)
        return IssuedCertificate(certificatePEM: pem, keyPEM: key.pemRepresentation)
    }

    /// Issues a certificate with a new RSA key in PKCS#1 form, which client libraries of every language can read.
    package func issueRSA(
        _ spec: CertificateSpec, now: Int64 = wallClockSeconds()
    ) throws(PKIError) -> IssuedCertificate {
        let key: _RSA.Signing.PrivateKey
        do { key = try _RSA.Signing.PrivateKey(keySize: .bits2048) } catch {
            throw .unsupported("making an RSA key: \(error)")
        }
        let pem = try issue(spec, publicKey: .init(key.publicKey), now: now)
        return IssuedCertificate(certificatePEM: pem, keyPEM: key.pemRepresentation)
    }

    /// The certificate of this CA alone.
    package var ownPEM: String { pemText(certificate) }

    /// Whether this is a root CA, rather than one that another CA signed.
    package var isSelfSigned: Bool { isIssuer(certificate, certificate) }

    /// Cross-signs this CA with `older`. A server sends the result with its own certificate, so that clients that trust
    /// only the older CA still accept it.
    package func bridge(
        from older: CertificateAuthority, now: Int64 = wallClockSeconds()
    ) throws(PKIError) -> String {
        let expiry = min(certificate.notValidAfter, older.certificate.notValidAfter).timeIntervalSince1970
        let issued = try makeCertificate(
            subject: certificate.subject, issuer: older.certificate.subject, publicKey: certificate.publicKey,
            signer: older.key,
            authorityKey: nilOnError { try older.certificate.extensions.subjectKeyIdentifier },
            extensions: { try authorityExtensions(certificate.publicKey) },
            validity: (now, max(Int64(expiry) &- now, 1)))
        return pemText(issued)
    }

    /// `certificatePEM` with this root's certificate signed again for ten years. Name, key and start stay, so that
    /// everything it has signed stays valid.
    package func extendedPEM(now: Int64 = wallClockSeconds()) throws(PKIError) -> String {
        guard isSelfSigned else { throw .unsupported("another authority has signed this one, and must renew it") }
        let start: Int64 = Int64(certificate.notValidBefore.timeIntervalSince1970) + Self.clockSkewSeconds
        let issued: Certificate = try makeCertificate(
            subject: certificate.subject, issuer: certificate.subject, publicKey: certificate.publicKey, signer: key,
            authorityKey: nil, extensions: { certificate.extensions }, validity: (start, now - start + 3650 * 86_400))
        return try pemText(issued)
            + pemCertificates(certificatePEM).dropFirst().map { PEMBlock(type: "CERTIFICATE", bytes: $0).text }.joined()
    }

    /// A client certificate with the subject, key and start of `old`, and a later end.
    package func prolong(_ old: ClientCertificate, until end: Int64) throws(PKIError) -> String {
        let start: Int64 = old.notBefore + Self.clockSkewSeconds
        let spec: CertificateSpec = CertificateSpec(
            commonName: old.commonName, organizations: old.organizations, usages: [.client],
            validitySeconds: end - start)
        return try issue(spec, publicKey: try readCertificate(der: old.der).publicKey, now: start)
    }

    /// A leaf certificate for the public key of another certificate or request (PEM, SubjectPublicKeyInfo).
    package func issue(
        _ spec: CertificateSpec, publicKeyPEM: String, now: Int64 = wallClockSeconds()
    ) throws(PKIError) -> String {
        let publicKey: Certificate.PublicKey
        do { publicKey = try Certificate.PublicKey(pemEncoded: publicKeyPEM) } catch {
            throw .malformed("public key: \(error)")
        }
        return try issue(spec, publicKey: publicKey, now: now)
    }

    /// Issues a certificate with the subject, the DNS and IP names and the key of a request. The caller chooses the
    /// usages and the validity.
    package func sign(
        _ request: CertificateRequest, usages: [CertificateUsage], validitySeconds: Int64,
        now: Int64 = wallClockSeconds()
    ) throws(PKIError) -> String {
        let spec = CertificateSpec(
            commonName: request.commonName, organizations: request.organizations, dnsNames: request.dnsNames,
            ipAddresses: request.ipAddresses, usages: usages, validitySeconds: validitySeconds)
        return try issue(spec, publicKey: request.publicKey, now: now)
    }

    private func issue(_ spec: CertificateSpec, publicKey: Certificate.PublicKey, now: Int64) throws(PKIError) -> String
    {
        let names = try AlternativeNames(dnsNames: spec.dnsNames, ipAddresses: spec.ipAddresses).asExtension()
        let subject = SubjectNames(commonName: spec.commonName, organizations: spec.organizations).distinguishedName
        // A certificate never outlives its CA.
        let secondsLeft = Int64(certificate.notValidAfter.timeIntervalSince1970) &- now
        let issued = try makeCertificate(
            subject: subject, issuer: certificate.subject, publicKey: publicKey, signer: key,
            authorityKey: nilOnError { try certificate.extensions.subjectKeyIdentifier },
            extensions: { try leafExtensions(spec.usages, names) },
            validity: (now, min(spec.validitySeconds, max(secondsLeft, 1))))
        return pemText(issued)
    }
}

/// Builds and signs a certificate. `authorityKey` identifies the issuer's key, and is nil for a self-signed one.
/// `validity` is the current time in seconds since 1970, and the lifetime from then on.
private func makeCertificate(
    subject: DistinguishedName, issuer: DistinguishedName, publicKey: Certificate.PublicKey,
    signer: Certificate.PrivateKey,
    authorityKey: SubjectKeyIdentifier?, extensions: () throws -> Certificate.Extensions,
    validity: (now: Int64, seconds: Int64)
) throws(PKIError) -> Certificate {
    do {
        var all = try extensions()
        if let authorityKey {
            try all.append(AuthorityKeyIdentifier(keyIdentifier: authorityKey.keyIdentifier).makeCertificateExtension())
        }
        return try Certificate(
            version: .v3, serialNumber: Certificate.SerialNumber(), publicKey: publicKey,
            notValidBefore: Date(timeIntervalSince1970: Double(validity.now &- CertificateAuthority.clockSkewSeconds)),
            notValidAfter: Date(timeIntervalSince1970: Double(validity.now &+ validity.seconds)),
            issuer: issuer, subject: subject, extensions: all, issuerPrivateKey: signer)
    } catch {
        throw .malformed("making a certificate: \(error)")
    }
}

private func authorityExtensions(_ key: Certificate.PublicKey) throws -> Certificate.Extensions {
    try Certificate.Extensions {
        Critical(BasicConstraints.isCertificateAuthority(maxPathLength: nil))
        Critical(KeyUsage(digitalSignature: true, keyEncipherment: true, keyCertSign: true, cRLSign: true))
        SubjectKeyIdentifier(hash: key)
    }
}

private func leafExtensions(
    _ usages: [CertificateUsage], _ names: SubjectAlternativeNames?
) throws -> Certificate.Extensions {
    var all = try Certificate.Extensions {
        Critical(BasicConstraints.notCertificateAuthority)
        Critical(KeyUsage(digitalSignature: true, keyEncipherment: true))
    }
    if !usages.isEmpty {
        try all.append(
            ExtendedKeyUsage(usages.map { $0 == .server ? .serverAuth : .clientAuth }).makeCertificateExtension())
    }
    if let names { try all.append(names.makeCertificateExtension()) }
    return all
}

private func pemText(_ certificate: Certificate) -> String {
    do {
        return try certificate.serializeAsPEM().pemString + "\n"
    } catch {
        preconditionFailure("a certificate that was just made cannot be serialised: \(error)")
    }
}

// The parsed fields of a certificate that other modules need: names, validity and bytes. It saves them from importing
// X509. It proves nothing by itself: `PeerVerification` says whether the certificate was verified.
import Crypto
import FoundationEssentials
import SwiftASN1
import X509

/// A peer's leaf certificate, or any other that was read. Times are seconds since 1970.
package struct ClientCertificate: Sendable, Equatable {
    package var commonName: String
    package var organizations: [String]
    /// The user's UIDs. A certificate that is valid for a user has at most one.
    package var userIDs: [String]
    package var dnsNames: [String]
    package var ipAddresses: [String]
    package var uris: [String]
    package var usages: Set<CertificateUsage>
    package var isAuthority: Bool
    /// In lowercase hexadecimal.
    package var serialNumber: String
    package var issuerCommonName: String
    package var notBefore: Int64
    package var notAfter: Int64
    /// The earliest expiry in the verified chain: that of this certificate or of one of its CAs.
    package var trustedUntil: Int64
    package var der: [UInt8]
    /// Lower-case hexadecimal SHA-256 of the DER bytes.
    package var fingerprintSHA256: String
    /// Whether the client CA verified the certificate, so that its subject is the user.
    package var isUser = true
    /// Whether the CA of front proxies verified the certificate, so that its holder may name users in headers.
    package var isFrontProxy = false

    /// Reads one DER certificate.
    package init(der: [UInt8]) throws(PKIError) {
        self.init(certificate: try readCertificate(der: der), der: der)
    }

    /// Reads the first certificate of a PEM text.
    package init(pem: String) throws(PKIError) {
        guard let first = try pemCertificates(pem).first else { throw .malformed("no certificate in the PEM text") }
        try self.init(der: first)
    }

    init(certificate: Certificate, der: [UInt8]) {
        let subject = SubjectNames(certificate.subject)
        let names = AlternativeNames(certificate.extensions)
        commonName = subject.commonName
        organizations = subject.organizations
        userIDs = subject.userIDs
        dnsNames = names.dnsNames
        ipAddresses = names.ipAddresses
        uris = names.uris
        usages = CertificateUsage.read(certificate.extensions)
        isAuthority = isCertificateAuthority(certificate)
        serialNumber = hexadecimal(certificate.serialNumber.bytes)
        issuerCommonName = SubjectNames(certificate.issuer).commonName
        notBefore = Int64(certificate.notValidBefore.timeIntervalSince1970)
        notAfter = Int64(certificate.notValidAfter.timeIntervalSince1970)
        trustedUntil = notAfter
        self.der = der
        fingerprintSHA256 = hexadecimal(SHA256.hash(data: der))
    }
}

/// The allowed uses of a key in TLS.
package enum CertificateUsage: Sendable, Hashable {
    case server, client

    static func read(_ extensions: Certificate.Extensions) -> Set<CertificateUsage> {
        // A certificate without the extension is valid for every purpose (RFC 5280 §4.2.1.12).
        if extensions[oid: .X509ExtensionID.extendedKeyUsage] == nil { return [.server, .client] }
        guard let usage = nilOnError({ try extensions.extendedKeyUsage }) else { return [] }
        var usages: Set<CertificateUsage> = []
        for purpose in usage {
            if purpose == .serverAuth || purpose == .any { usages.insert(.server) }
            if purpose == .clientAuth || purpose == .any { usages.insert(.client) }
        }
        return usages
    }
}

/// Returns nil if `read` throws. Use it where unreadable input, such as an extension or a signature, must count as
/// missing, so that it grants nothing.
func nilOnError<T>(_ read: () throws -> T?) -> T? {
    do { return try read() } catch { return nil }
}

func isCertificateAuthority(_ certificate: Certificate) -> Bool {
    guard let constraints = nilOnError({ try certificate.extensions.basicConstraints }) else { return false }
    if case .isCertificateAuthority = constraints { return true }
    return false
}

func readCertificate(der: [UInt8]) throws(PKIError) -> Certificate {
    do { return try Certificate(derEncoded: der) } catch { throw .malformed("certificate: \(error)") }
}

/// The DER bytes of every CERTIFICATE block of a PEM text, in order.
package func pemCertificates(_ pem: String) throws(PKIError) -> [[UInt8]] {
    do {
        return try PEMDocument.parseMultiple(pemString: pem).filter { $0.discriminator == "CERTIFICATE" }.map(
            \.derBytes)
    } catch {
        throw .malformed("PEM text: \(error)")
    }
}

/// Whether the first certificates of two PEM texts certify the same key.
package func haveSameKey(_ one: String, _ other: String) throws(PKIError) -> Bool {
    let (first, second): (ClientCertificate, ClientCertificate) = (
        try ClientCertificate(pem: one), try ClientCertificate(pem: other)
    )
    return try readCertificate(der: first.der).publicKey == readCertificate(der: second.der).publicKey
}

func hexadecimal(_ bytes: some Sequence<UInt8>) -> String {
    let digits = Array("0123456789abcdef".utf8)
    var text: [UInt8] = []
    for byte in bytes {
        text.append(digits[Int(byte >> 4)])
        text.append(digits[Int(byte & 15)])
    }
    return String(decoding: text, as: UTF8.self)
}

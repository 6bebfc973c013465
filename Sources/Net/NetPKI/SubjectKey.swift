// The public key of a certificate or request: its type, which signers' rules check, and its bytes, which match a
// request to its certificate.
import Crypto
import SwiftASN1
import X509
import _CryptoExtras

package struct SubjectKey: Sendable, Equatable {
    package enum Kind: Sendable, Equatable {
        case ed25519
        case elliptic
        case rsa(bits: Int)
        case other
    }
    package let kind: Kind
    /// The raw key, without the identifier of its algorithm.
    private let bytes: [UInt8]
    private let key: Certificate.PublicKey

    init(_ key: Certificate.PublicKey) {
        self.key = key
        bytes = Array(key.subjectPublicKeyInfoBytes)
        if let rsa = _RSA.Signing.PublicKey(key) {
            kind = .rsa(bits: rsa.keySizeInBits)
        } else if Curve25519.Signing.PublicKey(key) != nil {
            kind = .ed25519
        } else if P256.Signing.PublicKey(key) != nil || P384.Signing.PublicKey(key) != nil
            || P521.Signing.PublicKey(key) != nil
        {
            kind = .elliptic
        } else {
            kind = .other
        }
    }

    /// Reads a SubjectPublicKeyInfo (RFC 5280 §4.1).
    package init(der: [UInt8]) throws(PKIError) {
        do { self.init(try Certificate.PublicKey(derEncoded: der)) } catch { throw .malformed("public key: \(error)") }
    }

    /// The public key of a DER certificate.
    package init(certificate der: [UInt8]) throws(PKIError) { self.init(try readCertificate(der: der).publicKey) }

    /// Verifies a signature of the text as Go's `crypto` package makes it: ECDSA in ASN.1 or RSA-PSS over the text's
    /// SHA-256, or Ed25519 over the text itself.
    package func signed(_ text: String, _ signature: [UInt8]) -> Bool {
        let bytes = Array(text.utf8)
        let digest = SHA256.hash(data: bytes)
        if let key = Curve25519.Signing.PublicKey(key) { return key.isValidSignature(signature, for: bytes) }
        if let key = _RSA.Signing.PublicKey(key) {
            return key.isValidSignature(
                _RSA.Signing.RSASignature(rawRepresentation: signature), for: digest, padding: .PSS)
        }
        if let key = P256.Signing.PublicKey(key) {
            return nilOnError { try P256.Signing.ECDSASignature(derRepresentation: signature) }
                .map { key.isValidSignature($0, for: digest) } ?? false
        }
        if let key = P384.Signing.PublicKey(key) {
            return nilOnError { try P384.Signing.ECDSASignature(derRepresentation: signature) }
                .map { key.isValidSignature($0, for: digest) } ?? false
        }
        guard let key = P521.Signing.PublicKey(key) else { return false }
        return nilOnError { try P521.Signing.ECDSASignature(derRepresentation: signature) }
            .map { key.isValidSignature($0, for: digest) } ?? false
    }

    package static func == (left: Self, right: Self) -> Bool { left.kind == right.kind && left.bytes == right.bytes }
}

extension CertificateRequest {
    package var key: SubjectKey { SubjectKey(publicKey) }
}

/// The kinds of keys that pods may ask for, by the names of Kubernetes' API.
package enum PodKeyType: String, Sendable, CaseIterable {
    case rsa3072 = "RSA3072"
    case rsa4096 = "RSA4096"
    case p256 = "ECDSAP256"
    case p384 = "ECDSAP384"
    case p521 = "ECDSAP521"
    case ed25519 = "ED25519"

    /// A new key (PKCS#8, PEM) and an empty request that it signed (PKCS#10, DER). RSA keys take up to seconds.
    package func make() throws(PKIError) -> (keyPEM: String, request: [UInt8]) {
        do {
            let (key, pem) = try generateKey()
            let request = try CertificateSigningRequest(
                version: .v1, subject: DistinguishedName(), privateKey: key, attributes: .init())
            var serializer = DER.Serializer()
            try serializer.serialize(request)
            return (pem.hasSuffix("\n") ? pem : pem + "\n", serializer.serializedBytes)
        } catch { throw .malformed("making a key: \(error)") }
    }

    private func generateKey() throws -> (key: Certificate.PrivateKey, pem: String) {
        switch self {
        case .rsa3072, .rsa4096:
            let key = try _RSA.Signing.PrivateKey(keySize: self == .rsa3072 ? .bits3072 : .bits4096)
            return (Certificate.PrivateKey(key), key.pkcs8PEMRepresentation)
        case .p256:
            let key = P256.Signing.PrivateKey()
            return (Certificate.PrivateKey(key), key.pemRepresentation)
        case .p384:
            let key = P384.Signing.PrivateKey()
            return (Certificate.PrivateKey(key), key.pemRepresentation)
        case .p521:
            let key = P521.Signing.PrivateKey()
            return (Certificate.PrivateKey(key), key.pemRepresentation)
        case .ed25519:
            let key = Certificate.PrivateKey(Curve25519.Signing.PrivateKey())
            return (key, try key.serializeAsPEM().pemString)
        }
    }
}

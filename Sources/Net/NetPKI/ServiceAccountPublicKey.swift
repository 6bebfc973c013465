// The public half of a key that signs service-account tokens: verifies compact JWS, and describes itself as a JSON Web
// Key. A cluster trusts several of them while its key is replaced, and those that an operator names in files. It must
// never accept another algorithm than the key's own.
import Crypto
import FoundationEssentials
import SwiftASN1
import X509
import _CryptoExtras

package struct ServiceAccountPublicKey: Sendable, Hashable {
    /// Tokens above this size are refused unread.
    package static let tokenBytesMax = 16 << 10

    private let key: VerificationKey
    package let algorithm: SignatureAlgorithm
    /// base64url of the SHA-256 of the SubjectPublicKeyInfo, as Kubernetes derives it.
    package let keyID: String
    /// The SubjectPublicKeyInfo in PEM.
    package let pem: String
    /// The key as a JSON Web Key (RFC 7517 §4).
    package let jwk: String

    init(_ rsa: _RSA.Signing.PublicKey) throws(PKIError) {
        let modulus: [UInt8], exponent: [UInt8]
        do {
            let numbers = try rsa.getKeyPrimitives()
            (modulus, exponent) = (Array(numbers.modulus), Array(numbers.publicExponent))
        } catch { throw .unsupported("reading the RSA key: \(error)") }
        self.init(
            try VerificationKey(modulus: modulus, exponent: exponent), .rs256, der: Array(rsa.derRepresentation),
            "\"kty\":\"RSA\"", "\"n\":\"\(Base64URL.encode(modulus))\",\"e\":\"\(Base64URL.encode(exponent))\"")
    }

    /// An elliptic-curve key. `point` is the concatenation of both coordinates.
    private init(curve: String, _ algorithm: SignatureAlgorithm, point: [UInt8], der: [UInt8]) throws(PKIError) {
        let (x, y) = (Array(point.prefix(point.count / 2)), Array(point.suffix(point.count / 2)))
        self.init(
            try VerificationKey(curve: curve, x: x, y: y), algorithm, der: der, "\"kty\":\"EC\"",
            "\"crv\":\"\(curve)\",\"x\":\"\(Base64URL.encode(x))\",\"y\":\"\(Base64URL.encode(y))\"")
    }

    init(_ key: P256.Signing.PublicKey) throws(PKIError) {
        try self.init(
            curve: "P-256", .es256, point: Array(key.rawRepresentation), der: Array(key.derRepresentation))
    }

    /// `type` and `numbers` are fragments of the JSON Web Key: its `kty` member, and the members with the key itself.
    private init(
        _ key: VerificationKey, _ algorithm: SignatureAlgorithm, der: [UInt8], _ type: String, _ numbers: String
    ) {
        self.key = key
        self.algorithm = algorithm
        keyID = Base64URL.encode(SHA256.hash(data: der))
        pem = PEMBlock(type: "PUBLIC KEY", bytes: der).text
        jwk = "{\"use\":\"sig\",\(type),\"kid\":\"\(keyID)\",\"alg\":\"\(algorithm.rawValue)\",\(numbers)}"
    }

    /// The first part of every token that this key signs.
    package var tokenHeader: String {
        Base64URL.encode("{\"alg\":\"\(algorithm.rawValue)\",\"kid\":\"\(keyID)\"}".utf8)
    }

    private init(_ key: Certificate.PublicKey) throws(PKIError) {
        if let rsa = _RSA.Signing.PublicKey(key) {
            try self.init(rsa)
        } else if let elliptic = P256.Signing.PublicKey(key) {
            try self.init(elliptic)
        } else if let elliptic = P384.Signing.PublicKey(key) {
            try self.init(
                curve: "P-384", .es384, point: Array(elliptic.rawRepresentation), der: Array(elliptic.derRepresentation)
            )
        } else if let elliptic = P521.Signing.PublicKey(key) {
            try self.init(
                curve: "P-521", .es512, point: Array(elliptic.rawRepresentation), der: Array(elliptic.derRepresentation)
            )
        } else {
            throw .unsupported("a service account key is an RSA or ECDSA key")
        }
    }

    /// Every key of a PEM text, in its order: public keys, certificates, and private keys, whose public half counts.
    package static func all(pem: String) throws(PKIError) -> [Self] {
        var keys: [Self] = []
        for block in PEMBlock.all(in: pem) {
            guard
                block.type.hasSuffix("PUBLIC KEY") || block.type.hasSuffix("PRIVATE KEY") || block.type == "CERTIFICATE"
            else { continue }
            let key = try read(block)
            if !keys.contains(key) { keys.append(key) }
        }
        guard !keys.isEmpty else { throw .malformed("the text has no RSA or ECDSA key") }
        return keys
    }

    private static func read(_ block: PEMBlock) throws(PKIError) -> Self {
        if block.type == "CERTIFICATE" { return try Self(try readCertificate(der: block.bytes ?? []).publicKey) }
        let key: Certificate.PublicKey
        do {
            switch block.type {
            case "RSA PUBLIC KEY": key = .init(try _RSA.Signing.PublicKey(pemRepresentation: block.text))
            case "PUBLIC KEY": key = try Certificate.PublicKey(pemEncoded: block.text)
            default: key = try Certificate.PrivateKey(pemEncoded: block.text).publicKey
            }
        } catch { throw .malformed("service account key: \(error)") }
        return try Self(key)
    }

    /// The JSON Web Key Set of these keys.
    package static func jwks(_ keys: [Self]) -> String { "{\"keys\":[\(keys.map(\.jwk).joined(separator: ","))]}" }

    /// Verifies a compact JWS made with this key and returns its claims bytes.
    package func verify(_ token: String) throws(PKIError) -> [UInt8] {
        guard token.utf8.count <= Self.tokenBytesMax else { throw .malformed("the token is too long") }
        let parts = token.split(separator: ".", omittingEmptySubsequences: false)
        guard parts.count == 3, let header = Base64URL.decode(parts[0]), let claims = Base64URL.decode(parts[1]),
            let signature = Base64URL.decode(parts[2])
        else { throw .malformed("the token is not a compact JWS") }
        // The header is searched and not parsed. That is safe because only the key's own algorithm is ever used.
        let text = String(decoding: header.filter { $0 != UInt8(ascii: " ") }, as: UTF8.self)
        guard text.contains("\"alg\":\"\(algorithm.rawValue)\"") else {
            throw .unsupported("the token's algorithm is not \(algorithm.rawValue)")
        }
        guard key.isValid(signature, for: Array((parts[0] + "." + parts[1]).utf8), algorithm) else {
            throw .badSignature("the token's signature is not this key's")
        }
        return claims
    }

    package static func == (left: Self, right: Self) -> Bool { left.keyID == right.keyID }
    package func hash(into hasher: inout Hasher) { hasher.combine(keyID) }
}

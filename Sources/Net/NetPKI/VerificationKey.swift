// A public key of another party that verifies signatures of tokens: the content of a JSON Web Key (RFC 7517) of type
// RSA or EC. A key takes only algorithms of its own type and curve; `none` and shared secrets do not exist here.
import Crypto
import FoundationEssentials
import _CryptoExtras

/// The algorithms of RFC 7518 §3.1 that have public keys.
package enum SignatureAlgorithm: String, Sendable, CaseIterable {
    case rs256 = "RS256"
    case rs384 = "RS384"
    case rs512 = "RS512"
    case es256 = "ES256"
    case es384 = "ES384"
    case es512 = "ES512"
    case ps256 = "PS256"
    case ps384 = "PS384"
    case ps512 = "PS512"
}

package struct VerificationKey: Sendable {
    private enum Key: Sendable {
        case rsa(_RSA.Signing.PublicKey)
        case p256(P256.Signing.PublicKey)
        case p384(P384.Signing.PublicKey)
        case p521(P521.Signing.PublicKey)
    }

    /// The maximum size of an RSA modulus in bytes, because the cost of a check grows with it.
    static let modulusBytesMax = 1024

    private let key: Key

    /// An RSA key from big-endian numbers.
    package init(modulus: [UInt8], exponent: [UInt8]) throws(PKIError) {
        guard modulus.count <= Self.modulusBytesMax, exponent.count <= 8 else {
            throw .unsupported("the RSA key is too long")
        }
        do { key = .rsa(try _RSA.Signing.PublicKey(n: modulus, e: exponent)) } catch {
            throw .malformed("RSA key: \(error)")
        }
    }

    /// An elliptic-curve key from big-endian coordinates. `curve` is `P-256`, `P-384` or `P-521`.
    package init(curve: String, x: [UInt8], y: [UInt8]) throws(PKIError) {
        guard let coordinateBytes = ["P-256": 32, "P-384": 48, "P-521": 66][curve] else {
            throw .unsupported("the curve \(curve) is not known")
        }
        guard x.count <= coordinateBytes, y.count <= coordinateBytes else {
            throw .malformed("EC key: a coordinate is too long")
        }
        func padded(_ bytes: [UInt8]) -> [UInt8] { [UInt8](repeating: 0, count: coordinateBytes - bytes.count) + bytes }
        // In the X9.63 format, the first byte 4 marks an uncompressed point.
        let point = [4] + padded(x) + padded(y)
        do {
            switch coordinateBytes {
            case 32: key = .p256(try P256.Signing.PublicKey(x963Representation: point))
            case 48: key = .p384(try P384.Signing.PublicKey(x963Representation: point))
            default: key = .p521(try P521.Signing.PublicKey(x963Representation: point))
            }
        } catch {
            throw .malformed("EC key: \(error)")
        }
    }

    /// Verifies a JWS signature. Returns false if the algorithm does not fit the type of the key.
    package func isValid(_ signature: [UInt8], for message: [UInt8], _ algorithm: SignatureAlgorithm) -> Bool {
        switch (key, algorithm) {
        case (.rsa(let key), .rs256): Self.isValid(signature, SHA256.hash(data: message), key, .insecurePKCS1v1_5)
        case (.rsa(let key), .rs384): Self.isValid(signature, SHA384.hash(data: message), key, .insecurePKCS1v1_5)
        case (.rsa(let key), .rs512): Self.isValid(signature, SHA512.hash(data: message), key, .insecurePKCS1v1_5)
        case (.rsa(let key), .ps256): Self.isValid(signature, SHA256.hash(data: message), key, .PSS)
        case (.rsa(let key), .ps384): Self.isValid(signature, SHA384.hash(data: message), key, .PSS)
        case (.rsa(let key), .ps512): Self.isValid(signature, SHA512.hash(data: message), key, .PSS)
        case (.p256(let key), .es256):
            nilOnError { try P256.Signing.ECDSASignature(rawRepresentation: signature) }
                .map { key.isValidSignature($0, for: message) } ?? false
        case (.p384(let key), .es384):
            nilOnError { try P384.Signing.ECDSASignature(rawRepresentation: signature) }
                .map { key.isValidSignature($0, for: message) } ?? false
        case (.p521(let key), .es512):
            nilOnError { try P521.Signing.ECDSASignature(rawRepresentation: signature) }
                .map { key.isValidSignature($0, for: message) } ?? false
        default: false
        }
    }

    private static func isValid(
        _ signature: [UInt8], _ digest: some Digest, _ key: _RSA.Signing.PublicKey, _ padding: _RSA.Signing.Padding
    ) -> Bool {
        key.isValidSignature(_RSA.Signing.RSASignature(rawRepresentation: signature), for: digest, padding: padding)
    }
}

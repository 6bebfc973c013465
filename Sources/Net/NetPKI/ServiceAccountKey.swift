// The key pair that signs service-account tokens, as compact JWS with RS256 (RSA 2048, as in Kubernetes) or ES256. It
// handles only bytes; the API server interprets the claims. It accepts only the key's own algorithm, and never `none`.
import Crypto
import FoundationEssentials
import SwiftASN1
import _CryptoExtras

/// A signing key with its key id.
package struct ServiceAccountKey: Sendable {
    package enum Algorithm: String, Sendable { case rs256 = "RS256", es256 = "ES256" }

    private enum KeyPair: Sendable {
        case rsa(_RSA.Signing.PrivateKey)
        case p256(P256.Signing.PrivateKey)
    }

    private let pair: KeyPair
    package let publicKey: ServiceAccountPublicKey
    package var keyID: String { publicKey.keyID }

    /// Makes a new key. RSA 2048 takes about a tenth of a second.
    package static func make(_ algorithm: Algorithm = .rs256) throws(PKIError) -> ServiceAccountKey {
        switch algorithm {
        case .es256: return try ServiceAccountKey(.p256(P256.Signing.PrivateKey()))
        case .rs256:
            let key: _RSA.Signing.PrivateKey
            do { key = try _RSA.Signing.PrivateKey(keySize: .bits2048) } catch {
                throw .unsupported("making an RSA key: \(error)")
            }
            return try ServiceAccountKey(.rsa(key))
        }
    }

    /// Reads an RSA or P-256 private key (PKCS#1, PKCS#8 or SEC1 PEM).
    package init(pem: String) throws(PKIError) {
        let pair: KeyPair
        do { pair = .rsa(try _RSA.Signing.PrivateKey(pemRepresentation: pem)) } catch let rsaError {
            do { pair = .p256(try P256.Signing.PrivateKey(pemRepresentation: pem)) } catch {
                throw .malformed("service account key: \(rsaError)")
            }
        }
        try self.init(pair)
    }

    private init(_ pair: KeyPair) throws(PKIError) {
        self.pair = pair
        switch pair {
        case .rsa(let key): publicKey = try ServiceAccountPublicKey(key.publicKey)
        case .p256(let key): publicKey = try ServiceAccountPublicKey(key.publicKey)
        }
    }

    package var algorithm: Algorithm {
        switch pair {
        case .rsa: .rs256
        case .p256: .es256
        }
    }

    /// PKCS#8 PEM of the private key.
    package var pem: String {
        switch pair {
        case .rsa(let key): key.pkcs8PEMRepresentation
        case .p256(let key): key.pemRepresentation
        }
    }

    /// Signs claims (JSON bytes) into a compact JWS.
    package func sign(claims: [UInt8]) throws(PKIError) -> String {
        let signingInput = publicKey.tokenHeader + "." + Base64URL.encode(claims)
        do {
            switch pair {
            case .rsa(let key):
                let signature = try key.signature(
                    for: SHA256.hash(data: Array(signingInput.utf8)), padding: .insecurePKCS1v1_5)
                return signingInput + "." + Base64URL.encode(signature.rawRepresentation)
            case .p256(let key):
                return signingInput + "."
                    + Base64URL.encode(try key.signature(for: Array(signingInput.utf8)).rawRepresentation)
            }
        } catch {
            throw .badSignature("signing: \(error)")
        }
    }

    /// Verifies a compact JWS made with this key and returns its claims bytes.
    package func verify(_ token: String) throws(PKIError) -> [UInt8] { try publicKey.verify(token) }
}

// Parses a signed token (JWS in compact form, RFC 7515 §7.1) and the keys of an issuer (RFC 7517). Its content is not
// trusted before the signature is verified. No I/O.
import API
import NetPKI
import Objects

package struct CompactToken: Sendable {
    /// Longer tokens are refused.
    static let bytesMax = 64 << 10

    /// The header's `alg`; nil if it is not supported.
    package let algorithm: SignatureAlgorithm?
    /// The ID of the signing key; empty if the token names none.
    let keyID: String
    let claims: JSON
    /// The bytes that the signature covers: `<header>.<payload>`, still encoded.
    let signingInput: [UInt8]
    let signature: [UInt8]

    package init?(_ token: String) {
        guard token.utf8.count <= Self.bytesMax else { return nil }
        let parts = token.split(separator: ".", omittingEmptySubsequences: false)
        guard parts.count == 3, let header = Self.decodeObject(parts[0]), let claims = Self.decodeObject(parts[1]),
            let signature = Base64URL.decode(parts[2])
        else { return nil }
        algorithm = SignatureAlgorithm(rawValue: header[text: "alg"])
        keyID = header[text: "kid"]
        self.claims = claims
        signingInput = Array("\(parts[0]).\(parts[1])".utf8)
        self.signature = signature
    }

    private static func decodeObject(_ part: Substring) -> JSON? {
        guard let bytes = Base64URL.decode(part) else { return nil }
        do {
            let json = try JSON.parse(bytes)
            if case .object = json { return json }
        } catch { return nil }
        return nil
    }

    var issuer: String {
        let issuer = claims[text: "iss"]
        // Google's tokens may omit the scheme from the issuer.
        return issuer == "accounts.google.com" ? "https://accounts.google.com" : issuer
    }

    var audiences: [String] {
        claims["aud"]?.string.map { [$0] } ?? claims[list: "aud"].compactMap(\.string)
    }
}

/// A public key of an issuer. Its `id` and `algorithm` are empty if the issuer does not state them.
package struct WebKey: Sendable {
    let id: String
    private let algorithm: String
    private let key: VerificationKey

    /// The maximum number of keys that are read from a key set. Further keys are ignored.
    static let keysMax = 100

    /// The usable keys of a set.
    package static func keys(_ set: JSON) -> [WebKey] { set[list: "keys"].prefix(keysMax).compactMap { WebKey($0) } }

    /// Parses a JSON Web Key; nil if it is not for signatures or has an unknown type.
    init?(_ json: JSON) {
        guard ["", "sig"].contains(json[text: "use"]) else { return nil }
        func decodedBytes(_ member: String) -> [UInt8] { Base64URL.decode(json[text: member]) ?? [] }
        do throws(PKIError) {
            switch json[text: "kty"] {
            case "RSA": key = try VerificationKey(modulus: decodedBytes("n"), exponent: decodedBytes("e"))
            case "EC": key = try VerificationKey(curve: json[text: "crv"], x: decodedBytes("x"), y: decodedBytes("y"))
            default: return nil
            }
        } catch {
            return nil
        }
        id = json[text: "kid"]
        algorithm = json[text: "alg"]
    }

    package func hasSigned(_ token: CompactToken, _ algorithm: SignatureAlgorithm) -> Bool {
        (self.algorithm.isEmpty || self.algorithm == algorithm.rawValue)
            && key.isValid(token.signature, for: token.signingInput, algorithm)
    }
}

// A secret that is made before its cluster exists, and all that machines derive from it with HKDF-SHA256: a join token,
// the key of the sealed identity, and a key with which they sign their answers. The masters' secret gives the workers'
// secret, but not the other way round. The cluster never stores either. No I/O.
import API
import Crypto
import FoundationEssentials

/// Why a text is no secret. It never repeats the text.
package enum ClusterSecretError: Error, Hashable, CustomStringConvertible {
    case malformed
    case short(digits: Int)
    case notRandom

    package var description: String {
        let problem: String =
            switch self {
            case .malformed: "a secret is 'tern-masters-' or 'tern-workers-' and hexadecimal digits"
            case .short(let digits):
                "the secret is too short: it has \(4 * digits) bits, and needs \(4 * ClusterSecret.digitsMin)"
            case .notRandom: "the secret's digits are not random"
            }
        return "\(problem). 'tern token secret' makes one"
    }
}

package struct ClusterSecret: Sendable {
    /// 128 bits.
    static let digitsMin: Int = 32
    /// Of 25 million random secrets of the shortest length, one has fewer different digits.
    private static let differentDigitsMin: Int = 8
    private static let tokenAlphabet: [Character] = Array("abcdefghijklmnopqrstuvwxyz0123456789")

    /// A machine joins in this role with the secret.
    package let role: ServiceFlags.Role
    private let digits: String

    private init(_ role: ServiceFlags.Role, _ key: SymmetricKey) {
        self.role = role
        digits = key.withUnsafeBytes { $0.map { ($0 < 16 ? "0" : "") + String($0, radix: 16) } }.joined()
    }

    package init(_ text: String) throws(ClusterSecretError) {
        guard let match = text.lowercased().wholeMatch(of: #/tern-(master|worker)s-([0-9a-f]*)/#),
            match.2.utf8.count == match.2.count
        else { throw .malformed }
        guard match.2.count >= Self.digitsMin else { throw .short(digits: match.2.count) }
        guard Set(match.2).count >= Self.differentDigitsMin else { throw .notRandom }
        (role, digits) = (match.1 == "master" ? .master : .worker, String(match.2))
    }

    /// A new secret for masters, with 256 random bits.
    package static func random() -> ClusterSecret { ClusterSecret(.master, SymmetricKey(size: .bits256)) }

    package var text: String { "tern-\(role.rawValue)s-\(digits)" }

    package var forWorkers: ClusterSecret { role == .worker ? self : ClusterSecret(.worker, derived("workers")) }

    /// A bootstrap token, such as `abcdef.0123456789abcdef`.
    package var token: String { "\(tokenID).\(tokenCharacters("token secret", 16))" }

    /// The public part of the token, by which machines name the secret.
    package var tokenID: String { tokenCharacters("token id", 6) }

    /// The key of the `SealedIdentity`; nil for workers.
    package var identityKey: String? { role == .master ? ClusterSecret(role, derived("identity")).digits : nil }

    /// HMAC-SHA256 in base64.
    func signature(_ fields: [String]) -> String {
        Base64.encode(HMAC<SHA256>.authenticationCode(for: Self.message(fields), using: derived("signature")))
    }

    func hasSigned(_ fields: [String], _ signature: String) -> Bool {
        HMAC<SHA256>.isValidAuthenticationCode(
            Base64.bytes(signature) ?? [], authenticating: Self.message(fields), using: derived("signature"))
    }

    private static func message(_ fields: [String]) -> [UInt8] { JSON.array(fields.map { .string($0) }).serialized() }

    /// The input includes the role, so a workers' secret with the masters' prefix gives unrelated keys.
    private func derived(_ purpose: String) -> SymmetricKey {
        HKDF<SHA256>.deriveKey(
            inputKeyMaterial: SymmetricKey(data: Array(text.utf8)), info: Array("tern secret 1/\(purpose)".utf8),
            outputByteCount: 32)
    }

    private func tokenCharacters(_ purpose: String, _ count: Int) -> String {
        let bytes: [UInt8] = derived(purpose).withUnsafeBytes { Array($0.prefix(count)) }
        return String(bytes.map { Self.tokenAlphabet[Int($0) % Self.tokenAlphabet.count] })
    }
}

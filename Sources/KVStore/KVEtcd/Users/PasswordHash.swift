// Salted password hashes: PBKDF2 with HMAC-SHA-512 (RFC 8018 §5.2). The stored form names its number of rounds, so the
// default can rise without invalidating old passwords. Making or verifying a hash is slow by design, and must never run
// on an event loop.
import Crypto
import _CryptoExtras

/// The hash of one password.
package struct PasswordHash: Hashable, Sendable {
    /// OWASP's recommendation for this function.
    package static let rounds = 210_000
    /// A stored hash with more rounds is not accepted, because verifying it would occupy a thread for too long.
    private static let roundsMax = 10_000_000
    private static let scheme = "pbkdf2-sha512"
    private static let digestBytes = 32

    private let rounds: Int
    private let salt: [UInt8]
    private let digest: [UInt8]

    package init(_ password: [UInt8], salt: [UInt8] = randomBytes(16), rounds: Int = PasswordHash.rounds) throws {
        self.rounds = rounds
        self.salt = salt
        // Passes a zero byte for an empty password, because an empty array has no address to give to the library. The
        // result is the same, since HMAC pads its key with zeros.
        let key = try KDF.Insecure.PBKDF2.deriveKey(
            from: password.isEmpty ? [0] : password, salt: salt, using: .sha512, outputByteCount: Self.digestBytes,
            unsafeUncheckedRounds: rounds)
        digest = key.withUnsafeBytes { Array($0) }
    }

    /// Decodes the stored form; nil for any other bytes, such as a bcrypt hash of etcd.
    package init?(stored: [UInt8]) {
        let parts = String(decoding: stored, as: UTF8.self).split(separator: "$")
        guard parts.count == 4, parts[0] == Self.scheme, let rounds = Int(parts[1]),
            (1...Self.roundsMax).contains(rounds), let salt = Hexadecimal.bytes(parts[2]),
            let digest = Hexadecimal.bytes(parts[3])
        else { return nil }
        self.rounds = rounds
        self.salt = salt
        self.digest = digest
    }

    /// The stored form: `$pbkdf2-sha512$ROUNDS$SALT$DIGEST`, with the salt and the digest in hexadecimal.
    package var stored: [UInt8] {
        Array("$\(Self.scheme)$\(rounds)$\(Hexadecimal.text(salt))$\(Hexadecimal.text(digest))".utf8)
    }

    /// Compares in constant time.
    package func matches(_ password: [UInt8]) throws -> Bool {
        SymmetricKey(data: try PasswordHash(password, salt: salt, rounds: rounds).digest) == SymmetricKey(data: digest)
    }
}

/// Bytes from the system's secure generator.
package func randomBytes(_ count: Int) -> [UInt8] { (0..<count).map { _ in UInt8.random(in: .min ... .max) } }

/// Converts between bytes and lowercase hexadecimal text.
enum Hexadecimal {
    static func text(_ bytes: [UInt8]) -> String { bytes.map { ($0 < 16 ? "0" : "") + String($0, radix: 16) }.joined() }

    /// Returns nil if the text is not made of pairs of lowercase hexadecimal digits.
    static func bytes(_ text: Substring) -> [UInt8]? {
        let digits = text.utf8.compactMap { digit -> UInt8? in
            switch digit {
            case UInt8(ascii: "0")...UInt8(ascii: "9"): digit - UInt8(ascii: "0")
            case UInt8(ascii: "a")...UInt8(ascii: "f"): digit - UInt8(ascii: "a") + 10
            default: nil
            }
        }
        guard digits.count == text.utf8.count, digits.count % 2 == 0 else { return nil }
        return stride(from: 0, to: digits.count, by: 2).map { digits[$0] << 4 | digits[$0 + 1] }
    }
}

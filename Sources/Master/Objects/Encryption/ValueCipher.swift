// The ciphers for stored values, with the same byte layout as kube-apiserver's providers `aesgcm`, `aescbc` and
// `secretbox`. No I/O, except that each value gets a random nonce.
import CSodium
import Crypto
import FoundationEssentials
import _CryptoExtras

/// The reason why a value cannot be encrypted or decrypted. It never contains any of the value.
package struct EncryptionError: Error, Hashable, Sendable, CustomStringConvertible {
    package var description: String
    package init(_ description: String) { self.description = description }
}

/// A cipher with its key.
package enum ValueCipher: Sendable {
    /// AES-GCM. Layout: nonce (12 bytes), ciphertext, tag (16 bytes).
    case gcm(SymmetricKey)
    /// AES-CBC, without authentication. Layout: initialization vector (16 bytes), ciphertext in blocks of 16 bytes.
    case cbc(SymmetricKey)
    /// NaCl secretbox. Layout: nonce (24 bytes), tag (16 bytes), ciphertext.
    case secretbox([UInt8])

    /// Whether the cipher authenticates `context` as additional data, so that decryption with a different context
    /// fails.
    var authenticatesContext: Bool {
        if case .gcm = self { true } else { false }
    }

    package func encrypt(_ plaintext: [UInt8], context: [UInt8]) throws(EncryptionError) -> [UInt8] {
        do {
            switch self {
            case .gcm(let key):
                let box = try AES.GCM.seal(plaintext, using: key, authenticating: context)
                return Array(box.nonce) + Array(box.ciphertext) + Array(box.tag)
            case .cbc(let key):
                let iv = Self.random(nonceBytes)
                return iv + Array(try AES._CBC.encrypt(plaintext, using: key, iv: try AES._CBC.IV(ivBytes: iv)))
            case .secretbox(let key):
                let nonce = Self.random(Int(crypto_secretbox_NONCEBYTES))
                var sealed = [UInt8](repeating: 0, count: plaintext.count + Int(crypto_secretbox_MACBYTES))
                guard Self.hasSodium,
                    crypto_secretbox_easy(&sealed, plaintext, UInt64(plaintext.count), nonce, key) == 0
                else { throw EncryptionError("libsodium has refused") }
                return nonce + sealed
            }
        } catch { throw EncryptionError("encryption failed: \(error)") }
    }

    package func decrypt(_ bytes: ArraySlice<UInt8>, context: [UInt8]) throws(EncryptionError) -> [UInt8] {
        let nonceLength = nonceBytes
        guard bytes.count >= nonceLength + tailBytesMin else {
            throw EncryptionError("the stored data was shorter than the required size")
        }
        let nonce = Array(bytes.prefix(nonceLength)), rest = bytes.dropFirst(nonceLength)
        do {
            switch self {
            case .gcm(let key):
                let box = try AES.GCM.SealedBox(
                    nonce: try AES.GCM.Nonce(data: nonce), ciphertext: rest.dropLast(Self.gcmTagBytes),
                    tag: rest.suffix(Self.gcmTagBytes))
                return Array(try AES.GCM.open(box, using: key, authenticating: context))
            case .cbc(let key):
                return Array(try AES._CBC.decrypt(rest, using: key, iv: try AES._CBC.IV(ivBytes: nonce)))
            case .secretbox(let key): return try Self.openSecretbox(Array(rest), nonce: nonce, key)
            }
        } catch { throw EncryptionError("wrong key, or the value was modified") }
    }

    private static let gcmTagBytes = 16
    private static let hasSodium: Bool = sodium_init() >= 0

    /// The size of the nonce or initialization vector with which an encrypted value begins.
    private var nonceBytes: Int {
        switch self {
        case .gcm: 12
        case .cbc: 16
        case .secretbox: Int(crypto_secretbox_NONCEBYTES)
        }
    }

    /// The minimum size after the nonce: one authentication tag or one padded block.
    private var tailBytesMin: Int { 16 }

    private static func openSecretbox(_ sealed: [UInt8], nonce: [UInt8], _ key: [UInt8]) throws -> [UInt8] {
        var plaintext = [UInt8](repeating: 0, count: sealed.count - Int(crypto_secretbox_MACBYTES))
        guard hasSodium, crypto_secretbox_open_easy(&plaintext, sealed, UInt64(sealed.count), nonce, key) == 0 else {
            throw EncryptionError("")
        }
        return plaintext
    }

    /// Random bytes from the system's generator.
    package static func random(_ count: Int) -> [UInt8] {
        SymmetricKey(size: SymmetricKeySize(bitCount: 8 * count)).withUnsafeBytes { Array($0) }
    }
}

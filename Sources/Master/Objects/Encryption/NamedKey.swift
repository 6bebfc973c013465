// One named key of the encryption configuration; stored values refer to it by that name. Each value is bound to its
// storage key, so that it cannot be copied to another object. For ciphers without additional authenticated data, the
// storage key is prepended to the plaintext.
import API
import Crypto
import KVCore

/// Encrypts and decrypts stored values under one prefix.
package protocol ValueSealer: Sendable {
    /// The prefix of every value that this sealer encrypts, such as `k8s:enc:aesgcm:v1:key1:`.
    var prefix: [UInt8] { get }
    /// Encrypts the value of the storage key `key`. The result does not include `prefix`.
    func seal(_ value: [UInt8], at key: Key) throws(EncryptionError) -> [UInt8]
    func open(_ sealed: ArraySlice<UInt8>, at key: Key) throws(EncryptionError) -> [UInt8]
    /// Whether this stored value is encrypted in the same way as a new value would be.
    func isCurrent(_ sealed: ArraySlice<UInt8>) -> Bool
    /// An identifier that is equal on all masters that have the same key under this prefix. It reveals nothing about
    /// the key.
    var fingerprint: String { get }
}

extension ValueSealer {
    package func isCurrent(_ sealed: ArraySlice<UInt8>) -> Bool { true }
}

package struct NamedKey: ValueSealer {
    package enum Provider: String, Sendable, CaseIterable {
        case aesgcm, aescbc, secretbox

        /// The allowed key sizes in bytes.
        var keySizes: [Int] { self == .secretbox ? [32] : [16, 24, 32] }
    }

    package let prefix: [UInt8]
    package let cipher: ValueCipher
    package let fingerprint: String

    /// The length of `secret` must be one of the provider's `keySizes`.
    package init(_ provider: Provider, name: String, secret: [UInt8]) {
        prefix = KeyValue.encryptedPrefix + Array("\(provider.rawValue):v1:\(name):".utf8)
        cipher =
            switch provider {
            case .aesgcm: .gcm(SymmetricKey(data: secret))
            case .aescbc: .cbc(SymmetricKey(data: secret))
            case .secretbox: .secretbox(secret)
            }
        let mac = HMAC<SHA256>.authenticationCode(for: prefix, using: SymmetricKey(data: secret))
        fingerprint = Base64.encode(Array(mac.prefix(12)))
    }

    /// The first byte of a plaintext that begins with its storage key. No stored object format uses this number.
    private static let keyBoundFormat: UInt8 = 0x70

    /// The bytes that bind a plaintext to its storage key: the format, the key's length (2 bytes, little-endian), and
    /// the key.
    private static func header(_ key: Key) -> [UInt8] {
        let count = key.bytes.count
        return [keyBoundFormat, UInt8(truncatingIfNeeded: count), UInt8(truncatingIfNeeded: count >> 8)] + key.bytes
    }

    package func seal(_ value: [UInt8], at key: Key) throws(EncryptionError) -> [UInt8] {
        if cipher.authenticatesContext { return try cipher.encrypt(value, context: key.bytes) }
        return try cipher.encrypt(Self.header(key) + value, context: [])
    }

    package func open(_ sealed: ArraySlice<UInt8>, at key: Key) throws(EncryptionError) -> [UInt8] {
        if cipher.authenticatesContext { return try cipher.decrypt(sealed, context: key.bytes) }
        let plaintext = try cipher.decrypt(sealed, context: [])
        let header = Self.header(key)
        guard plaintext.starts(with: header) else { throw EncryptionError("the value belongs to another object") }
        return Array(plaintext.dropFirst(header.count))
    }
}

// A data encryption key from a KMS v2 plugin, used as kube-apiserver uses it. Each new value gets its own key, derived
// with HKDF from this seed and 32 random bytes, so a seed can encrypt any number of values.
import Crypto
import FoundationEssentials
import KVCore
import Objects

struct DataKey: Sendable {
    static let seedBytes = 32
    /// The length of HKDF's random `info` input, which is stored in front of each ciphertext.
    private static let infoBytes = 32
    private static let aesKeySizes = [16, 24, 32]
    /// The secret as the plugin encrypted it.
    let wrapped: WrappedKey
    /// The decrypted secret: a seed or, if `wrapped.sourceType` is `.key`, the AES-GCM key itself.
    private let secret: SymmetricKey

    /// Throws if the secret that the plugin returned has an invalid length.
    init(_ wrapped: WrappedKey, secret: [UInt8]) throws(EncryptionError) {
        let isValidLength =
            wrapped.sourceType == .seed ? secret.count >= Self.seedBytes : Self.aesKeySizes.contains(secret.count)
        guard isValidLength else {
            throw EncryptionError("invalid seed length \(secret.count) used for key generation")
        }
        self.wrapped = wrapped
        self.secret = SymmetricKey(data: secret)
    }

    private func derivedCipher(_ info: some Collection<UInt8>) -> ValueCipher {
        .gcm(HKDF<SHA256>.expand(pseudoRandomKey: secret, info: Array(info), outputByteCount: 32))
    }

    /// Encrypts the value of the storage key `key`, and returns it as an encoded `EncryptedObject`.
    func seal(_ value: [UInt8], at key: Key) throws(EncryptionError) -> [UInt8] {
        let info = ValueCipher.random(Self.infoBytes)
        return EncryptedObject(
            data: info + (try derivedCipher(info).encrypt(value, context: key.bytes)), key: wrapped
        ).bytes
    }

    /// Decrypts the `data` of an `EncryptedObject`.
    func open(_ data: [UInt8], at key: Key) throws(EncryptionError) -> [UInt8] {
        if wrapped.sourceType == .key { return try ValueCipher.gcm(secret).decrypt(data[...], context: key.bytes) }
        guard data.count > Self.infoBytes else {
            throw EncryptionError("the stored data was shorter than the required size")
        }
        return try derivedCipher(data.prefix(Self.infoBytes))
            .decrypt(data.dropFirst(Self.infoBytes), context: key.bytes)
    }
}

// A data encryption key from a KMS v2 plugin, used as kube-apiserver uses it. Each new value gets its own key, derived
// with HKDF from this seed and 32 random bytes, so a seed can encrypt any number of values.
import Crypto
import FoundationEssentials
import KVCore
import Objects

struct DataKey: Sendable {
    static let seedBytes = 32
    private static let infoBytes = 32
    let wrapped: WrappedKey
    private let secret: SymmetricKey

    /// Throws if the secret that the plugin returned has an invalid length.
    init(_ wrapped: WrappedKey, secret: [UInt8]) throws(EncryptionError) {
        let sizes = wrapped.use == .seed ? [Self.seedBytes] : [16, 24, 32]
        guard sizes.contains(secret.count) || (wrapped.use == .seed && secret.count > Self.seedBytes) else {
            throw EncryptionError("invalid seed length \(secret.count) used for key generation")
        }
        self.wrapped = wrapped
        self.secret = SymmetricKey(data: secret)
    }

    private func derived(_ info: some Collection<UInt8>) -> ValueCipher {
        .gcm(HKDF<SHA256>.expand(pseudoRandomKey: secret, info: Array(info), outputByteCount: 32))
    }

    func seal(_ value: [UInt8], at key: Key) throws(EncryptionError) -> [UInt8] {
        let info = ValueCipher.random(Self.infoBytes)
        return EncryptedObject(
            data: info + (try derived(info).encrypt(value, context: key.bytes)), key: wrapped
        ).bytes
    }

    func open(_ data: [UInt8], at key: Key) throws(EncryptionError) -> [UInt8] {
        if wrapped.use == .key { return try ValueCipher.gcm(secret).decrypt(data[...], context: key.bytes) }
        guard data.count > Self.infoBytes else {
            throw EncryptionError("the stored data was shorter than the required size")
        }
        return try derived(data.prefix(Self.infoBytes))
            .decrypt(data.dropFirst(Self.infoBytes), context: key.bytes)
    }
}

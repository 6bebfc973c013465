// Encrypts the cluster's CAs and keys for transfer to a new master. The result is stored in the API, and only the join
// command contains the key, so a reader of the store cannot decrypt it. No I/O.
import API
import Crypto
import FoundationEssentials

/// The reason why an encrypted identity was refused.
package struct SealError: Error, Sendable, Hashable, CustomStringConvertible {
    package var description: String
}

package enum SealedIdentity {
    /// The files of the identity. The last one is written last and marks a complete directory.
    package static let files = [
        "ca.crt", "ca.key", "store-ca.crt", "store-ca.key", "front-proxy-ca.crt", "front-proxy-ca.key", "sa.key"
    ]
    /// The file with the encryption keys of stored values. Clusters that were created before encryption have none.
    package static let keyFile = "encryption.yaml"
    /// The files that only some clusters have: `keyFile`, and those of current or past key rotations.
    package static let optionalFiles = [
        keyFile, "ca-bridge.crt", "sa.pub", "ca.next.key", "store-ca.next.key", "front-proxy-ca.next.key",
        "sa.next.key",
        "ca.replaced", "store-ca.replaced", "front-proxy-ca.replaced", "sa.replaced"
    ]
    package static let keyBytes = 32
    /// The start of the additional authenticated data. It names the format's version; the token's ID follows it.
    private static let contextPrefix = "tern identity 1/"

    /// A new random key in hexadecimal.
    package static func makeKey() -> String {
        let bytes: [UInt8] = SymmetricKey(size: .bits256).withUnsafeBytes { Array($0) }
        let digits: [String] = bytes.map { ($0 < 16 ? "0" : "") + String($0, radix: 16) }
        return digits.joined()
    }

    /// Encrypts with AES-256-GCM. `ticket`, the token's ID, is authenticated, so that the result can be decrypted only
    /// with the same ID.
    package static func seal(_ contents: [String: String], key: String, ticket: String) throws(SealError) -> [UInt8] {
        let plaintext = JSON(contents.filter { (files + optionalFiles).contains($0.key) }).serialized()
        do {
            let box = try AES.GCM.seal(
                plaintext, using: try parseKey(key), authenticating: Array((contextPrefix + ticket).utf8))
            guard let combined = box.combined else { throw SealError(description: "the identity cannot be encrypted") }
            return Array(combined)
        } catch let error as SealError { throw error } catch {
            throw SealError(description: "the identity cannot be encrypted: \(error)")
        }
    }

    /// Returns the files by name; throws if one is missing.
    package static func open(_ bytes: [UInt8], key: String, ticket: String) throws(SealError) -> [String: String] {
        let secret = try parseKey(key)
        let plaintext: [UInt8]
        do {
            let box = try AES.GCM.SealedBox(combined: bytes)
            plaintext = Array(
                try AES.GCM.open(box, using: secret, authenticating: Array((contextPrefix + ticket).utf8)))
        } catch { throw SealError(description: "the key does not open the identity: it belongs to another token") }
        let contents: [String: String]
        do { contents = try JSON.parse(plaintext).stringMap } catch {
            throw SealError(description: "the identity is malformed: \(error)")
        }
        let missing = files.filter { contents[$0] == nil }
        guard missing.isEmpty else {
            throw SealError(description: "the identity lacks \(missing.joined(separator: ", "))")
        }
        return contents.filter { (files + optionalFiles).contains($0.key) }
    }

    private static func parseKey(_ key: String) throws(SealError) -> SymmetricKey {
        let digits = Array(key.utf8)
        var bytes: [UInt8] = []
        for start in stride(from: 0, to: digits.count - 1, by: 2) {
            guard let byte = UInt8(String(decoding: digits[start...(start + 1)], as: UTF8.self), radix: 16) else {
                break
            }
            bytes.append(byte)
        }
        guard digits.count == 2 * keyBytes, bytes.count == keyBytes else {
            throw SealError(description: "the identity key has \(2 * keyBytes) hexadecimal digits")
        }
        return SymmetricKey(data: bytes)
    }
}

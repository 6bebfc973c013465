// The key that encrypts the settings which the store keeps outside the API. It is a Secret, so encryption at rest
// protects it, with its rotations and KMS plugins. A reader of that Secret gets no settings by it (decision 0062).
import API
import Crypto
import FoundationEssentials

package struct SettingsKey: Sendable {
    package static let namespace: String = "kube-system"
    package static let name: String = "tern-settings-key"
    package static let lost: ConfigError = ConfigError(
        "the Secret \(namespace)/\(name), which decrypts the settings, is missing or was replaced. A backup has it: "
            + "tern undelete secret/\(name) -n \(namespace) --from FILE")

    private let bytes: [UInt8]

    /// A new random key.
    package init() { bytes = SymmetricKey(size: .bits256).withUnsafeBytes { Array($0) } }

    package init(secret: JSON) throws { bytes = try Base64.decode(secret["data", "key"]?.string ?? "") }

    /// The finalizer keeps it readable after a deletion by mistake.
    package var secret: JSON {
        let metadata: JSON = [
            "name": .string(Self.name), "namespace": .string(Self.namespace), "finalizers": ["tern.local/settings"]
        ]
        return [
            "apiVersion": "v1", "kind": "Secret", "metadata": metadata, "immutable": true,
            "data": ["key": .string(Base64.encode(bytes))]
        ]
    }

    /// nil if the cluster has no such key.
    package static func find(through client: any ObjectClient) async throws -> SettingsKey? {
        let secret: JSON
        do { secret = try await client.get(.secrets, namespace: namespace, name: name) } catch {
            guard error.isNotFound else { throw error }
            return nil
        }
        return try SettingsKey(secret: secret)
    }

    package static func findOrCreate(through client: any ObjectClient) async throws -> SettingsKey {
        if let key = try await find(through: client) { return key }
        return try SettingsKey(secret: try await client.create(.secrets, namespace: namespace, SettingsKey().secret))
    }

    /// Encrypts with AES-256-GCM for one key of the store, and returns Base64.
    package func seal(_ value: [UInt8], at key: String) throws -> String {
        let box = try AES.GCM.seal(value, using: SymmetricKey(data: bytes), authenticating: Array(key.utf8))
        guard let combined = box.combined else { throw ConfigError("the settings cannot be encrypted") }
        return Base64.encode(Array(combined))
    }

    package func open(_ text: String, at key: String) throws(ConfigError) -> [UInt8] {
        do {
            let box = try AES.GCM.SealedBox(combined: try Base64.decode(text))
            return Array(try AES.GCM.open(box, using: SymmetricKey(data: bytes), authenticating: Array(key.utf8)))
        } catch { throw Self.lost }
    }
}

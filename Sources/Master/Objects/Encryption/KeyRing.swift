// The active encryption keys. It selects the key for a new value by the object's storage key, and for a stored value by
// the value's prefix. It is immutable: a changed configuration creates a new ring. For unencrypted values it costs only
// a short prefix comparison.
import API
import KVCore

package final class KeyRing: ValueOpener {
    /// Says how new values are encrypted under one prefix of storage keys.
    private struct Rule: Sendable {
        var prefix: [UInt8]
        /// Encrypts the values under this prefix; nil if they are stored unencrypted.
        var writer: (any ValueSealer)?
        /// Whether the configuration demands encryption. `writer` is still nil while other masters lack the keys.
        var demandsEncryption: Bool
    }
    /// The rules, the most specific one first.
    private let rules: [Rule]
    /// All configured keys and plugins. Each of them may decrypt.
    private let readers: [any ValueSealer]

    /// Builds the ring from a configuration. `missingKeys` holds the fingerprints of the keys that some master does not
    /// have. Such a key encrypts only as a last resort: if no other key is available and `hasEncryptedValues` says that
    /// the prefix already has encrypted values. `plugin` creates the sealer for a KMS provider.
    package init(
        _ configuration: EncryptionConfiguration, missingKeys: Set<String> = [],
        hasEncryptedValues: (_ prefix: [UInt8]) -> Bool = { _ in true },
        plugin: (EncryptionConfiguration.Plugin) -> any ValueSealer = { UnreachablePlugin($0) }
    ) {
        var rules: [Rule] = []
        var readers: [any ValueSealer] = []
        for entry in configuration.entries {
            let providers = entry.providers.map { provider -> [any ValueSealer] in
                switch provider {
                case .keys(let keys): keys
                case .plugin(let settings): [plugin(settings)]
                case .identity: []
                }
            }
            readers += providers.flatMap { $0 }
            for resource in entry.resources {
                let prefix = Array(EncryptionConfiguration.storePrefix(resource).utf8)
                // If several entries name a resource, the first entry decides how it is encrypted, as in Kubernetes.
                if rules.contains(where: { $0.prefix == prefix }) { continue }
                let writers = Self.writers(providers)
                var writer = writers.first { !missingKeys.contains($0.fingerprint) }
                if writer == nil, hasEncryptedValues(prefix) { writer = writers.first }
                rules.append(Rule(prefix: prefix, writer: writer, demandsEncryption: !writers.isEmpty))
            }
        }
        self.rules = rules.sorted { $0.prefix.count > $1.prefix.count }
        self.readers = readers
    }

    /// Returns the keys that may encrypt, in order of preference. The list is empty if the first provider is
    /// `identity`.
    private static func writers(_ providers: [[any ValueSealer]]) -> [any ValueSealer] {
        providers.first?.isEmpty == false ? providers.flatMap { $0 } : []
    }

    /// The fingerprints of all keys.
    package var fingerprints: Set<String> { Set(readers.map(\.fingerprint)) }

    /// Whether new values of any kind are encrypted.
    package var encrypts: Bool { rules.contains { $0.writer != nil } }

    /// The sealer that encrypts the values of `key`; nil if they are stored unencrypted.
    package func writer(for key: Key) -> (any ValueSealer)? {
        for rule in rules where key.bytes.starts(with: rule.prefix) { return rule.writer }
        return nil
    }

    /// The prefix of the rule that demands encryption for `key`; nil if none does.
    func encryptedPrefix(of key: Key) -> [UInt8]? {
        for rule in rules where key.bytes.starts(with: rule.prefix) {
            return rule.demandsEncryption ? rule.prefix : nil
        }
        return nil
    }

    /// Returns the bytes to store for a value: encrypted if a rule applies to `key`, and otherwise unchanged.
    package func sealed(_ value: [UInt8], at key: Key) throws(EncryptionError) -> [UInt8] {
        guard let writer = writer(for: key) else { return value }
        return writer.prefix + (try writer.seal(value, at: key))
    }

    /// Whether a configured key or plugin matches the prefix of this stored value.
    package func hasReader(of value: [UInt8]) -> Bool { readers.contains { value.starts(with: $0.prefix) } }

    package func open(_ value: [UInt8], at key: Key) throws(EncryptionError) -> [UInt8] {
        var problem: EncryptionError?
        // Try every matching key, because several providers may have keys with the same name.
        for reader in readers where value.starts(with: reader.prefix) {
            do throws(EncryptionError) { return try reader.open(value.dropFirst(reader.prefix.count), at: key) } catch {
                problem = problem ?? error
            }
        }
        throw problem ?? EncryptionError("no matching prefix found: no key \(Self.name(of: value)) is configured")
    }

    /// Returns the record with its value decrypted, or unchanged if decryption fails.
    package func opened(_ record: KeyValue) -> KeyValue {
        do throws(EncryptionError) {
            var opened = record
            opened.value = try open(record.value, at: record.key)
            return opened
        } catch {
            return record
        }
    }

    /// Whether the record is stored differently from a new value, and so needs to be rewritten.
    package func isStale(_ record: KeyValue) -> Bool {
        guard let writer = writer(for: record.key) else { return record.isEncrypted }
        let value = record.value
        return !value.starts(with: writer.prefix) || !writer.isCurrent(value.dropFirst(writer.prefix.count))
    }

    /// Returns the quoted name of the key that encrypted a stored value, such as `"aesgcm:v1:key1"`. For a corrupt
    /// value the result can be any text.
    package static func name(of value: [UInt8]) -> String {
        let rest = value.dropFirst(KeyValue.encryptedPrefix.count).prefix(nameBytesMax)
        let parts = rest.split(separator: UInt8(ascii: ":"), maxSplits: 3, omittingEmptySubsequences: false)
        return Go.quote(parts.prefix(3).map { String(decoding: $0, as: UTF8.self) }.joined(separator: ":"))
    }

    private static let nameBytesMax = 100
}

/// A placeholder for a KMS plugin, for programs that do not connect to plugins. Encryption and decryption always fail.
package struct UnreachablePlugin: ValueSealer {
    package let prefix: [UInt8]
    package var fingerprint: String { String(decoding: prefix, as: UTF8.self) }

    package init(_ plugin: EncryptionConfiguration.Plugin) { prefix = plugin.prefix }

    package func seal(_ value: [UInt8], at key: Key) throws(EncryptionError) -> [UInt8] {
        throw EncryptionError("the KMS plugin is not available to this command")
    }

    package func open(_ sealed: ArraySlice<UInt8>, at key: Key) throws(EncryptionError) -> [UInt8] {
        throw EncryptionError("the KMS plugin is not available to this command")
    }
}

// The active encryption keys. It selects the key for a new value by the object's storage key, and for a stored value by
// the value's prefix. It is immutable: a changed configuration creates a new ring. For unencrypted values it costs only
// a short prefix comparison.
import API
import KVCore

package final class KeyRing: ValueOpener {
    /// The provider of new values of all objects below a prefix.
    private struct Rule: Sendable {
        var prefix: [UInt8]
        /// Encrypts the values under this prefix; nil if they are stored unencrypted.
        var writer: (any ValueSealer)?
    }
    /// The rules, the most specific one first.
    private let rules: [Rule]
    private let readers: [any ValueSealer]

    /// `lacking` are the fingerprints of keys that some master does not have. Such a key is not used while another one
    /// exists, or while nothing under a prefix is encrypted yet (`isBegun`). `plugin` creates the sealer of a KMS
    /// provider.
    package init(
        _ configuration: EncryptionConfiguration, lacking: Set<String> = [],
        isBegun: (_ prefix: [UInt8]) -> Bool = { _ in true },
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
                // The first entry for a resource says how to write it, as in Kubernetes.
                if rules.contains(where: { $0.prefix == prefix }) { continue }
                let writers = Self.writers(providers)
                var writer = writers.first { !lacking.contains($0.fingerprint) }
                if writer == nil, isBegun(prefix) { writer = writers.first }
                rules.append(Rule(prefix: prefix, writer: writer))
            }
        }
        self.rules = rules.sorted { $0.prefix.count > $1.prefix.count }
        self.readers = readers
    }

    /// The keys that may encrypt, the wanted one first; none if values are to be stored as they are.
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

    /// The value to store.
    package func sealed(_ value: [UInt8], at key: Key) throws(EncryptionError) -> [UInt8] {
        guard let writer = writer(for: key) else { return value }
        return writer.prefix + (try writer.seal(value, at: key))
    }

    /// Whether a provider of this value's prefix is configured.
    package func hasReader(of value: [UInt8]) -> Bool { readers.contains { value.starts(with: $0.prefix) } }

    package func open(_ value: [UInt8], at key: Key) throws(EncryptionError) -> [UInt8] {
        var problem: EncryptionError?
        // Several providers may have a key of the same name.
        for reader in readers where value.starts(with: reader.prefix) {
            do throws(EncryptionError) { return try reader.open(value.dropFirst(reader.prefix.count), at: key) } catch {
                problem = problem ?? error
            }
        }
        throw problem ?? EncryptionError("no matching prefix found: no key \(Self.name(of: value)) is configured")
    }

    package func opened(_ record: KeyValue) -> KeyValue {
        do throws(EncryptionError) {
            var opened = record
            opened.value = try open(record.value, at: record.key)
            return opened
        } catch {
            return record
        }
    }

    package func isStale(_ record: KeyValue) -> Bool {
        guard let writer = writer(for: record.key) else { return record.isEncrypted }
        let value = record.value
        return !value.starts(with: writer.prefix) || !writer.isCurrent(value.dropFirst(writer.prefix.count))
    }

    /// The name that a stored value gives its key, as `aesgcm:v1:key1`; a damaged value may give any text.
    package static func name(of value: [UInt8]) -> String {
        let rest = value.dropFirst(KeyValue.encryptedPrefix.count).prefix(nameBytesMax)
        let parts = rest.split(separator: UInt8(ascii: ":"), maxSplits: 3, omittingEmptySubsequences: false)
        return Go.quote(parts.prefix(3).map { String(decoding: $0, as: UTF8.self) }.joined(separator: ":"))
    }

    private static let nameBytesMax = 100
}

/// Stands for a KMS plugin in programs that cannot reach it.
package struct UnreachablePlugin: ValueSealer {
    package let prefix: [UInt8]
    package var fingerprint: String { String(decoding: prefix, as: UTF8.self) }

    package init(_ plugin: EncryptionConfiguration.Plugin) { prefix = plugin.prefix }

    package func seal(_ value: [UInt8], at key: Key) throws(EncryptionError) -> [UInt8] {
        throw EncryptionError("the KMS plugin is not reached from here")
    }

    package func open(_ sealed: ArraySlice<UInt8>, at key: Key) throws(EncryptionError) -> [UInt8] {
        throw EncryptionError("the KMS plugin is not reached from here")
    }
}

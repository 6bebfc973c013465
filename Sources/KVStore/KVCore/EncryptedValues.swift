// Reads values that the API server encrypted before it stored them. The store keeps the ciphertext. A view with a
// `ValueOpener` decrypts on read. Views for the etcd interface have no opener, so etcd clients see the ciphertext. No
// I/O.

/// Decrypts values of views.
package protocol ValueOpener: AnyObject, Sendable {
    /// The record with its value decrypted, or as it is when that is not possible.
    func opened(_ record: KeyValue) -> KeyValue
    /// Whether this value should be rewritten, because it uses an old key or is not encrypted.
    func isStale(_ record: KeyValue) -> Bool
}

extension KeyValue {
    /// Kubernetes' prefix of encrypted values.
    package static let encryptedPrefix = Array("k8s:enc:".utf8)

    package var isEncrypted: Bool {
        value.first == UInt8(ascii: "k") && value.starts(with: Self.encryptedPrefix)
    }
}

extension KVEvent {
    /// Whether one of its values is still encrypted.
    package var isEncrypted: Bool { current.isEncrypted || previous?.isEncrypted == true }
}

extension KVView {
    /// A record with its value decrypted.
    package func opened(_ record: KeyValue) -> KeyValue {
        record.isEncrypted ? opener?.opened(record) ?? record : record
    }

    /// A record as it is stored.
    package func stored(_ key: Key) -> KeyValue? { tree.get(key) }

    /// Visits records as they are stored.
    package func forEachStored(_ range: KeyRange, _ body: (KeyValue) throws -> Bool) rethrows {
        try tree.forEach(range, body)
    }

    /// Whether the value of a key should be written again although its content stays.
    package func isStale(_ key: Key) -> Bool {
        guard allowsEncryptedValues, let opener, let record = tree.get(key) else { return false }
        return opener.isStale(record)
    }
}

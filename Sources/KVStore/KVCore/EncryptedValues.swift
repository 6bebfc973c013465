// Reads values that the API server encrypted before it stored them. The store keeps the ciphertext. A view with a
// `ValueOpener` decrypts on read. Views for the etcd interface have no opener, so etcd clients see the ciphertext. No
// I/O.

/// Decrypts the values that a `KVView` returns.
package protocol ValueOpener: AnyObject, Sendable {
    /// Returns the record with its value decrypted, or unchanged if it cannot be decrypted.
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
    /// Returns the record with its value decrypted, if this view has an opener.
    package func opened(_ record: KeyValue) -> KeyValue {
        record.isEncrypted ? opener?.opened(record) ?? record : record
    }

    /// Returns a record without decrypting its value.
    package func stored(_ key: Key) -> KeyValue? { tree.get(key) }

    /// Visits records without decrypting their values.
    package func forEachStored(_ range: KeyRange, _ body: (KeyValue) throws -> Bool) rethrows {
        try tree.forEach(range, body)
    }

    /// Like `forEachStored`, but only for the records that were modified after a revision. It does not read the others.
    package func forEachStored(_ range: KeyRange, modifiedAfter revision: Revision, _ body: (KeyValue) -> Bool) {
        tree.forEachLeaf(range, modifiedAfter: revision) { leaf, positions in
            positions.allSatisfy { leaf.records[$0].modRevision <= revision || body(leaf.records[$0]) }
        }
    }

    /// Whether the key's value should be rewritten only to encrypt it with the current key.
    package func isStale(_ key: Key) -> Bool {
        guard allowsEncryptedValues, let opener, let record = tree.get(key) else { return false }
        return opener.isStale(record)
    }
}

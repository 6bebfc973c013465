// Scans the store's encrypted values: for keys that this master lacks, and for values that do not use the current key.
// The leading master re-encrypts the latter, a few at a time.
import API
import KVCore
import Raft

package enum StoredKeys {
    private static let range = KeyRange.prefix(Key("/registry/"))
    /// A key counts as missing if none of this many values can be decrypted; a single value may just be corrupt.
    private static let failuresMax = 32

    /// Returns the names of the keys that stored values use but that this master cannot decrypt with. `canDecrypt`
    /// returns whether a record can be decrypted.
    package static func missing(_ view: KVView, _ canDecrypt: (KeyValue) -> Bool) -> [String] {
        var failures: [String: Int] = [:]
        var readable: Set<String> = []
        view.forEachStored(range) { record in
            guard record.isEncrypted else { return true }
            let name = KeyRing.name(of: record.value)
            if readable.contains(name) || failures[name, default: 0] >= failuresMax { return true }
            if canDecrypt(record) { readable.insert(name) } else { failures[name, default: 0] += 1 }
            return true
        }
        return Set(failures.keys).subtracting(readable).sorted()
    }

    /// Whether any value under the prefix is encrypted.
    package static func hasEncryptedValues(_ prefix: [UInt8], _ view: KVView) -> Bool {
        var isFound = false
        view.forEachStored(.prefix(Key(prefix))) { record in
            isFound = record.isEncrypted
            return !isFound
        }
        return isFound
    }

    /// Returns the storage keys of up to `limit` values that are not encrypted as the current configuration demands.
    /// Only values that were modified after `revision` are read.
    package static func stale(
        _ view: KVView, modifiedAfter revision: Revision = .zero, limit: Int, except skipped: Set<Key> = []
    ) -> [Key] {
        guard view.allowsEncryptedValues, let opener = view.opener else { return [] }
        var keys: [Key] = []
        view.forEachStored(range, modifiedAfter: revision) { record in
            if opener.isStale(record), !skipped.contains(record.key) { keys.append(record.key) }
            return keys.count < limit
        }
        return keys
    }

    /// Rewrites one value with the current key. Returns false if it cannot be decrypted. A conflict is harmless,
    /// because the other write also used the current key.
    package static func reencrypt(
        _ key: Key, in store: any ReplicatedStore, fence: Term?
    ) async throws(StatusError) -> Bool {
        guard let record = store.view().get(key) else { return true }
        // `get` decrypts, so a value that is still encrypted is unreadable.
        if record.isEncrypted { return false }
        let put = PutRequest(key: key, value: try store.sealed(record.value, at: key), keepsLease: true)
        let txn = Txn(compares: [.modRevision(of: key, is: record.modRevision)], success: [.put(put)])
        _ = try await store.propose(txn, fence: fence)
        return true
    }
}

// Tracks which encryption keys every master has. Each master records the fingerprints of its keys in the store. While
// any master lacks a key, that key neither replaces the current key nor turns encryption on. A new configuration can
// therefore reach the masters in any order, and no master reads a value that it cannot decrypt.
import API
import KVCore

package enum KeyAgreement {
    private static let prefix = "/tern/encryption/"
    /// The maximum size of a record. Larger values were not written by a master and are ignored.
    private static let recordBytesMax = 64 << 10

    private static func key(_ master: String) -> Key { Key(prefix + master) }

    /// Records a master's key fingerprints, unless they are recorded already.
    package static func record(
        _ fingerprints: Set<String>, of master: String, in store: any ReplicatedStore
    ) async throws(StatusError) {
        let value = JSON.array(fingerprints.sorted().map { .string($0) }).serialized()
        guard store.view().get(key(master))?.value != value else { return }
        _ = try await store.propose(Txn(success: [.put(key(master), value)]), fence: nil)
    }

    /// Whether the last configuration that this master has run with had a key.
    package static func hadKeys(_ master: String, _ view: KVView) -> Bool {
        view.get(key(master)).map { $0.value != JSON.array([]).serialized() } ?? false
    }

    /// The masters among `masters` that have not recorded their keys.
    package static func mastersWithoutRecord(_ masters: [String], _ view: KVView) -> [String] {
        masters.filter { view.get(key($0)) == nil }
    }

    /// Returns, by master name, those of `fingerprints` that are missing from the master's record. Masters without a
    /// readable record are left out.
    package static func missingKeys(
        _ fingerprints: Set<String>, among masters: [String], _ view: KVView
    ) -> [String: Set<String>] {
        var missingKeys: [String: Set<String>] = [:]
        for master in masters {
            guard let value = view.get(key(master))?.value, value.count <= recordBytesMax else { continue }
            do {
                let recorded = try JSON.parse(value).elements.compactMap(\.string)
                let missing = fingerprints.subtracting(recorded)
                if !missing.isEmpty { missingKeys[master] = missing }
            } catch { continue }
        }
        return missingKeys
    }
}

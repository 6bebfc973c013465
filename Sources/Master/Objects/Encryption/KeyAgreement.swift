// Tracks which encryption keys all masters have. Each master records its keys' fingerprints in the store. A key that
// some master lacks does not replace the current key and does not turn encryption on. So a new configuration can reach
// the masters in any order, and none of them meets a value that it cannot decrypt.
import API
import KVCore

package enum KeyAgreement {
    private static let prefix = "/tern/encryption/"
    /// A record that is larger is none of ours.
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

    /// The masters among `masters` that have not recorded their keys.
    package static func silent(_ masters: [String], _ view: KVView) -> [String] {
        masters.filter { view.get(key($0)) == nil }
    }

    /// The fingerprints that each master lacks according to its record. Records of former masters do not count.
    package static func lacking(
        _ fingerprints: Set<String>, among masters: [String], _ view: KVView
    ) -> [String: Set<String>] {
        var lacking: [String: Set<String>] = [:]
        for master in masters {
            guard let value = view.get(key(master))?.value, value.count <= recordBytesMax else { continue }
            do {
                let known = try JSON.parse(value).elements.compactMap(\.string)
                let missing = fingerprints.subtracting(known)
                if !missing.isEmpty { lacking[master] = missing }
            } catch { continue }
        }
        return lacking
    }
}

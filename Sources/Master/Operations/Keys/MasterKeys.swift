// The keys of one master, as it reports them, and their comparison with the keys that a join command has sealed. It
// holds only fingerprints, no secrets. No I/O.
import API

package struct MasterKeys: Hashable, Sendable {
    package var keys: [ClusterKey: KeyFacts]
    /// A hash of `encryption.yaml` in the `pki` directory; nil if the master's build does not report it.
    package var encryption: String?

    /// `encryptionFile` is the text of `encryption.yaml`, and empty if there is none.
    package init(_ keys: [ClusterKey: KeyFacts], encryptionFile: String) {
        (self.keys, encryption) = (keys, NameHash.hex(encryptionFile))
    }

    package init?(_ tree: JSON) {
        guard let keys = [ClusterKey: KeyFacts](tree["keys"] ?? [:]) else { return nil }
        (self.keys, encryption) = (keys, tree["encryption"]?.string)
    }

    package var tree: JSON { ["keys": keys.tree, "encryption": encryption.map { .string($0) } ?? .null] }

    /// Why a master with these keys must not join one that runs with `present`; nil if it may. Keys that are one step
    /// ahead pass, so that a master which is lost during a rotation can be replaced.
    package func obstacle(toJoining present: MasterKeys) -> String? {
        for key in ClusterKey.allCases {
            guard let own = keys[key], let other = present.keys[key], !own.matches(other), !own.follows(other) else {
                continue
            }
            return "other \(key.rawValue) keys than this command ('tern keys' shows whether the masters agree)"
        }
        guard let other = present.encryption, other != encryption else { return nil }
        return "another \(SealedIdentity.keyFile) than this command (all masters need the same file)"
    }
}

// The rotation state of one cluster key, as seen by a master or in a `pki` directory: which key signs, and which keys
// are trusted. It holds only fingerprints, no secrets.
import API

/// The keys of a cluster that can be replaced.
package enum ClusterKey: String, CaseIterable, Sendable {
    case cluster, store
    case frontProxy = "front-proxy"
    case serviceAccounts = "service-accounts"

    /// The base name of the key's files in the `pki` directory.
    package var file: String {
        switch self {
        case .cluster: "ca"
        case .store: "store-ca"
        case .frontProxy: "front-proxy-ca"
        case .serviceAccounts: "sa"
        }
    }
}

package struct KeyFacts: Hashable, Sendable {
    package enum Stage: Sendable {
        /// One key is trusted, and signs.
        case settled
        /// A new key is trusted, and the old one signs.
        case prepared
        /// The new key signs, and the old one is still trusted.
        case signing
    }

    /// The fingerprint of the key that signs.
    package var signer: String
    /// The sorted fingerprints of all trusted keys, including the signer.
    package var trusted: [String]
    /// The fingerprint of the new key that will sign after the next step; nil if none is prepared.
    package var next: String?
    /// The fingerprints of the keys that were replaced, and must never be trusted again.
    package var replaced: [String]

    package init(signer: String, trusted: [String], next: String? = nil, replaced: [String] = []) {
        self.signer = signer
        self.trusted = Set(trusted + [signer]).sorted()
        self.next = next
        self.replaced = replaced
    }

    package var stage: Stage {
        if next != nil { return .prepared }
        return trusted.count > 1 ? .signing : .settled
    }

    /// Whether both sign with the same key, and trust the same keys.
    package func matches(_ other: KeyFacts) -> Bool { signer == other.signer && trusted == other.trusted }

    package func sharesKey(with other: KeyFacts) -> Bool { !Set(trusted).isDisjoint(with: other.trusted) }

    /// Whether `other` trusts a key that was replaced here, and is no longer trusted here.
    package func supersedes(_ other: KeyFacts) -> Bool {
        !Set(replaced).subtracting(trusted).isDisjoint(with: other.trusted)
    }

    /// Whether one step of a rotation leads from `earlier` to this state.
    package func follows(_ earlier: KeyFacts) -> Bool {
        switch (earlier.stage, stage) {
        case (.settled, .prepared), (.signing, .settled): signer == earlier.signer
        case (.prepared, .signing): signer == earlier.next
        default: false
        }
    }

    package init?(_ tree: JSON) {
        guard let signer = tree["signer"]?.string else { return nil }
        self.init(
            signer: signer, trusted: tree["trusted"]?.elements.compactMap(\.string) ?? [], next: tree["next"]?.string,
            replaced: tree["replaced"]?.elements.compactMap(\.string) ?? [])
    }

    package var tree: JSON {
        var tree: JSON = ["signer": .string(signer), "trusted": .array(trusted.map { .string($0) })]
        if let next { tree["next"] = .string(next) }
        if !replaced.isEmpty { tree["replaced"] = .array(replaced.map { .string($0) }) }
        return tree
    }
}

extension [ClusterKey: KeyFacts] {
    /// Parses the facts of all cluster keys; nil if those of any key are missing.
    package init?(_ tree: JSON) {
        self = [:]
        for key in ClusterKey.allCases {
            guard let facts = tree[key.rawValue].flatMap({ KeyFacts($0) }) else { return nil }
            self[key] = facts
        }
    }

    package var tree: JSON {
        .object(
            JSONObject(
                uniqueMembers: ClusterKey.allCases.compactMap { key in
                    self[key].map { JSONObject.Member(key: key.rawValue, value: $0.tree) }
                }))
    }
}

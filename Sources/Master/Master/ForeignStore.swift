// Recognises the keys of kube-apiserver in a store. A master cannot read them and would serve an empty cluster.
// `tern kv` serves any keys and never asks.
import KVCore

package enum ForeignStore {
    package static let explanation =
        "the keys are those of kube-apiserver, which Tern's masters cannot read. 'tern kv' can serve them to "
        + "kube-apiserver; to move the objects to Tern, copy them through the API (docs/moving.md)"

    /// Whether a store holds the data of another API server. Every cluster has namespaces; a store that also has them
    /// under Tern's keys is a master's. `count` gives the number of keys in a range.
    package static func isForeign(count: (KeyRange) -> Int) -> Bool {
        count(.prefix(Key("/registry/namespaces/"))) > 0 && count(.prefix(Key("/registry/core/namespaces/"))) == 0
    }
}

// Recognises the keys of kube-apiserver in a store. A master cannot read them and would serve an empty cluster.
// `tern kv` serves any keys and never asks.
import KVCore

package enum ForeignStore {
    package static let explanation =
        "the keys are those of kube-apiserver, which Tern's masters cannot read. 'tern kv' can serve them to "
        + "kube-apiserver; to move the objects to Tern, copy them through the API (docs/moving.md)"

    /// `count` gives the number of keys in a range. Every cluster has namespaces. A store that has those of a master
    /// too is in use as a master's store, and is not foreign.
    package static func isForeign(count: (KeyRange) -> Int) -> Bool {
        count(.prefix(Key("/registry/namespaces/"))) > 0 && count(.prefix(Key("/registry/core/namespaces/"))) == 0
    }
}

// Detects a store that was written by kube-apiserver. A master cannot read such data and would serve an empty cluster.
// `tern kv` serves any data and does not make this check.
import KVCore

package enum ForeignStore {
    package static let explanation =
        "the keys are those of kube-apiserver, which Tern's masters cannot read. 'tern kv' can serve them to "
        + "kube-apiserver; 'tern restore --kubeadm-pki' converts them (docs/start/moving.md)"

    /// Whether a store holds kube-apiserver's data: it has namespaces under kube-apiserver's key prefix, but none under
    /// Tern's. `count` returns the number of keys in a range.
    package static func isForeign(count: (KeyRange) -> Int) -> Bool {
        count(.prefix(Key("/registry/namespaces/"))) > 0 && count(.prefix(Key("/registry/core/namespaces/"))) == 0
    }
}

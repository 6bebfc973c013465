// The directory of a deleted claim, which its worker keeps for a day. The worker lists these at `path`, and
// `tern undelete` and `tern volume erase` act on them there. No I/O.
import API

package struct KeptVolume: Hashable, Sendable {
    /// GET lists a kubelet's kept volumes, and those in place that no pod uses. Below it, at a volume's name, PUT sets
    /// one of the latter aside, POST brings a kept one back, and DELETE erases it.
    package static let path: String = "/tern/kept-volumes"
    package static let keepSeconds: Double = 86_400
    /// The annotation of a Node that maps the volumes in `LocalStorage.removalList` to their claims, as JSON. The
    /// worker needs it for a volume that it has never mounted.
    package static let claimsAnnotation: String = "tern.local/remove-volumes-of"

    /// The name of its PersistentVolume.
    package let name: String
    /// In seconds since 1970.
    package let deletedAt: Double
    /// The claim and the PersistentVolume at the last mount. Of a volume that was never mounted, the claim has only its
    /// namespace and name, and `volume` is nil.
    package let claim: JSON
    package let volume: JSON?

    package init(name: String, deletedAt: Double, claim: JSON, volume: JSON?) {
        (self.name, self.deletedAt, self.claim, self.volume) = (name, deletedAt, claim, volume)
    }

    package init(tree: JSON) {
        self.init(
            name: tree["name"]?.string ?? "", deletedAt: tree["deletedAt"]?.string.flatMap { Timestamp.parse($0) } ?? 0,
            claim: tree["claim"] ?? [:], volume: tree["volume"])
    }

    package var tree: JSON {
        var tree: JSON = ["name": .string(name), "deletedAt": .string(Timestamp.text(deletedAt)), "claim": claim]
        tree["volume"] = volume
        return tree
    }

    /// The PersistentVolume to create from a record that `node` has sent; nil if it has none. Only size, modes, class
    /// and labels come from the record, so that a node cannot point a claim at another path or another node.
    package func volume(ofNode node: JSON) -> JSON? {
        guard let volume, name.hasPrefix("pvc-") else { return nil }
        let label: String = "kubernetes.io/hostname"
        let term: JSON = ["key": .string(label), "operator": "In", "values": [.string(node.labels[label] ?? node.name)]]
        var spec: JSON = ["local": ["path": .string("\(LocalStorage.directory)/\(name)")]]
        spec["nodeAffinity"] = ["required": ["nodeSelectorTerms": [["matchExpressions": [term]]]]]
        spec["claimRef"] = ["namespace": .string(claim.namespace), "name": .string(claim.name)]
        for member in ["capacity", "accessModes", "storageClassName", "persistentVolumeReclaimPolicy"] {
            spec[member] = volume["spec", member]
        }
        var metadata: JSON = ["name": .string(name)]
        metadata["labels"] = volume["metadata", "labels"]
        metadata["annotations"] = [
            "pv.kubernetes.io/provisioned-by": .string(LocalStorage.provisioner), LocalStorage.node: .string(node.name)
        ]
        return ["apiVersion": "v1", "kind": "PersistentVolume", "metadata": metadata, "spec": spec]
    }

    /// Whether the claim existed at a time in seconds since 1970.
    package func existed(at time: Double) -> Bool {
        let createdAt: Double? = claim["metadata", "creationTimestamp"]?.string.flatMap { Timestamp.parse($0) }
        return createdAt.map { $0 <= time && time <= deletedAt } ?? false
    }

    /// Whether the claim is a pod's generic ephemeral volume, whose data ends with that pod.
    package static func isEphemeral(_ claim: JSON) -> Bool {
        guard let owner = claim.controllerReference, owner.kind == "Pod" else { return false }
        return claim.name.hasPrefix("\(owner["name"]?.string ?? "")-")
    }

    /// The claims in a Node's `claimsAnnotation`, as `NAMESPACE/NAME` by the name of the volume. A damaged value names
    /// none.
    package static func claims(toRemoveFrom node: JSON) -> [String: String] {
        do { return try JSON.parse(node.annotations[claimsAnnotation] ?? "{}").stringMap } catch { return [:] }
    }
}

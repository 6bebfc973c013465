// The storage controllers' caches of the cluster's objects.

import API

/// Caches of volumes, claims and classes.
package final class StorageCaches: Sendable {
    let volumes: Shelf<JSON>
    let claims: Shelf<JSON>
    let classes: Shelf<JSON>
    let attributesClasses: Shelf<JSON>
    /// CSIDriver objects.
    let drivers: Shelf<JSON>
    let attachments: Shelf<JSON>

    init(_ shelves: ShelfRegister) {
        volumes = .trees(shelves, InformerScope(.persistentVolumes)) { volume in
            let reference = volume["spec", "claimRef"]
            let owner = "\(reference?["namespace"]?.string ?? "")/\(reference?["name"]?.string ?? "")"
            return ["class:\(volume.storageClassName)", "claim:\(owner)"]
        }
        claims = .trees(shelves, InformerScope(.persistentVolumeClaims)) { claim in
            let isBound = claim["status", "phase"] == "Bound"
            return ["ns:\(claim.namespace)"] + (isBound ? [] : ["open:\(claim.storageClassName)"])
        }
        classes = .trees(shelves, InformerScope(.storageClasses))
        attributesClasses = .trees(shelves, InformerScope(.volumeAttributesClasses))
        drivers = .trees(shelves, InformerScope(AttachedVolume.drivers))
        attachments = .trees(shelves, InformerScope(AttachedVolume.attachments)) { attachment in
            ["volume:\(attachment["spec", "source", "persistentVolumeName"]?.string ?? "")"]
        }
    }
}

extension JSON {
    /// The class of a claim or volume; "": none.
    var storageClassName: String {
        annotations["volume.beta.kubernetes.io/storage-class"] ?? self["spec", "storageClassName"]?.string ?? ""
    }
}

// Decides how an undeleted claim gets its volume again. The claim always names that volume, so it never starts on a new
// and empty one unasked. No I/O.
import API
import LocalVolumes

package enum VolumeReturn: Hashable, Sendable {
    /// The PersistentVolume waits for the claim.
    case free
    /// The PersistentVolume is released, and must be replaced by this one, which is reserved for the claim's name.
    case reserve(JSON)
    /// The PersistentVolume must be created again like this.
    case create(JSON)
    /// The PersistentVolume will be gone in a moment, and can then be created again.
    case leaving
    /// The volume's provisioner deletes the data, or has done so.
    case gone
    case taken(by: String)

    /// `past` is the claim's PersistentVolume before the deletion, and `present` the one of that name now.
    package init(claim: JSON, past: JSON?, present: JSON?) {
        guard var volume = present else {
            guard let past, Self.outlivesClaim(past) else {
                self = .gone
                return
            }
            self = .create(DeletedObject(resource: .persistentVolumes, tree: past).objectToCreate)
            return
        }
        let reference: JSON = volume["spec", "claimRef"] ?? [:]
        let owner: String = "\(reference["namespace"]?.string ?? "")/\(reference["name"]?.string ?? "")"
        if owner != "/", owner != "\(claim.namespace)/\(claim.name)" {
            self = .taken(by: owner)
        } else if reference["uid"]?.string?.isEmpty != false, !volume.isBeingDeleted {
            self = .free
        } else if !Self.outlivesClaim(volume) {
            self = .gone
        } else if volume.isBeingDeleted {
            self = .leaving
        } else {
            Self.reserve(&volume)
            self = .reserve(volume)
        }
    }

    /// Turns the binding of a PersistentVolume into a reservation for its claim's name, and ends its removal.
    static func reserve(_ volume: inout JSON) {
        for member in ["uid", "resourceVersion"] where volume["spec", "claimRef", member] != nil {
            volume["spec", "claimRef", member] = nil
        }
        for name in [LocalStorage.removalRequestedAnnotation, EmptyStart.annotation]
        where volume.annotations[name] != nil { volume["metadata", "annotations", name] = nil }
    }

    private static func outlivesClaim(_ volume: JSON) -> Bool {
        volume["spec", "persistentVolumeReclaimPolicy"] != "Delete"
            || [nil, LocalStorage.provisioner].contains(volume.annotations["pv.kubernetes.io/provisioned-by"])
    }
}

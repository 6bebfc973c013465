// The storage controllers' caches of the cluster's objects.

import API
import LocalVolumes
import Synchronization

/// Caches of volumes, claims and classes.
package final class StorageCaches: Sendable {
    /// Indexed by `node:NAME` if it is a provisioned directory and, from the `claimRef`, by `claim:NAMESPACE/NAME`.
    /// A volume without a `claimRef` is under `free:CLASS`.
    let volumes: IndexedCache<JSON>
    /// Indexed by `ns:NAMESPACE` and, unless the claim is Bound, by `unbound:CLASS`. Those whose data is lost are
    /// under `lost`.
    let claims: IndexedCache<JSON>
    let classes: IndexedCache<JSON>
    let attributesClasses: IndexedCache<JSON>
    /// CSIDriver objects.
    let drivers: IndexedCache<JSON>
    /// VolumeAttachments, indexed by `volume:NAME`.
    let attachments: IndexedCache<JSON>
    private let lastUncopied: Mutex<(time: Double, claims: [String])> = Mutex((0, []))
    private static let uncopiedSecondsMax: Double = 10

    init(_ registry: CacheRegistry) {
        volumes = .wholeObjects(registry, InformerScope(.persistentVolumes)) { volume in
            let reference = volume["spec", "claimRef"]
            let owner = "\(reference?["namespace"]?.string ?? "")/\(reference?["name"]?.string ?? "")"
            return [reference == nil ? "free:\(volume.storageClassName)" : "claim:\(owner)"]
                + (volume.annotations[LocalStorage.node].map { ["node:\($0)"] } ?? [])
        }
        claims = .wholeObjects(registry, InformerScope(.persistentVolumeClaims)) { claim in
            let isBound = claim["status", "phase"] == "Bound"
            let isLost: Bool = claim["status", "phase"] == "Lost" || VolumePresence(of: claim).cause != nil
            let entries: [String] = ["ns:\(claim.namespace)"] + (isLost ? ["lost"] : [])
            return entries + (isBound ? [] : ["unbound:\(claim.storageClassName)"])
        }
        classes = .wholeObjects(registry, InformerScope(.storageClasses))
        attributesClasses = .wholeObjects(registry, InformerScope(.volumeAttributesClasses))
        drivers = .wholeObjects(registry, InformerScope(AttachedVolume.drivers))
        attachments = .wholeObjects(registry, InformerScope(AttachedVolume.attachments)) { attachment in
            [
                "volume:\(attachment["spec", "source", "persistentVolumeName"]?.string ?? "")",
                "node:\(attachment["spec", "nodeName"]?.string ?? "")"
            ]
        }
    }

    /// The claims whose data is lost, ordered by key.
    package var losses: [VolumeLoss] {
        claims.values("lost").compactMap { claim in
            VolumeLoss(of: claim, claim["spec", "volumeName"]?.string.flatMap { volumes.get($0) })
        }
    }

    /// The keys of the claims whose volumes lack a recent backup, in order. That takes a look at every claim, so the answer
    /// may be `uncopiedSecondsMax` old. `now` is in seconds since 1970.
    package func uncopied(now: Double) -> [String] {
        lastUncopied.withLock { last in
            guard abs(now - last.time) >= Self.uncopiedSecondsMax else { return last.claims }
            let uncopied: [JSON] = claims.all.filter { claim in
                let volume: JSON? = claim["spec", "volumeName"]?.string.flatMap { volumes.get($0) }
                let coverage: VolumeCoverage = VolumeCoverage(of: claim, volume, now: now)
                // A lost volume has a finding of its own.
                return coverage.isWanted && coverage != .recent && VolumePresence(of: claim).cause == nil
            }
            last = (now, uncopied.map(\.key).sorted())
            return last.claims
        }
    }

    /// The name of the default StorageClass. If there are several, the newest wins and ties go to the first name, as in
    /// admission.
    var defaultClass: String? {
        func created(_ object: JSON) -> String { object["metadata", "creationTimestamp"]?.string ?? "" }
        return classes.all.filter(\.isDefaultStorageClass).min { left, right in
            created(left) == created(right) ? left.name < right.name : created(left) > created(right)
        }?.name
    }
}

extension JSON {
    private static let classAnnotation = "volume.beta.kubernetes.io/storage-class"

    /// The storage class of a claim or volume; "" if it has none.
    var storageClassName: String {
        annotations[Self.classAnnotation] ?? self["spec", "storageClassName"]?.string ?? ""
    }

    /// Whether a claim names a class. The empty name counts: it asks for a volume without a class.
    var namesStorageClass: Bool {
        annotations[Self.classAnnotation] != nil || self["spec", "storageClassName"]?.string != nil
    }

    var isDefaultStorageClass: Bool {
        ["storageclass.kubernetes.io", "storageclass.beta.kubernetes.io"].contains {
            annotations["\($0)/is-default-class"] == "true"
        }
    }
}

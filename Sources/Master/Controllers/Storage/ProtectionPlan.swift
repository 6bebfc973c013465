// Removes the finalizers that protect volumes, claims and classes, once these are no longer used. No I/O.

import API

enum ProtectionPlan {
    /// Removes the protection finalizer of a terminating claim, unless one of `pods` uses the claim.
    static func claim(_ claim: JSON, pods: [PodView]) -> [Change] {
        let isUsed = pods.contains { pod in
            // Only scheduled pods can have the volume mounted. A pod that is shut down does not protect
            // its own ephemeral claims.
            guard !pod.nodeName.isEmpty else { return false }
            return pod.claims.named.contains(claim.name)
                || (!pod.isShutDown && pod.claims.ephemeral.contains(claim.name))
        }
        return isUsed ? [] : removeFinalizer(claim, "kubernetes.io/pvc-protection", .persistentVolumeClaims)
    }

    /// Removes a volume's protection finalizer. `node` is the Node that has the volume's directory; a volume with the
    /// reclaim policy Delete keeps the finalizer until that directory is removed.
    static func volume(_ volume: JSON, node: JSON?) -> [Change] {
        if volume["status", "phase"] == "Bound" { return [] }
        let isDirectory =
            volume.annotations[ClaimProvision.provisionedByAnnotation] == LocalStorage.provisioner
            && volume["spec", "persistentVolumeReclaimPolicy"] == "Delete"
        if isDirectory, let node {
            // The kubelet takes a volume off its Node's `removals` list once it has removed the directory.
            let isRemoved =
                volume.annotations[LocalStorage.removalRequestedAnnotation] != nil
                && !LocalStorage.removals(node).contains(volume.name)
            if !isRemoved { return [.requeue(milliseconds: 1000)] }
        }
        return removeFinalizer(volume, "kubernetes.io/pv-protection", .persistentVolumes)
    }

    static func attributesClass(_ attributesClass: JSON, volumes: [JSON], claims: [JSON]) -> [Change] {
        let isUsed = (volumes + claims).contains { attributesClassNames($0).contains(attributesClass.name) }
        return isUsed ? [] : removeFinalizer(attributesClass, "kubernetes.io/vac-protection", .volumeAttributesClasses)
    }

    /// The VolumeAttributesClasses that a volume or claim uses. Only a claim has the two fields in the status.
    static func attributesClassNames(_ object: JSON) -> [String] {
        let names: [JSON?] = [
            object["spec", "volumeAttributesClassName"], object["status", "currentVolumeAttributesClassName"],
            object["status", "modifyVolumeStatus", "targetVolumeAttributesClassName"]
        ]
        return names.compactMap { $0?.string }
    }

    private static func removeFinalizer(
        _ object: JSON, _ finalizer: String, _ resource: GroupVersionResource
    ) -> [Change] {
        guard object.isBeingDeleted, object.finalizers.contains(finalizer) else { return [] }
        var changed = object
        let otherFinalizers = object.finalizers.filter { $0 != finalizer }
        changed["metadata", "finalizers"] =
            otherFinalizers.isEmpty ? JSON?.none : .array(otherFinalizers.map { .string($0) })
        return [.update(resource, changed)]
    }
}

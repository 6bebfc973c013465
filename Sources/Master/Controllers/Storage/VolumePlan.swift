// Maintains the phase of a PersistentVolume, and reclaims the volume when its claim is deleted. No I/O.

import API

enum VolumePlan {
    /// `claim` is the claim in the volume's `claimRef`, or nil if that claim does not exist. `node` is the Node that
    /// has the volume's directory, if any.
    static func changes(_ volume: JSON, claim: JSON?, node: JSON?) -> [Change] {
        guard let reference = volume["spec", "claimRef"] else { return setPhase(volume, "Available") }
        let uid = reference["uid"]?.string ?? ""
        // A `claimRef` without a UID only reserves the volume.
        if uid.isEmpty { return setPhase(volume, "Available") }
        if let claim, claim.uid == uid {
            let name = claim["spec", "volumeName"]?.string ?? ""
            // A claim without a `volumeName` is still being bound; `ClaimPlan` completes that.
            if name.isEmpty || name == volume.name { return name.isEmpty ? [] : setPhase(volume, "Bound") }
            // The claim is bound to another volume. Unbind this volume, unless it was dynamically provisioned: then it
            // is released and reclaimed below.
            if volume.annotations[ClaimProvision.provisionedByAnnotation] == nil { return unbind(volume) }
        }
        return setPhase(volume, "Released") + reclaim(volume, node)
    }

    private static func setPhase(_ volume: JSON, _ phase: String) -> [Change] {
        let currentPhase = volume["status", "phase"]?.string
        // A Failed volume does not go back to Released; an administrator has to deal with it.
        if currentPhase == phase || (currentPhase == "Failed" && phase == "Released") { return [] }
        var changed = volume
        changed["status", "phase"] = .string(phase)
        changed["status", "reason"] = nil
        changed["status", "message"] = nil
        return [.updateStatus(.persistentVolumes, changed)]
    }

    /// Removes a `claimRef` that the controller wrote. One that a user wrote loses only its UID, and so remains a
    /// reservation.
    private static func unbind(_ volume: JSON) -> [Change] {
        var changed = volume
        if volume.annotations[ClaimPlan.boundByControllerAnnotation] != nil {
            changed["spec", "claimRef"] = nil
            changed["metadata", "annotations", ClaimPlan.boundByControllerAnnotation] = nil
        } else {
            changed["spec", "claimRef", "uid"] = nil
        }
        return [.update(.persistentVolumes, changed)]
    }

    private static func reclaim(_ volume: JSON, _ node: JSON?) -> [Change] {
        switch volume["spec", "persistentVolumeReclaimPolicy"]?.string {
        case "Delete":
            switch volume.annotations[ClaimProvision.provisionedByAnnotation] {
            case LocalStorage.provisioner?: return deleteAfterDirectoryRemoval(volume, from: node)
            case nil:
                return markFailed(
                    volume, "VolumeFailedDelete",
                    "no deleter for volume \(Go.quote(volume.name)): nothing says which provisioner made it")
            default: return []  // its provisioner sees the phase
            }
        case "Recycle":
            return markFailed(volume, "VolumeFailedRecycle", "volumes are not recycled: use Delete or Retain")
        default: return []
        }
    }

    private static func markFailed(_ volume: JSON, _ reason: String, _ message: String) -> [Change] {
        if volume["status", "phase"] == "Failed" { return [] }
        var changed = volume
        changed["status", "phase"] = "Failed"
        changed["status", "message"] = .string(message)
        return [.updateStatus(.persistentVolumes, changed), .event(volume, warning: true, reason, message)]
    }

    /// Deletes a volume after its node has removed the directory. The kubelet reads the volumes to remove from its
    /// Node, and takes each off the list when it is done. An annotation on the volume records that removal was
    /// requested; without it, "done" would look like "never requested". If the node is gone, so is its disk.
    private static func deleteAfterDirectoryRemoval(_ volume: JSON, from node: JSON?) -> [Change] {
        let target = Target(volume)
        let deletion: Change = .delete(
            .persistentVolumes, target, DeleteOptions(uid: volume.uid, resourceVersion: volume.resourceVersion))
        guard let node else { return volume.isBeingDeleted ? [] : [deletion] }
        let pendingRemovals = LocalStorage.removals(node)
        if volume.annotations[LocalStorage.removalRequestedAnnotation] != nil {
            if pendingRemovals.contains(volume.name) { return [.requeue(milliseconds: 1000)] }
            return volume.isBeingDeleted ? [] : [deletion]
        }
        var changes: [Change] = []
        if !pendingRemovals.contains(volume.name) {
            guard pendingRemovals.count < LocalStorage.removalsMax else { return [.requeue(milliseconds: 5000)] }
            let patch: JSON = [
                "metadata": [
                    "resourceVersion": .string(node.resourceVersion),
                    "annotations": [
                        LocalStorage.removalList: .string((pendingRemovals + [volume.name]).joined(separator: ","))
                    ]
                ]
            ]
            changes.append(.patch(.nodes, Target(node), .merge, patch))
        }
        var changed = volume
        changed["metadata", "annotations", LocalStorage.removalRequestedAnnotation] = "true"
        return changes + [.update(.persistentVolumes, changed)]
    }
}

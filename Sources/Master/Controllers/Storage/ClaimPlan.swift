// Binds a PersistentVolumeClaim to a volume: one that is reserved for it, else the best free one, else a newly
// provisioned one. The volume is written first and the claim last, so an interrupted binding can always be resumed. No
// I/O.

import API

/// The objects from which the binding of one claim is planned.
struct ClaimWorld {
    var claim: JSON
    /// The volume in the claim's `spec.volumeName`.
    var named: JSON?
    /// The volumes whose `claimRef` names the claim.
    var reserved: [JSON]
    /// Volumes of the claim's class.
    var candidates: [JSON]
    var storageClass: JSON?
    /// The name of the cluster's default class.
    var defaultClass: String?
    /// The node that the scheduler chose for the claim's first pod.
    var node: NodeView?
    /// The ready, schedulable nodes. A local volume is created on one of them if the scheduler has not selected a node.
    var nodes: [NodeView]
}

enum ClaimPlan {
    static let isComplete = "pv.kubernetes.io/bind-completed"
    static let byController = "pv.kubernetes.io/bound-by-controller"

    static func changes(_ world: ClaimWorld) -> [Change] {
        let claim = world.claim
        if claim.annotations[isComplete] != nil { return bound(world) }
        if claim.isBeingDeleted { return [] }
        if claim["spec", "volumeName"]?.string?.isEmpty == false { return named(world) }
        if let volume = world.reserved.first(where: { VolumeMatch.isReserved($0, for: claim) }) {
            if let problem = VolumeMatch.problem(volume, claim) {
                return pending(claim) + [.event(claim, warning: true, "VolumeMismatch", mismatch(volume, problem))]
            }
            return bind(volume, claim)
        }
        let waits =
            world.storageClass?["volumeBindingMode"] == "WaitForFirstConsumer"
            && claim.annotations[LocalStorage.selectedNode] == nil
        if waits {
            let text = "waiting for first consumer to be created before binding"
            return pending(claim) + [.event(claim, "WaitForFirstConsumer", text)]
        }
        if let volume = VolumeMatch.best(for: claim, world.candidates, on: world.node) { return bind(volume, claim) }
        if !claim.namesStorageClass, let name = world.defaultClass {
            // Assign the default class retroactively to a claim that was created before that class (KEP-3333).
            var changed = claim
            changed["spec", "storageClassName"] = .string(name)
            return [.update(.persistentVolumeClaims, changed)]
        }
        return pending(claim) + ClaimProvision.changes(world)
    }

    private static func mismatch(_ volume: JSON, _ problem: String) -> String {
        "Cannot bind to requested volume \(Go.quote(volume.name)): \(problem)"
    }

    /// Binds a claim whose `spec.volumeName` was set by the user.
    private static func named(_ world: ClaimWorld) -> [Change] {
        let claim = world.claim
        guard let volume = world.named else { return pending(claim) + [.again(milliseconds: 15_000)] }
        // A claim and a volume that name each other are bound even if their classes differ, because a claim without a
        // class got the default one.
        if VolumeMatch.isReserved(volume, for: claim) { return bind(volume, claim) }
        if volume["spec", "claimRef"] == nil {
            guard let problem = VolumeMatch.problem(volume, claim) else { return bind(volume, claim) }
            return pending(claim) + [.event(claim, warning: true, "VolumeMismatch", mismatch(volume, problem))]
        }
        let text = "volume \(Go.quote(volume.name)) already bound to a different claim."
        return pending(claim) + [.event(claim, warning: true, "FailedBinding", text)]
    }

    /// A claim that was bound either keeps its volume or becomes Lost.
    private static func bound(_ world: ClaimWorld) -> [Change] {
        let claim = world.claim
        if claim["spec", "volumeName"]?.string?.isEmpty ?? true {
            return lost(
                claim, "ClaimLost", "Bound claim has lost reference to PersistentVolume. Data on the volume is lost!")
        }
        guard let volume = world.named else {
            return lost(claim, "ClaimLost", "Bound claim has lost its PersistentVolume. Data on the volume is lost!")
        }
        if volume["spec", "claimRef"] == nil || VolumeMatch.isReserved(volume, for: claim) {
            return bind(volume, claim) + VolumeGrowth.changes(volume, claim)
        }
        let text = "Two claims are bound to the same volume, this one is bound incorrectly"
        return lost(claim, "ClaimMisbound", text)
    }

    private static func lost(_ claim: JSON, _ reason: String, _ message: String) -> [Change] {
        if claim["status", "phase"] == "Lost" { return [] }
        var changed = claim
        changed["status"] = ["phase": "Lost"]
        return [.updateStatus(.persistentVolumeClaims, changed), .event(claim, warning: true, reason, message)]
    }

    private static func pending(_ claim: JSON) -> [Change] {
        if claim["status", "phase"] == "Pending" { return [] }
        var changed = claim
        changed["status", "phase"] = "Pending"
        return [.updateStatus(.persistentVolumeClaims, changed)]
    }

    /// The writes that are still needed to bind both sides; none once they are bound.
    static func bind(_ volume: JSON, _ claim: JSON) -> [Change] { reserve(volume, claim) + complete(claim, volume) }

    private static func reserve(_ volume: JSON, _ claim: JSON) -> [Change] {
        var changes: [Change] = []
        var changed = volume
        if volume["spec", "claimRef", "uid"]?.string != claim.uid {
            if volume["spec", "claimRef"] == nil { changed["metadata", "annotations", byController] = "yes" }
            changed["spec", "claimRef"] = [
                "kind": "PersistentVolumeClaim", "namespace": .string(claim.namespace), "name": .string(claim.name),
                "uid": .string(claim.uid), "apiVersion": "v1", "resourceVersion": .string(claim.resourceVersion)
            ]
            changes.append(.update(.persistentVolumes, changed))
        }
        if volume["status", "phase"] != "Bound" {
            changed["status", "phase"] = "Bound"
            changes.append(.updateStatus(.persistentVolumes, changed))
        }
        return changes
    }

    private static func complete(_ claim: JSON, _ volume: JSON) -> [Change] {
        var changes: [Change] = []
        var changed = claim
        if claim["spec", "volumeName"]?.string != volume.name || claim.annotations[isComplete] == nil {
            if claim["spec", "volumeName"]?.string?.isEmpty ?? true {
                changed["spec", "volumeName"] = .string(volume.name)
                changed["metadata", "annotations", byController] = "yes"
            }
            changed["metadata", "annotations", isComplete] = "yes"
            changes.append(.update(.persistentVolumeClaims, changed))
        }
        let capacity = volume["spec", "capacity"]
        if claim["status", "phase"] != "Bound" || claim["status", "capacity"] == nil {
            changed["status", "phase"] = "Bound"
            changed["status", "accessModes"] = volume["spec", "accessModes"]
            changed["status", "capacity"] = capacity
            if let name = volume["spec", "volumeAttributesClassName"] {
                changed["status", "currentVolumeAttributesClassName"] = name
            }
            changes.append(.updateStatus(.persistentVolumeClaims, changed))
        }
        return changes
    }
}

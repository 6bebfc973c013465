// Binds a PersistentVolumeClaim to a volume: one that is reserved for it, else the best free one, else a newly
// provisioned one. The volume is written first and the claim last, so an interrupted binding can always be resumed. No
// I/O.

import API

/// The objects from which the binding of one claim is planned.
struct ClaimInputs {
    var claim: JSON
    /// The volume in the claim's `spec.volumeName`.
    var namedVolume: JSON?
    /// The volumes whose `claimRef` names the claim.
    var reservedVolumes: [JSON]
    /// The volumes of the claim's class that have no `claimRef`.
    var candidates: [JSON]
    var storageClass: JSON?
    /// The name of the cluster's default class.
    var defaultClass: String?
    /// The node that the scheduler chose for the claim's first pod.
    var node: NodeView?
    /// The ready, schedulable nodes. A local volume is created on one of them if the scheduler has not selected a node.
    var nodes: () -> [NodeView]
}

enum ClaimPlan {
    static let bindCompletedAnnotation = "pv.kubernetes.io/bind-completed"
    static let boundByControllerAnnotation = "pv.kubernetes.io/bound-by-controller"

    static func changes(_ inputs: ClaimInputs) -> [Change] {
        let claim = inputs.claim
        if claim.annotations[bindCompletedAnnotation] != nil { return checkBoundClaim(inputs) }
        if claim.isBeingDeleted { return [] }
        if claim["spec", "volumeName"]?.string?.isEmpty == false { return bindToNamedVolume(inputs) }
        var warnings: [Change] = []
        for volume in inputs.reservedVolumes where VolumeMatch.isReserved(volume, for: claim) && !volume.isBeingDeleted
        {
            guard let problem = VolumeMatch.problem(volume, claim) else { return bind(volume, claim) }
            warnings.append(.event(claim, warning: true, "VolumeMismatch", mismatchMessage(volume, problem)))
        }
        return warnings + findVolume(inputs)
    }

    /// Binds a claim to a free volume, or has one provisioned.
    private static func findVolume(_ inputs: ClaimInputs) -> [Change] {
        let claim = inputs.claim
        // The scheduler sets the `selectedNode` annotation once it has chosen a node for the first pod.
        let waitsForConsumer =
            inputs.storageClass?["volumeBindingMode"] == "WaitForFirstConsumer"
            && claim.annotations[LocalStorage.selectedNode] == nil
        if waitsForConsumer {
            let text = "waiting for first consumer to be created before binding"
            return markPending(claim) + [.event(claim, "WaitForFirstConsumer", text)]
        }
        if let volume = VolumeMatch.best(for: claim, inputs.candidates, on: inputs.node) { return bind(volume, claim) }
        if !claim.namesStorageClass, let name = inputs.defaultClass {
            // Assign the default class retroactively to a claim that was created before that class (KEP-3333).
            var changed = claim
            changed["spec", "storageClassName"] = .string(name)
            return [.update(.persistentVolumeClaims, changed)]
        }
        return markPending(claim) + ClaimProvision.changes(inputs)
    }

    private static func mismatchMessage(_ volume: JSON, _ problem: String) -> String {
        "Cannot bind to requested volume \(Go.quote(volume.name)): \(problem)"
    }

    /// Binds a claim whose `spec.volumeName` was set by the user.
    private static func bindToNamedVolume(_ inputs: ClaimInputs) -> [Change] {
        let claim = inputs.claim
        guard let volume = inputs.namedVolume else { return markPending(claim) + [.requeue(milliseconds: 15_000)] }
        // A claim and a volume that name each other are bound even if their classes differ, because a claim without a
        // class got the default one.
        if VolumeMatch.isReserved(volume, for: claim) { return bind(volume, claim) }
        if volume["spec", "claimRef"] == nil {
            guard let problem = VolumeMatch.problem(volume, claim) else { return bind(volume, claim) }
            return markPending(claim) + [
                .event(claim, warning: true, "VolumeMismatch", mismatchMessage(volume, problem))
            ]
        }
        let text = "volume \(Go.quote(volume.name)) already bound to a different claim."
        return markPending(claim) + [.event(claim, warning: true, "FailedBinding", text)]
    }

    /// A claim that was bound either keeps its volume or becomes Lost.
    private static func checkBoundClaim(_ inputs: ClaimInputs) -> [Change] {
        let claim = inputs.claim
        if claim["spec", "volumeName"]?.string?.isEmpty ?? true {
            return markLost(
                claim, "ClaimLost", "Bound claim has lost reference to PersistentVolume. Data on the volume is lost!")
        }
        guard let volume = inputs.namedVolume else {
            return markLost(
                claim, "ClaimLost", "Bound claim has lost its PersistentVolume. Data on the volume is lost!")
        }
        if volume["spec", "claimRef"] == nil || VolumeMatch.isReserved(volume, for: claim) {
            return bind(volume, claim) + VolumeExpansion.changes(volume, claim)
        }
        let text = "Two claims are bound to the same volume, this one is bound incorrectly"
        return markLost(claim, "ClaimMisbound", text)
    }

    private static func markLost(_ claim: JSON, _ reason: String, _ message: String) -> [Change] {
        if claim["status", "phase"] == "Lost" { return [] }
        var changed = claim
        changed["status"] = ["phase": "Lost"]
        return [.updateStatus(.persistentVolumeClaims, changed), .event(claim, warning: true, reason, message)]
    }

    private static func markPending(_ claim: JSON) -> [Change] {
        if claim["status", "phase"] == "Pending" { return [] }
        var changed = claim
        changed["status", "phase"] = "Pending"
        return [.updateStatus(.persistentVolumeClaims, changed)]
    }

    /// The writes that are still needed to bind both sides; none once they are bound.
    static func bind(_ volume: JSON, _ claim: JSON) -> [Change] { bindVolume(volume, claim) + bindClaim(claim, volume) }

    private static func bindVolume(_ volume: JSON, _ claim: JSON) -> [Change] {
        var changes: [Change] = []
        var changed = volume
        if volume["spec", "claimRef", "uid"]?.string != claim.uid {
            if volume["spec", "claimRef"] == nil {
                changed["metadata", "annotations", boundByControllerAnnotation] = "yes"
            }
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

    private static func bindClaim(_ claim: JSON, _ volume: JSON) -> [Change] {
        var changes: [Change] = []
        var changed = claim
        if claim["spec", "volumeName"]?.string != volume.name || claim.annotations[bindCompletedAnnotation] == nil {
            if claim["spec", "volumeName"]?.string?.isEmpty ?? true {
                changed["spec", "volumeName"] = .string(volume.name)
                changed["metadata", "annotations", boundByControllerAnnotation] = "yes"
            }
            changed["metadata", "annotations", bindCompletedAnnotation] = "yes"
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

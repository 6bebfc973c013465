// Create, update and delete rules of Pods: what the server sets on a new pod, the few fields that an update may change,
// and the grace period of a deletion. Binding is in `Pod+Binding.swift`.
import API
import KVCore
import Objects

struct PodKind: StoredKind {
    var hasStatus: Bool { true }
    var hasGeneration: Bool { true }
    var deleteReturnsObject: Bool { true }

    func prepareNewObject(_ write: inout WriteRequest) {
        write.object.modify("spec") { GatedFields.drop(&$0, old: nil) }
        // Expand `matchLabelKeys` and `mismatchLabelKeys` into the label selectors of the pod's terms.
        MatchLabelKeys.merge(into: &write.object)
        write.warnings += AppArmorAnnotation.copyToFields(&write.object)
        var status: JSON = [
            "phase": "Pending", "qosClass": .string(QualityOfService.of(write.object["spec"]).rawValue)
        ]
        if !(write.object["spec", "schedulingGates"]?.elements ?? []).isEmpty {
            status["conditions"] = [
                [
                    "type": "PodScheduled", "status": "False", "reason": "SchedulingGated",
                    "message": "Scheduling is blocked due to non-empty scheduling gates",
                    "lastProbeTime": nil, "lastTransitionTime": .string(Timestamp.text(write.now))
                ]
            ]
        }
        write.object["status"] = status
    }

    func prepareUpdatedObject(_ write: inout WriteRequest, old: JSON, subresource: String) {
        switch subresource {
        case "status":
            write.object.setValue(old["metadata", "ownerReferences"], at: ["metadata", "ownerReferences"])
            if write.object["status", "qosClass"] == nil {
                write.object["status", "qosClass"] = old["status", "qosClass"]
            }
            keepObservedGenerations(&write.object, old)
            GatedFields.dropFromStatus(&write.object, old: old)
        case "ephemeralcontainers":
            restoreSpec(&write.object, old, except: "ephemeralContainers")
        case "resize":
            restoreSpecExceptResources(&write.object, old)
        case "":
            write.object.modify("spec") { GatedFields.drop(&$0, old: old["spec"]) }
        default: break
        }
    }

    /// Keeps the `observedGeneration` of the status and of its conditions where a client omits it. Conditions of one
    /// type are paired in their order.
    private func keepObservedGenerations(_ pod: inout JSON, _ old: JSON) {
        func keep(_ part: inout JSON, _ stored: JSON?) {
            guard (part["observedGeneration"]?.int ?? 0) == 0, let generation = stored?["observedGeneration"] else {
                return
            }
            part["observedGeneration"] = generation
        }
        let conditions: [JSON] = old["status", "conditions"]?.elements ?? []
        var unpaired: [String: [JSON]] = Dictionary(grouping: conditions.reversed()) { $0[text: "type"] }
        pod.modify("status") { (status: inout JSON) in
            keep(&status, old["status"])
            status.editElements("conditions") { (condition: inout JSON) in
                let stored: JSON? = unpaired[condition[text: "type"]]?.popLast()
                keep(&condition, stored)
            }
        }
    }

    private func restoreSpec(_ object: inout JSON, _ old: JSON, except field: String) {
        let value = object["spec", field]
        object["spec"] = old["spec"]
        object["spec", field] = value
    }

    /// Restores the whole old spec except for `resources` and `resizePolicy`, which a resize may change. If the list of
    /// containers differs, the spec is left as it is, so that validation rejects it.
    private func restoreSpecExceptResources(_ object: inout JSON, _ old: JSON) {
        let newSpec = object["spec"] ?? [:]
        let oldSpec = old["spec"] ?? [:]
        var spec = oldSpec
        for list in ["containers", "initContainers"] where newSpec[list] != oldSpec[list] {
            var containers = oldSpec[list: list]
            let names = newSpec[list: list].map { $0["name"] }
            guard names == containers.map({ $0["name"] }) else { return }
            for (i, new) in newSpec[list: list].enumerated() {
                for field in ["resources", "resizePolicy"] { containers[i][field] = new[field] }
            }
            spec[list] = .array(containers)
        }
        spec["resources"] = newSpec["resources"]
        object["spec"] = spec
    }

    /// Whether the spec has changed. Binding the pod to a node does not count as a change.
    func changesGeneration(_ new: JSON, _ old: JSON) -> Bool {
        var oldSpec = old["spec"] ?? [:]
        if (oldSpec["nodeName"]?.string ?? "").isEmpty { oldSpec["nodeName"] = new["spec", "nodeName"] }
        return (new["spec"] ?? [:]) != oldSpec
    }

    func check(_ object: JSON, _ issues: inout Issues) {
        let spec = object["spec"] ?? [:]
        PodSpecValidation.validatePod(object, &issues)
        if !spec[list: "ephemeralContainers"].isEmpty {
            issues.forbidden("spec.ephemeralContainers", "cannot be set on create")
        }
        if !spec[text: "nodeName"].isEmpty && !spec[list: "schedulingGates"].isEmpty {
            issues.forbidden("spec.nodeName", "cannot be set until all schedulingGates have been cleared")
        }
        PodAnnotationValidation.validateProfilesMatchFields(object, at: "spec", &issues)
    }

    func checkUpdate(_ new: JSON, _ old: JSON, subresource: String, _ issues: inout Issues) {
        switch subresource {
        case "": PodUpdateValidation.check(new, old, &issues)
        case "ephemeralcontainers": validateEphemeralContainersUpdate(new, old, &issues)
        case "resize": ResizeValidation.check(new, old, &issues)
        case "status": PodStatusValidation.check(new, old, &issues)
        default: break
        }
    }

    private func validateEphemeralContainersUpdate(_ new: JSON, _ old: JSON, _ issues: inout Issues) {
        // This annotation marks the mirror pod of a static pod.
        if old.annotations[ComponentPod.mirror] != nil {
            return issues.forbidden(.root, "static pods do not support ephemeral containers")
        }
        PodUpdateValidation.validateUpdatedPod(new, old, &issues)
        PodUpdateValidation.validateAnnotationsUpdate(new, old, &issues)
        let newContainers = new["spec", "ephemeralContainers"]?.elements ?? []
        for container in old["spec", "ephemeralContainers"]?.elements ?? [] {
            let name = Go.quote(container["name"]?.string ?? "")
            guard let newContainer = newContainers.first(where: { $0["name"] == container["name"] }) else {
                issues.forbidden(
                    "spec.ephemeralContainers", "existing ephemeral containers \(name) may not be removed\n")
                continue
            }
            if newContainer != container {
                issues.forbidden(
                    "spec.ephemeralContainers", "existing ephemeral containers \(name) may not be changed\n")
            }
        }
    }

    func graceSeconds(_ object: JSON, requested: Int?) -> Int {
        let spec = object["spec"] ?? [:]
        let phase = object["status", "phase"]?.string ?? ""
        if (spec["nodeName"]?.string ?? "").isEmpty || phase == "Succeeded" || phase == "Failed" { return 0 }
        let period = requested ?? Int(clamping: spec["terminationGracePeriodSeconds"]?.int ?? 30)
        // As in Kubernetes, a negative period counts as one second.
        return period < 0 ? 1 : period
    }

    func warnings(_ write: WriteRequest) -> [String] {
        if write.old != nil { return [] }
        return PodWarnings.forName(write, use: "the Pod's hostname") + PodWarnings.forPod(write.object, at: .root)
    }

    func statusWarnings(_ object: JSON) -> [String] { PodStatusValidation.warnings(object) }
}

// Validation of the subresource `pods/resize`, which may change only the CPU and memory of containers.
import API
import Objects

enum ResizeValidation {
    static func check(_ new: JSON, _ old: JSON, _ issues: inout Issues) {
        PodUpdateValidation.validateUpdatedPod(new, old, &issues)
        // The next two errors replace all others.
        // The annotation `ComponentPod.mirror` marks the mirror pod of a static pod.
        if old.annotations[ComponentPod.mirror] != nil {
            issues = Issues()
            return issues.forbidden(.root, "static pods cannot be resized")
        }
        if old["spec", "os", "name"] == "windows" {
            issues = Issues()
            return issues.forbidden(.root, "windows pods cannot be resized")
        }
        let qosClass = QualityOfService.of(old["spec"])
        if QualityOfService.of(new["spec"]) != qosClass {
            issues.invalid("spec", .string(qosClass.rawValue), "Pod QOS Class may not change as a result of resizing")
        }
        // A kubelet that can resize reports the resources of each running container.
        let running: JSON? = old["status", "containerStatuses"]?.elements.first { $0["state"]?.has("running") == true }
        if running?.has("resources") == false {
            issues.forbidden("spec", "Pod running on node without support for resize")
        }
        validatePodLevelResources(new["spec", "resources"], old["spec", "resources"], &issues)
        for list in ["initContainers", "containers"] {
            validateContainers(new["spec"]?[list: list] ?? [], old["spec"]?[list: list] ?? [], list, &issues)
        }
    }

    private static func validatePodLevelResources(_ new: JSON?, _ old: JSON?, _ issues: inout Issues) {
        if new == old { return }
        let path: FieldPath = "spec.resources"
        guard let new, !new.isNull else { return issues.forbidden(path, "pod-level resources cannot be removed") }
        let old: JSON = old ?? [:]
        for list in ["requests", "limits"] where removesResource(new[list], old[list]) {
            issues.forbidden(path[list], "pod-level resource \(list) cannot be removed")
        }
        if immutableAmounts(new) != immutableAmounts(old) {
            issues.forbidden("spec", "only cpu and memory resources are mutable at pod-level")
        }
    }

    /// `list` is the name of the field: `containers` or `initContainers`.
    private static func validateContainers(_ new: [JSON], _ old: [JSON], _ list: String, _ issues: inout Issues) {
        let path = FieldPath("spec")[list]
        guard new.count == old.count else {
            return issues.forbidden(path, "\(list) may not be added or removed on resize")
        }
        for (i, container) in new.enumerated() {
            if container["name"] != old[i]["name"] {
                issues.forbidden(path[i]["name"], "\(list) may not be renamed or reordered on resize")
                continue
            }
            let (newResources, oldResources) = (container["resources"] ?? [:], old[i]["resources"] ?? [:])
            for list in ["requests", "limits"] where removesResource(newResources[list], oldResources[list]) {
                issues.forbidden(path[i]["resources"][list], "resource \(list) cannot be removed")
            }
            if immutableAmounts(newResources) != immutableAmounts(oldResources)
                || container["resizePolicy"] != old[i]["resizePolicy"]
                || newResources["claims"] != oldResources["claims"]
            {
                if list == "containers" {
                    issues.forbidden("spec", "only cpu and memory resources are mutable")
                } else {
                    issues.forbidden(
                        path[i], "only cpu and memory resources for init or sidecar containers are mutable")
                }
            }
            let restartsOnResize = container[list: "resizePolicy"].contains {
                $0["restartPolicy"] == "RestartContainer"
            }
            if list == "initContainers" && newResources != oldResources && container["restartPolicy"] != "Always"
                && restartsOnResize
            {
                let detail = "non-sidecar init containers with a resize policy of RestartContainer cannot be resized"
                issues.forbidden(path[i], detail)
            }
        }
    }

    /// Whether the old requests or limits name a resource that the new ones lack.
    private static func removesResource(_ new: JSON?, _ old: JSON?) -> Bool {
        (old?.object?.keys ?? []).contains { new?[$0] == nil }
    }

    /// The requests and limits that a resize cannot change.
    private static func immutableAmounts(_ resources: JSON) -> [String: JSON] {
        var amounts: [String: JSON] = [:]
        for list in ["requests", "limits"] {
            for entry in resources[list]?.object ?? [:] where !["cpu", "memory"].contains(entry.key) {
                amounts["\(list)/\(entry.key)"] = entry.value
            }
        }
        return amounts
    }
}

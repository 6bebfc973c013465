// Validation of the subresource `pods/resize`, which may change only the CPU and memory of containers.
import API
import Objects

enum ResizeValidation {
    static func check(_ new: JSON, _ old: JSON, _ issues: inout Issues) {
        PodUpdateValidation.whole(new, old, &issues)
        if old.annotations[ComponentPod.mirror] != nil {
            issues = Issues()
            return issues.forbidden(.root, "static pods cannot be resized")
        }
        if old["spec", "os", "name"] == "windows" {
            issues = Issues()
            return issues.forbidden(.root, "windows pods cannot be resized")
        }
        let quality = QualityOfService.of(old["spec"])
        if QualityOfService.of(new["spec"]) != quality {
            issues.invalid("spec", .string(quality.rawValue), "Pod QOS Class may not change as a result of resizing")
        }
        whole(new["spec", "resources"], old["spec", "resources"], &issues)
        for list in ["initContainers", "containers"] {
            containers(new["spec"]?[list: list] ?? [], old["spec"]?[list: list] ?? [], list, &issues)
        }
    }

    private static func whole(_ new: JSON?, _ old: JSON?, _ issues: inout Issues) {
        guard let old, !old.isNull else { return }
        let path: FieldPath = "spec.resources"
        guard let new, !new.isNull else {
            return issues.forbidden(path, "pod-level resources cannot be removed")
        }
        for (list, what) in [("requests", "requests"), ("limits", "limits")] where isLess(new[list], old[list]) {
            issues.forbidden(path[list], "pod-level resource \(what) cannot be removed")
        }
        if fixed(new) != fixed(old) {
            issues.forbidden("spec", "only cpu and memory resources are mutable at pod-level")
        }
    }

    private static func containers(_ new: [JSON], _ old: [JSON], _ list: String, _ issues: inout Issues) {
        let path = FieldPath("spec")[list]
        guard new.count == old.count else {
            return issues.forbidden(path, "\(list) may not be added or removed on resize")
        }
        for (i, container) in new.enumerated() {
            if container["name"] != old[i]["name"] {
                issues.forbidden(path[i]["name"], "\(list) may not be renamed or reordered on resize")
                continue
            }
            let (wanted, had) = (container["resources"] ?? [:], old[i]["resources"] ?? [:])
            for (list, what) in [("requests", "requests"), ("limits", "limits")] where isLess(wanted[list], had[list]) {
                issues.forbidden(path[i]["resources"][list], "resource \(what) cannot be removed")
            }
            if fixed(wanted) != fixed(had) {
                issues.forbidden("spec", "only cpu and memory resources are mutable")
            }
            let restarts = container[list: "resizePolicy"].contains { $0["restartPolicy"] == "RestartContainer" }
            if list == "initContainers" && wanted != had && container["restartPolicy"] != "Always" && restarts {
                let text = "non-sidecar init containers with a resize policy of RestartContainer cannot be resized"
                issues.forbidden(path[i], text)
            }
        }
    }

    private static func isLess(_ new: JSON?, _ old: JSON?) -> Bool {
        (old?.object?.keys ?? []).contains { new?[$0] == nil }
    }

    /// The requests and limits that a resize cannot change.
    private static func fixed(_ resources: JSON) -> [String: JSON] {
        var rest: [String: JSON] = [:]
        for list in ["requests", "limits"] {
            for member in resources[list]?.object ?? [:] where !["cpu", "memory"].contains(member.key) {
                rest["\(list)/\(member.key)"] = member.value
            }
        }
        return rest
    }
}

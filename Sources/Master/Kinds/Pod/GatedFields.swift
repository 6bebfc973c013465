// Drops pod fields whose Kubernetes feature gate is off by default. A new object loses them; an object that already has
// them keeps them. Remove a field from this list when Tern implements it.
import API
import Objects

enum GatedFields {
    /// Removes the gated fields from a pod's spec, unless the stored spec `old` already has them.
    static func drop(_ spec: inout JSON, old: JSON?) {
        if spec["schedulingGroup"] != nil && old?["schedulingGroup"] == nil { spec["schedulingGroup"] = .none }
    }

    /// Removes the gated fields from a pod's status, unless the stored pod has them.
    static func dropFromStatus(_ pod: inout JSON, old: JSON) {
        let claims: String = "nodeAllocatableResourceClaimStatuses"
        if pod["status", claims] != nil && old["status", claims] == nil { pod["status", claims] = JSON?.none }
        guard hasVolumeStatus(pod), !hasVolumeStatus(old) else { return }
        pod.modify("status") { (status: inout JSON) in
            for (list, _) in PodStatusValidation.containerLists {
                status.editElements(list) { (container: inout JSON) in
                    container.editElements("volumeMounts") { $0["volumeStatus"] = JSON?.none }
                }
            }
        }
    }

    private static func hasVolumeStatus(_ pod: JSON) -> Bool {
        for (list, _) in PodStatusValidation.containerLists {
            for container in pod["status", list]?.elements ?? [] {
                if container[list: "volumeMounts"].contains(where: { $0.has("volumeStatus") }) { return true }
            }
        }
        return false
    }

    /// Drops the gated fields from the pod template of a workload.
    static func dropFromTemplate(_ object: inout JSON, old: JSON?) {
        drop(&object, at: ["spec", "template", "spec"], old: old)
    }

    /// Drops the gated fields from the pod spec at `path`, if there is one.
    static func drop(_ object: inout JSON, at path: [String], old: JSON?) {
        guard var spec = object.value(at: path) else { return }
        drop(&spec, old: old?.value(at: path))
        object.setValue(spec, at: path)
    }
}

// Drops pod fields whose Kubernetes feature gate is off by default. A new object loses them; an object that already has
// them keeps them. Remove a field from this list when Tern implements it.
import API

enum GatedFields {
    /// Removes the gated fields from a pod's spec, unless the stored spec `old` already has them.
    static func drop(_ spec: inout JSON, old: JSON?) {
        if spec["schedulingGroup"] != nil && old?["schedulingGroup"] == nil { spec["schedulingGroup"] = .none }
    }

    /// Drops the gated fields from the pod template of a workload.
    static func dropFromTemplate(_ object: inout JSON, old: JSON?) {
        guard object["spec", "template", "spec"] != nil else { return }
        object.modify("spec") { spec in
            spec.modify("template") { template in
                template.modify("spec") { drop(&$0, old: old?["spec", "template", "spec"]) }
            }
        }
    }
}

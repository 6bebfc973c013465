// `pods/binding`: applies the posted Binding to the pod. The API server reads the pod, calls this and writes what
// it returns in one guarded transaction.
import API

package enum PodBinding {
    private static let resource = GroupVersionResource("", "v1", "pods/binding")

    /// Returns the pod assigned to the node that the Binding names. `node` is that Node, or nil if it does not exist.
    package static func bound(_ pod: JSON, by binding: JSON, node: JSON?, now: Double) throws(StatusError) -> JSON {
        let target = binding["target", "name"]?.string ?? ""
        try check(pod, binding: binding)
        var pod = pod
        pod["spec", "nodeName"] = .string(target)
        for (key, value) in binding.annotations.sorted(by: { $0.key < $1.key }) {
            pod["metadata", "annotations", key] = .string(value)
        }
        for (key, value) in binding.labels.sorted(by: { $0.key < $1.key }) {
            pod["metadata", "labels", key] = .string(value)
        }
        // Give the pod the node's zone and region labels.
        TopologyLabels.copy(from: node, to: &pod)
        pod.setValue(nil, at: ["status", "nominatedNodeName"])
        setScheduled(&pod, now: now)
        return pod
    }

    /// Throws unless the Binding of the pod `name` names a node. Call it before `bound`.
    package static func checkTarget(of binding: JSON, name: String) throws(StatusError) {
        let kind = GroupVersionKind("", "v1", "Binding")
        if (binding["target", "name"]?.string ?? "").isEmpty {
            throw Status.invalid(
                kind, name,
                [StatusCause(reason: "FieldValueRequired", message: "Required value", field: "target.name")])
        }
        let targetKind = binding["target", "kind"]?.string ?? ""
        if !targetKind.isEmpty && targetKind != "Node" {
            let message = "Unsupported value: \(Go.quote(targetKind)): supported values: \"Node\", \"<empty>\""
            throw Status.invalid(
                kind, name, [StatusCause(reason: "FieldValueNotSupported", message: message, field: "target.kind")])
        }
    }

    private static func check(_ pod: JSON, binding: JSON) throws(StatusError) {
        if !binding.uid.isEmpty && binding.uid != pod.uid {
            let detail = "Precondition failed: UID in precondition: \(binding.uid), UID in object meta: \(pod.uid)"
            throw Status.conflict(resource, pod.name, detail)
        }
        if pod.isBeingDeleted {
            throw Status.conflict(resource, pod.name, "pod \(pod.name) is being deleted, cannot be assigned to a host")
        }
        if let node = pod["spec", "nodeName"]?.string, !node.isEmpty {
            throw Status.conflict(resource, pod.name, "pod \(pod.name) is already assigned to node \(Go.quote(node))")
        }
        if !(pod["spec", "schedulingGates"]?.elements ?? []).isEmpty {
            throw Status.conflict(resource, pod.name, "pod \(pod.name) has non-empty .spec.schedulingGates")
        }
    }

    private static func setScheduled(_ pod: inout JSON, now: Double) {
        let condition: JSON = [
            "type": "PodScheduled", "status": "True", "lastProbeTime": nil,
            "lastTransitionTime": .string(Timestamp.text(now))
        ]
        var conditions = pod["status", "conditions"]?.elements ?? []
        conditions.removeAll { $0["type"]?.string == "PodScheduled" }
        pod["status", "conditions"] = .array(conditions + [condition])
    }
}

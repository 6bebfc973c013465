// Creates the claims of a pod's generic ephemeral volumes (`volumes[].ephemeral`). The pod owns them, so they are
// deleted with it. No I/O.

import API

enum EphemeralClaimPlan {
    /// `existing` holds the pod's ephemeral claims that already exist, by name.
    static func changes(_ pod: JSON, existing: [String: JSON]) -> [Change] {
        if pod.isBeingDeleted { return [] }
        return (pod["spec", "volumes"]?.elements ?? []).flatMap { volume -> [Change] in
            guard let template = volume["ephemeral", "volumeClaimTemplate"] else { return [] }
            let name = "\(pod.name)-\(volume["name"]?.string ?? "")"
            guard let existingClaim = existing[name] else {
                return [.create(.persistentVolumeClaims, claim(name, template, pod))]
            }
            if existingClaim.controllerReference?["uid"]?.string == pod.uid { return [] }
            let text =
                "PVC \(pod.namespace)/\(name) was not created for pod \(pod.namespace)/\(pod.name) (pod is not owner)"
            return [.event(pod, warning: true, "FailedBinding", text), .requeue(milliseconds: 15_000)]
        }
    }

    private static func claim(_ name: String, _ template: JSON, _ pod: JSON) -> JSON {
        var metadata: JSON = ["name": .string(name), "namespace": .string(pod.namespace)]
        for member in ["labels", "annotations"] { metadata[member] = template["metadata", member] }
        metadata["ownerReferences"] = [pod.controllerReference(GroupVersionKind("", "v1", "Pod"))]
        return [
            "apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": metadata, "spec": template["spec"] ?? [:]
        ]
    }
}

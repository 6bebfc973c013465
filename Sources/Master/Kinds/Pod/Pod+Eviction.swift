// `pods/eviction`: the condition that an eviction sets on the pod before it is deleted. No I/O.
import API

package enum PodEviction {
    /// Whether the pod never ran, has ended, or is being deleted already, so that the eviction disrupts nothing.
    package static func isNotDisruptive(_ pod: JSON) -> Bool {
        pod.isBeingDeleted || ["Succeeded", "Failed", "Pending"].contains(pod["status", "phase"]?.string ?? "")
    }

    /// Returns the pod with the `DisruptionTarget` condition, which tells controllers that it was evicted.
    package static func marked(_ pod: JSON, now: Double) -> JSON {
        let condition: JSON = [
            "type": "DisruptionTarget", "status": "True", "lastProbeTime": nil,
            "lastTransitionTime": .string(Timestamp.text(now)), "reason": "EvictionByEvictionAPI",
            "message": "Eviction API: evicting"
        ]
        var conditions = pod["status", "conditions"]?.elements ?? []
        let isMarked: Bool = conditions.contains { $0["reason"] == condition["reason"] && $0["status"] == "True" }
        if isMarked { return pod }
        conditions.removeAll { $0["type"] == "DisruptionTarget" }
        var pod = pod
        pod["status", "conditions"] = .array(conditions + [condition])
        return pod
    }
}

// The state of a replica that was evicted from an unreachable node. It no longer counts for quotas, and a node that
// comes back lets it run until its replacement is ready. It is a condition, because users cannot write a pod's status.
package enum Replacement: String, Sendable {
    case awaited = "False"
    case ready = "True"

    package static let conditionType: String = "tern.local/Replaced"

    /// nil for any other pod.
    package init?(of pod: JSON) {
        guard pod.isBeingDeleted, let conditions = pod["status", "conditions"]?.elements,
            conditions.contains(where: { $0["type"] == "DisruptionTarget" && $0["status"] == "True" }),
            let status = conditions.first(where: { $0["type"]?.string == Self.conditionType })?["status"]?.string
        else { return nil }
        self.init(rawValue: status)
    }

    package var condition: JSON { ["type": .string(Self.conditionType), "status": .string(rawValue)] }
}

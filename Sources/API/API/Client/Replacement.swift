// The state of a replica that is to leave its node: in a drain, at a shutdown, or because the node is unreachable. Its
// controller starts another replica beside it, and it counts for no quota. It is a condition, because users cannot write
// a pod's status.
package enum Replacement: String, Sendable {
    case awaited = "False"
    /// The pod may end: its replacement is ready, or none can start before it has ended.
    case ready = "True"

    package static let conditionType: String = "tern.local/Replaced"
    /// The reason of a pod that its kubelet has ended for a shutdown.
    package static let shutdownReason: String = "Terminated"

    /// nil for any other pod.
    package init?(of pod: JSON) {
        guard let status = Self.condition(of: pod)?["status"]?.string else { return nil }
        self.init(rawValue: status)
    }

    package static func condition(of pod: JSON) -> JSON? {
        pod["status", "conditions"]?.elements.first { $0["type"]?.string == conditionType }
    }

    /// Whether the pod's controller answers the condition.
    package static func applies(to pod: JSON) -> Bool {
        ["ReplicaSet", "ReplicationController"].contains(pod.controllerReference?["kind"]?.string)
    }

    package var condition: JSON { ["type": .string(Self.conditionType), "status": .string(rawValue)] }
}

extension ObjectClient {
    /// Makes the controller of a running replica start another one beside it. The request lapses after some minutes.
    package func askForReplacement(of pod: JSON) async throws(StatusError) {
        var condition = Replacement.awaited.condition
        condition["lastTransitionTime"] = .string(Timestamp.text(Timestamp.nowSeconds()))
        // The controllers give a reason if they have asked themselves, and then answer nobody.
        condition["reason"] = .null
        _ = try await patch(
            .pods, namespace: pod.namespace, name: pod.name, subresource: "status", type: .strategic,
            ["metadata": ["uid": .string(pod.uid)], "status": ["conditions": [condition]]])
    }
}

// The state of a replica that is to leave its node: in a drain, at a shutdown, or because the node is lost. Its
// controller starts a replacement beside it, which uses the same quota. It is a condition, because users cannot write a
// pod's status.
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

    /// On a replacement, it names the pod for which it was started, and then the original of that pod.
    package static let annotation: String = "tern.local/replaces"
    /// A replacement may get a replacement too, but that one gets none.
    package static let depthMax: Int = 2

    /// The names of the pods that this one was started for, the nearest first. When they have ended, it is an ordinary
    /// replica.
    package static func originals(of pod: JSON) -> [String] {
        let names: String? = pod["metadata", "annotations", annotation]?.string
        return names?.split(separator: ",").prefix(depthMax).map(String.init) ?? []
    }

    /// The quota that `pod` need not be charged, because it is the replacement of `original`. Both count as objects.
    package static func quota(lentBy original: JSON, to pod: JSON, now: Double) -> [String: Quantity] {
        guard Replacement(of: original) != nil, applies(to: pod),
            original.controllerReference?["uid"] == pod.controllerReference?["uid"]
        else { return [:] }
        return QuotaUsage.of(original, .pods, now: now).filter { $0.key != QuotaUsage.countName(.pods) }
    }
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

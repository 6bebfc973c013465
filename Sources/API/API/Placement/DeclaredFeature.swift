// The abilities that a kubelet declares in its Node's `status.declaredFeatures`. The scheduler and admission use them
// to keep a pod, or a resize, from a node that would ignore a part of it. No I/O.

package enum DeclaredFeature: String, Sendable, CaseIterable {
    // Sorted, as a Node's status must list them.
    case podResize = "InPlacePodLevelResourcesVerticalScaling"
    case initContainerResize = "InPlacePodVerticalScalingInitContainers"
    case restartOfAllContainers = "RestartAllContainersOnContainerExits"

    /// The features of a Node. A simulated node declares none and has them all.
    package static func declared(by node: JSON) -> Set<DeclaredFeature> {
        guard let names = node["status", "declaredFeatures"]?.array else {
            return node.isStockNode ? [] : Set(allCases)
        }
        return Set(names.compactMap { DeclaredFeature(rawValue: $0.string ?? "") })
    }

    /// The features that a node needs to run a pod with this spec.
    package static func needed(toRun spec: JSON) -> Set<DeclaredFeature> {
        let restartsAll: Bool = ["initContainers", "containers"].contains { list in
            spec[list]?.elements.contains { container in
                container["restartPolicyRules"]?.elements.contains { $0["action"] == "RestartAllContainers" } == true
            } == true
        }
        return restartsAll ? [.restartOfAllContainers] : []
    }

    /// The features that a pod's node needs to follow this change of the spec.
    package static func needed(toChange old: JSON, into new: JSON) -> [DeclaredFeature] {
        let resizesInit: Bool = zip(old["initContainers"]?.elements ?? [], new["initContainers"]?.elements ?? [])
            .contains { $0["restartPolicy"] != "Always" && $0["resources"] != $1["resources"] }
        return (old["resources"] != new["resources"] ? [.podResize] : []) + (resizesInit ? [.initContainerResize] : [])
    }
}

// How the scheduler ranks nodes for the pods of one `schedulerName`. The defaults are those of kube-scheduler.

import API

/// The plugins that score nodes, by their names in a KubeSchedulerConfiguration.
enum ScorePlugin: String, Sendable, CaseIterable {
    case resources = "NodeResourcesFit", balance = "NodeResourcesBalancedAllocation", taints = "TaintToleration"
    case nodeAffinity = "NodeAffinity", spread = "PodTopologySpread", podAffinity = "InterPodAffinity"
    case images = "ImageLocality", devices = "DynamicResources"

    var defaultWeight: Int64 {
        switch self {
        case .resources, .balance, .images: 1
        case .nodeAffinity, .spread, .podAffinity, .devices: 2
        case .taints: 3
        }
    }
}

/// One profile. It is a class because each pod refers to it.
final class SchedulerProfile: Sendable {
    private let weights: [ScorePlugin: Int64]
    /// Nil for the default: the least allocated CPU and memory.
    let resources: ResourceScoring?
    /// The spread constraints, without selectors, of pods that have none; nil for the built-in ones.
    let defaultSpread: [JSON]?

    init(weights: [ScorePlugin: Int64] = [:], resources: ResourceScoring? = nil, defaultSpread: [JSON]? = nil) {
        (self.weights, self.resources, self.defaultSpread) = (weights, resources, defaultSpread)
    }

    /// 0 for a plugin that is disabled.
    func weight(_ plugin: ScorePlugin) -> Int64 { weights[plugin] ?? plugin.defaultWeight }

    static let spreadingOwners: Set<String> = ["ReplicaSet", "ReplicationController", "StatefulSet"]
    /// The labels in which the pods of one StatefulSet differ.
    private static let ownLabels: Set<String> = [
        "statefulset.kubernetes.io/pod-name", "apps.kubernetes.io/pod-index", "controller-revision-hash"
    ]

    /// The pod's spec with the default constraints, which select the pods that have its template's labels.
    func specWithDefaults(of pod: JSON) -> JSON {
        var spec: JSON = pod["spec"] ?? .null
        guard let defaultSpread, spec["topologySpreadConstraints"]?.elements.isEmpty ?? true,
            Self.spreadingOwners.contains(pod.controllerReference?.kind ?? "")
        else { return spec }
        let labels = JSON(pod.labels.filter { !Self.ownLabels.contains($0.key) })
        spec["topologySpreadConstraints"] = .array(
            defaultSpread.map { constraint in
                var constraint: JSON = constraint
                constraint["labelSelector"] = ["matchLabels": labels]
                return constraint
            })
        return spec
    }
}

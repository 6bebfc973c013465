// The QoS class of a pod. The API server writes it into the status of a new pod; the kubelet derives cgroups, CPU
// shares and the eviction order from it. The rule is upstream's (helper/qos). Pure.

package enum QualityOfService: String, Sendable {
    case guaranteed = "Guaranteed"
    case burstable = "Burstable"
    case bestEffort = "BestEffort"

    /// The class in the pod's status, or else the one that follows from its spec.
    package static func of(pod: JSON) -> QualityOfService {
        pod["status", "qosClass"]?.string.flatMap(QualityOfService.init) ?? of(pod["spec"])
    }

    /// The class that follows from a pod's spec. A request of 0 counts as none.
    package static func of(_ spec: JSON?) -> QualityOfService {
        var (requests, limits) = (ResourceAmounts(), ResourceAmounts())
        var allHaveLimits = true
        for resources in resourceRequirements(of: spec) {
            let limit = positiveAmounts(resources?["limits"])
            if limit.cpu == nil || limit.memory == nil { allHaveLimits = false }
            limits.add(limit)
            requests.add(positiveAmounts(resources?["requests"]))
        }
        if requests == ResourceAmounts() && limits == ResourceAmounts() { return .bestEffort }
        return allHaveLimits && requests == limits ? .guaranteed : .burstable
    }

    /// The `resources` that decide the class: the pod's own if present (even if empty), or else all containers'.
    private static func resourceRequirements(of spec: JSON?) -> [JSON?] {
        if let podLevel = spec?["resources"], !podLevel.isNull { return [podLevel] }
        return ["containers", "initContainers"].flatMap { spec?[$0]?.elements ?? [] }.map { $0["resources"] }
    }

    /// The CPU and memory amounts of a list, each only if it is above 0.
    private static func positiveAmounts(_ list: JSON?) -> ResourceAmounts {
        var amounts = ResourceAmounts()
        if let cpu = Quantity(list?["cpu"]), cpu > .zero { amounts.cpu = cpu }
        if let memory = Quantity(list?["memory"]), memory > .zero { amounts.memory = memory }
        return amounts
    }
}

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
        var isLimited = true
        for resources in lists(of: spec) {
            let limit = positive(resources?["limits"])
            if limit.cpu == nil || limit.memory == nil { isLimited = false }
            limits.add(limit)
            requests.add(positive(resources?["requests"]))
        }
        if requests == ResourceAmounts() && limits == ResourceAmounts() { return .bestEffort }
        return isLimited && requests == limits ? .guaranteed : .burstable
    }

    /// The `resources` that decide the class: the pod-level ones if there are any, or else those of all containers.
    private static func lists(of spec: JSON?) -> [JSON?] {
        if let own = spec?["resources"], !own.isNull { return [own] }
        return ["containers", "initContainers"].flatMap { spec?[$0]?.elements ?? [] }.map { $0["resources"] }
    }

    /// The CPU and memory amounts of a list, each only if it is above 0.
    private static func positive(_ list: JSON?) -> ResourceAmounts {
        var amounts = ResourceAmounts()
        if let cpu = Quantity(list?["cpu"]), cpu > .zero { amounts.cpu = cpu }
        if let memory = Quantity(list?["memory"]), memory > .zero { amounts.memory = memory }
        return amounts
    }
}

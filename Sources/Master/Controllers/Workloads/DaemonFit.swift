// Decides which nodes should run a DaemonSet's pod. The pod template is parsed once for all nodes.

import API

struct DaemonFit {
    private let nodeName: String
    private let nodeSelector: [String: String]
    private let terms: [NodeTerm]?
    private let tolerations: [Toleration]

    /// `spec` is the pod template's spec.
    init(_ spec: JSON) {
        nodeName = spec["nodeName"]?.string ?? ""
        nodeSelector = spec["nodeSelector"]?.stringMap ?? [:]
        terms = spec["affinity", "nodeAffinity", "requiredDuringSchedulingIgnoredDuringExecution", "nodeSelectorTerms"]?
            .array?.map(NodeTerm.init)
        tolerations = Self.tolerations(spec).map(Toleration.init)
    }

    /// Whether a pod should run on the node, and whether one that runs there may continue.
    func evaluate(_ node: NodeView) -> (shouldRun: Bool, shouldContinueRunning: Bool) {
        guard nodeName.isEmpty || nodeName == node.name,
            nodeSelector.allSatisfy({ node.labels[$0.key] == $0.value }),
            terms?.contains(where: { $0.matches(name: node.name, labels: node.labels) }) ?? true
        else { return (false, false) }
        let untolerated = node.taints.filter { timedTaint in !tolerations.contains { $0.tolerates(timedTaint.taint) } }
        let shouldRun = !untolerated.contains { $0.taint.effect == "NoSchedule" || $0.taint.effect == "NoExecute" }
        return (shouldRun, !untolerated.contains { $0.taint.effect == "NoExecute" })
    }

    /// The template's tolerations and those that every daemon has.
    static func tolerations(_ spec: JSON) -> [JSON] {
        var own = spec["tolerations"]?.elements ?? []
        var standard = [
            ("not-ready", "NoExecute"), ("unreachable", "NoExecute"), ("disk-pressure", "NoSchedule"),
            ("memory-pressure", "NoSchedule"), ("pid-pressure", "NoSchedule"), ("unschedulable", "NoSchedule")
        ]
        if spec["hostNetwork"]?.bool == true { standard.append(("network-unavailable", "NoSchedule")) }
        for (key, effect) in standard {
            let toleration: JSON = [
                "key": .string("node.kubernetes.io/\(key)"), "operator": "Exists", "effect": .string(effect)
            ]
            // The template's toleration of the same taint loses its time limit: a daemon may have to repair its node.
            let same = own.indices.filter { index in
                ["key", "operator", "effect", "value"].allSatisfy { own[index][$0] ?? "" == toleration[$0] ?? "" }
            }
            for index in same { own[index] = toleration }
            if same.isEmpty { own.append(toleration) }
        }
        return own
    }
}

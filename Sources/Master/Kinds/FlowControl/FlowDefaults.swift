// The default PriorityLevelConfigurations and FlowSchemas, with Kubernetes' names. Two of each are mandatory, and their
// specs cannot be changed.
import API

package enum FlowDefaults {
    private static let group = "flowcontrol.apiserver.k8s.io"
    package static let schemas = GroupVersionResource(group, "v1", "flowschemas")
    package static let levels = GroupVersionResource(group, "v1", "prioritylevelconfigurations")

    /// A priority level that queues requests. Each flow is spread over `handSize` of its queues (shuffle sharding).
    private struct QueuingLevel {
        let name: String
        let shares: Int64
        let lendablePercent: Int64
        let queues: Int64
        let handSize: Int64
    }

    private static let queuingLevels = [
        QueuingLevel(name: "system", shares: 30, lendablePercent: 33, queues: 64, handSize: 6),
        QueuingLevel(name: "node-high", shares: 40, lendablePercent: 25, queues: 64, handSize: 6),
        QueuingLevel(name: "leader-election", shares: 10, lendablePercent: 0, queues: 16, handSize: 4),
        QueuingLevel(name: "workload-high", shares: 40, lendablePercent: 50, queues: 128, handSize: 6),
        QueuingLevel(name: "workload-low", shares: 100, lendablePercent: 90, queues: 128, handSize: 6),
        QueuingLevel(name: "global-default", shares: 20, lendablePercent: 50, queues: 128, handSize: 6)
    ]

    /// All priority levels.
    package static var levelObjects: [JSON] {
        let exempt: JSON = ["type": "Exempt", "exempt": ["nominalConcurrencyShares": 0, "lendablePercent": 0]]
        let catchAll: JSON = [
            "type": "Limited",
            "limited": [
                "nominalConcurrencyShares": 5, "limitResponse": ["type": "Reject"], "lendablePercent": 0
            ]
        ]
        let queuingObjects = queuingLevels.map { level -> JSON in
            let queuing: JSON = ["queues": .int(level.queues), "handSize": .int(level.handSize), "queueLengthLimit": 50]
            let limited: JSON = [
                "nominalConcurrencyShares": .int(level.shares), "limitResponse": ["type": "Queue", "queuing": queuing],
                "lendablePercent": .int(level.lendablePercent)
            ]
            return object("PriorityLevelConfiguration", level.name, ["type": "Limited", "limited": limited])
        }
        return [
            object("PriorityLevelConfiguration", "exempt", exempt),
            object("PriorityLevelConfiguration", "catch-all", catchAll)
        ] + queuingObjects
    }

    private static func object(_ kind: String, _ name: String, _ spec: JSON) -> JSON {
        [
            "kind": .string(kind), "apiVersion": .string("\(group)/v1"),
            "metadata": [
                "name": .string(name), "annotations": ["apf.kubernetes.io/autoupdate-spec": "true"]
            ], "spec": spec
        ]
    }

    /// Rejects a change to the spec of the mandatory objects `exempt` and `catch-all`.
    static func validateMandatorySpec(_ object: JSON, _ issues: inout Issues) {
        guard ["exempt", "catch-all"].contains(object.name) else { return }
        let isLevel = object.kind == "PriorityLevelConfiguration"
        let defaults = isLevel ? levelObjects : schemaObjects
        guard var expectedSpec = defaults.first(where: { $0.name == object.name })?["spec"], var spec = object["spec"]
        else {
            return
        }
        var detail = "spec of '\(object.name)' must equal the fixed value"
        if isLevel && object.name == "exempt" {
            detail = "spec of 'exempt' except the 'spec.exempt' field must equal the fixed value"
            expectedSpec["exempt"] = nil
            spec["exempt"] = nil
        }
        if spec != expectedSpec { issues.invalid("spec", object["spec"], detail) }
    }
}

// Flow schemas.
extension FlowDefaults {
    private static let allUserGroups = ["system:unauthenticated", "system:authenticated"]

    /// `kubeSystemAccounts` adds a subject for all ServiceAccounts in `kube-system`.
    private static func subjects(
        groups: [String] = [], users: [String] = [], kubeSystemAccounts: Bool = false
    ) -> [JSON] {
        groups.map { ["kind": "Group", "group": ["name": .string($0)]] }
            + users.map { ["kind": "User", "user": ["name": .string($0)]] }
            + (kubeSystemAccounts
                ? [["kind": "ServiceAccount", "serviceAccount": ["namespace": "kube-system", "name": "*"]]] : [])
    }

    /// A rule for the resources `names` of an API group, in all namespaces. With `isClusterScoped` it also matches
    /// requests without a namespace.
    private static func resourceRule(
        _ verbs: [String], _ group: String, _ names: [String], isClusterScoped: Bool
    ) -> JSON {
        var rule: JSON = [
            "verbs": .array(verbs.map { .string($0) }), "apiGroups": [.string(group)],
            "resources": .array(names.map { .string($0) })
        ]
        if isClusterScoped { rule["clusterScope"] = true }
        rule["namespaces"] = ["*"]
        return rule
    }

    /// Builds a FlowSchema with one rule. `level` names its priority level, `precedence` is its `matchingPrecedence`,
    /// and `method` its distinguisher. `resources` and `paths` are its resource and non-resource rules; without both,
    /// it matches every request of the subjects.
    private static func schema(
        _ name: String, _ level: String, _ precedence: Int64, by method: String?, _ subjects: [JSON],
        resources: [JSON]? = nil, paths: [JSON]? = nil
    ) -> JSON {
        var rule: JSON = ["subjects": .array(subjects)]
        let matchesEverything = resources == nil && paths == nil
        let resourceRules = matchesEverything ? [resourceRule(["*"], "*", ["*"], isClusterScoped: true)] : resources
        if let resourceRules { rule["resourceRules"] = .array(resourceRules) }
        let nonResourceRules = matchesEverything ? [["verbs": ["*"], "nonResourceURLs": ["*"]]] : paths
        if let nonResourceRules { rule["nonResourceRules"] = .array(nonResourceRules) }
        var spec: JSON = [
            "priorityLevelConfiguration": ["name": .string(level)], "matchingPrecedence": .int(precedence)
        ]
        if let method { spec["distinguisherMethod"] = ["type": .string(method)] }
        spec["rules"] = [rule]
        return object("FlowSchema", name, spec)
    }

    /// All flow schemas.
    package static var schemaObjects: [JSON] {
        let leases = "coordination.k8s.io"
        let probes: JSON = ["verbs": ["get"], "nonResourceURLs": ["/healthz", "/readyz", "/livez"]]
        let managers = ["system:kube-controller-manager", "system:kube-scheduler"]
        return [
            schema("exempt", "exempt", 1, by: nil, subjects(groups: ["system:masters"])),
            schema("probes", "exempt", 2, by: nil, subjects(groups: allUserGroups), paths: [probes]),
            schema(
                "system-leader-election", "leader-election", 100, by: "ByUser",
                subjects(users: managers, kubeSystemAccounts: true),
                resources: [resourceRule(["get", "create", "update"], leases, ["leases"], isClusterScoped: false)]),
            schema(
                "system-node-high", "node-high", 400, by: "ByUser", subjects(groups: ["system:nodes"]),
                resources: [
                    resourceRule(["*"], "", ["nodes", "nodes/status"], isClusterScoped: true),
                    resourceRule(["*"], leases, ["leases"], isClusterScoped: false)
                ]),
            schema("system-nodes", "system", 500, by: "ByUser", subjects(groups: ["system:nodes"])),
            schema(
                "kube-controller-manager", "workload-high", 800, by: "ByNamespace", subjects(users: [managers[0]])),
            schema("kube-scheduler", "workload-high", 800, by: "ByNamespace", subjects(users: [managers[1]])),
            schema(
                "kube-system-service-accounts", "workload-high", 900, by: "ByNamespace",
                subjects(kubeSystemAccounts: true)),
            schema(
                "service-accounts", "workload-low", 9000, by: "ByUser", subjects(groups: ["system:serviceaccounts"])),
            schema("global-default", "global-default", 9900, by: "ByUser", subjects(groups: allUserGroups)),
            schema("catch-all", "catch-all", 10_000, by: "ByUser", subjects(groups: allUserGroups))
        ]
    }
}

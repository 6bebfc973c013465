// The default PriorityLevelConfigurations and FlowSchemas, with Kubernetes' names. Two of each are mandatory, and their
// specs cannot be changed.
import API

package enum FlowDefaults {
    private static let group = "flowcontrol.apiserver.k8s.io"
    package static let schemas = GroupVersionResource(group, "v1", "flowschemas")
    package static let levels = GroupVersionResource(group, "v1", "prioritylevelconfigurations")

    /// The levels that queue requests, each as its name, concurrency shares, lendable percentage, number of queues and
    /// hand size.
    private static let queued: [(String, Int64, Int64, Int64, Int64)] = [
        ("system", 30, 33, 64, 6), ("node-high", 40, 25, 64, 6), ("leader-election", 10, 0, 16, 4),
        ("workload-high", 40, 50, 128, 6), ("workload-low", 100, 90, 128, 6), ("global-default", 20, 50, 128, 6)
    ]

    /// All priority levels.
    package static var levelObjects: [JSON] {
        let exempt: JSON = ["type": "Exempt", "exempt": ["nominalConcurrencyShares": 0, "lendablePercent": 0]]
        let last: JSON = [
            "type": "Limited",
            "limited": [
                "nominalConcurrencyShares": 5, "limitResponse": ["type": "Reject"], "lendablePercent": 0
            ]
        ]
        let others = queued.map { name, shares, lendable, queues, hand -> JSON in
            let queuing: JSON = ["queues": .int(queues), "handSize": .int(hand), "queueLengthLimit": 50]
            let limited: JSON = [
                "nominalConcurrencyShares": .int(shares), "limitResponse": ["type": "Queue", "queuing": queuing],
                "lendablePercent": .int(lendable)
            ]
            return object("PriorityLevelConfiguration", name, ["type": "Limited", "limited": limited])
        }
        return [
            object("PriorityLevelConfiguration", "exempt", exempt),
            object("PriorityLevelConfiguration", "catch-all", last)
        ] + others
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
    static func keep(_ object: JSON, _ issues: inout Issues) {
        guard ["exempt", "catch-all"].contains(object.name) else { return }
        let isLevel = object.kind == "PriorityLevelConfiguration"
        let known = isLevel ? levelObjects : schemaObjects
        guard var wanted = known.first(where: { $0.name == object.name })?["spec"], var spec = object["spec"] else {
            return
        }
        var text = "spec of '\(object.name)' must equal the fixed value"
        if isLevel && object.name == "exempt" {
            text = "spec of 'exempt' except the 'spec.exempt' field must equal the fixed value"
            wanted["exempt"] = nil
            spec["exempt"] = nil
        }
        if spec != wanted { issues.invalid("spec", object["spec"], text) }
    }
}

// Flow schemas.
extension FlowDefaults {
    private static let everybody = ["system:unauthenticated", "system:authenticated"]

    private static func subjects(groups: [String] = [], users: [String] = [], accounts: Bool = false) -> [JSON] {
        groups.map { ["kind": "Group", "group": ["name": .string($0)]] }
            + users.map { ["kind": "User", "user": ["name": .string($0)]] }
            + (accounts
                ? [["kind": "ServiceAccount", "serviceAccount": ["namespace": "kube-system", "name": "*"]]] : [])
    }

    private static func resources(_ verbs: [String], _ group: String, _ names: [String], isCluster: Bool) -> JSON {
        var rule: JSON = [
            "verbs": .array(verbs.map { .string($0) }), "apiGroups": [.string(group)],
            "resources": .array(names.map { .string($0) })
        ]
        if isCluster { rule["clusterScope"] = true }
        rule["namespaces"] = ["*"]
        return rule
    }

    private static func schema(
        _ name: String, _ level: String, _ precedence: Int64, by method: String?, _ subjects: [JSON],
        resources: [JSON]? = nil, paths: [JSON]? = nil
    ) -> JSON {
        var rule: JSON = ["subjects": .array(subjects)]
        let isEverything = resources == nil && paths == nil
        let all = isEverything ? [self.resources(["*"], "*", ["*"], isCluster: true)] : resources
        if let all { rule["resourceRules"] = .array(all) }
        let urls = isEverything ? [["verbs": ["*"], "nonResourceURLs": ["*"]]] : paths
        if let urls { rule["nonResourceRules"] = .array(urls) }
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
            schema("probes", "exempt", 2, by: nil, subjects(groups: everybody), paths: [probes]),
            schema(
                "system-leader-election", "leader-election", 100, by: "ByUser",
                subjects(users: managers, accounts: true),
                resources: [resources(["get", "create", "update"], leases, ["leases"], isCluster: false)]),
            schema(
                "system-node-high", "node-high", 400, by: "ByUser", subjects(groups: ["system:nodes"]),
                resources: [
                    resources(["*"], "", ["nodes", "nodes/status"], isCluster: true),
                    resources(["*"], leases, ["leases"], isCluster: false)
                ]),
            schema("system-nodes", "system", 500, by: "ByUser", subjects(groups: ["system:nodes"])),
            schema(
                "kube-controller-manager", "workload-high", 800, by: "ByNamespace", subjects(users: [managers[0]])),
            schema("kube-scheduler", "workload-high", 800, by: "ByNamespace", subjects(users: [managers[1]])),
            schema(
                "kube-system-service-accounts", "workload-high", 900, by: "ByNamespace", subjects(accounts: true)),
            schema(
                "service-accounts", "workload-low", 9000, by: "ByUser", subjects(groups: ["system:serviceaccounts"])),
            schema("global-default", "global-default", 9900, by: "ByUser", subjects(groups: everybody)),
            schema("catch-all", "catch-all", 10_000, by: "ByUser", subjects(groups: everybody))
        ]
    }
}

// Replicas that share one node spread again when another node has room.
import API
import APIServer
import Testing

@Suite(.timeLimit(.minutes(3))) struct SpreadClusterTests {
    private func deployment(_ name: String, _ change: (inout JSON) -> Void = { _ in }) -> JSON {
        let labels: JSON = ["app": .string(name)]
        var object: JSON = ["apiVersion": "apps/v1", "kind": "Deployment", "metadata": ["name": .string(name)]]
        object["spec"] = ["replicas": 2, "selector": ["matchLabels": labels]]
        object["spec", "template"] = ["metadata": ["labels": labels]]
        object["spec", "template", "spec", "containers"] = [["name": "c", "image": "web:1"]]
        change(&object)
        return object
    }

    private func homes(_ cluster: LoopsCluster, _ name: String) async throws -> [String] {
        try await cluster.pods("app=\(name)").compactMap { $0["spec", "nodeName"]?.string }.sorted()
    }

    @Test func `crowded replicas move to a new node, unless something forbids it`() async throws {
        let cluster = try await LoopsCluster()
        do { try await spread(in: cluster) } catch { Issue.record(error) }
        await cluster.stop()
    }

    @Test func `a leaving pod that loses its set loses its condition`() async throws {
        let cluster = try await LoopsCluster()
        do {
            let bare: JSON = [
                "apiVersion": "v1", "kind": "Pod", "metadata": ["name": "p"],
                "spec": ["containers": [["name": "c", "image": "web:1"]]]
            ]
            try await cluster.client.askForReplacement(of: try await cluster.make(.pods, bare))
            try await cluster.until("the condition is gone") {
                Replacement(of: try await cluster.client.get(.pods, namespace: "default", name: "p")) == nil
            }
        } catch { Issue.record(error) }
        await cluster.stop()
    }

    @Test func `a pod stays when admission refuses its eviction, and its replacement goes`() async throws {
        let cluster = try await LoopsCluster()
        do { try await refuseEvictions(in: cluster) } catch { Issue.record(error) }
        await cluster.stop()
    }

    @Test func `a leaving pod lends its quota to its replacement, and to no other pod`() async throws {
        let cluster = try await LoopsCluster()
        do { try await lendQuota(in: cluster) } catch { Issue.record(error) }
        await cluster.stop()
    }

    private func refuseEvictions(in cluster: LoopsCluster) async throws {
        let rule: JSON = [
            "apiGroups": [""], "apiVersions": ["v1"], "operations": ["CREATE"], "resources": ["pods/eviction"]
        ]
        let specs: [String: JSON] = [
            "validatingadmissionpolicies": [
                "matchConstraints": ["resourceRules": [rule]], "validations": [["expression": "false"]]
            ],
            "validatingadmissionpolicybindings": ["policyName": "stay", "validationActions": ["Deny"]]
        ]
        for (resource, spec) in specs {
            _ = try await cluster.client.create(
                GroupVersionResource("admissionregistration.k8s.io", "v1", resource), namespace: nil,
                ["metadata": ["name": "stay"], "spec": spec])
        }
        try await cluster.join("w1")
        _ = try await cluster.make(.deployments, deployment("web"))
        try await cluster.until("both pods") { try await homes(cluster, "web") == ["w1", "w1"] }
        let before = Set(try await cluster.pods().map(\.uid))
        try await cluster.join("w2")
        try await cluster.until("the refusal") {
            try await cluster.client.list(.events, namespace: "default", ListOptions()).items
                .contains { $0["reason"] == "SpreadingRefused" }
        }
        try await cluster.until("only the original pods") { Set(try await cluster.pods().map(\.uid)) == before }
    }

    private func lendQuota(in cluster: LoopsCluster) async throws {
        func used(_ name: String) async throws -> JSON? {
            try await cluster.client.get(.resourceQuotas, namespace: "default", name: "q")["status", "used", name]
        }
        try await cluster.join("w1")
        let hard: JSON = ["pods": "1", "count/pods": "9"]
        _ = try await cluster.make(.resourceQuotas, ["metadata": ["name": "q"], "spec": ["hard": hard]])
        _ = try await cluster.make(.deployments, deployment("web") { $0["spec", "replicas"] = 1 })
        try await cluster.until("the pod") { try await homes(cluster, "web") == ["w1"] }
        let old = try #require(try await cluster.pods().first)
        try await cluster.client.askForReplacement(of: old)
        try await cluster.until("the replacement") { try await homes(cluster, "web") == ["w1", "w1"] }
        // A new limit makes the controller count again.
        _ = try await cluster.client.patch(
            .resourceQuotas, namespace: "default", name: "q", subresource: nil, type: .merge,
            ["spec": ["hard": ["secrets": "1"]]])
        try await cluster.until("the new count") { try await used("secrets") == "0" }
        #expect(try await [used("pods"), used("count/pods")] == ["1", "2"])
        let stranger: JSON = [
            "metadata": ["name": "stranger", "annotations": ["tern.local/replaces": .string(old.name)]],
            "spec": ["containers": [["name": "c", "image": "web:1"]]]
        ]
        let refusal = await #expect(throws: StatusError.self) { try await cluster.make(.pods, stranger) }
        #expect(refusal?.message.contains("exceeded quota") == true)
    }

    private func spread(in cluster: LoopsCluster) async throws {
        try await cluster.join("w1")
        let staying = [
            deployment("a-recreate") { $0["spec", "strategy", "type"] = "Recreate" },
            deployment("a-surge") { $0["spec", "strategy", "rollingUpdate"] = ["maxSurge": 0, "maxUnavailable": 1] },
            deployment("a-scratch") { $0["spec", "template", "spec", "volumes"] = [["name": "v", "emptyDir": [:]]] },
            deployment("a-tied") { $0["spec", "template", "spec", "nodeSelector"] = ["kubernetes.io/hostname": "w1"] },
            deployment("a-unsafe") {
                $0["spec", "template", "metadata", "annotations"] = [
                    "cluster-autoscaler.kubernetes.io/safe-to-evict": "false"
                ]
            },
            deployment("a-budget")
        ]
        let budget: JSON = [
            "apiVersion": "policy/v1", "kind": "PodDisruptionBudget", "metadata": ["name": "b"],
            "spec": ["maxUnavailable": 0, "selector": ["matchLabels": ["app": "a-budget"]]]
        ]
        _ = try await cluster.make(.podDisruptionBudgets, budget)
        for object in staying + [deployment("web"), deployment("shop")] {
            _ = try await cluster.make(.deployments, object)
            try await cluster.until("both pods") { try await homes(cluster, object.name) == ["w1", "w1"] }
        }
        let before = Set(try await cluster.pods("app notin (web,shop)").map(\.uid))
        try await cluster.join("w2")
        for name in ["web", "shop"] {
            try await cluster.until("a pod of \(name) on each node") { try await homes(cluster, name) == ["w1", "w2"] }
        }
        #expect(Set(try await cluster.pods("app notin (web,shop)").map(\.uid)) == before)
        try await cluster.client.delete(.podDisruptionBudgets, namespace: "default", name: "b", DeleteOptions())
        try await cluster.until("the move without the budget") { try await homes(cluster, "a-budget") == ["w1", "w2"] }
    }
}

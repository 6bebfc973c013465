// Controllers that must notice a change by themselves, on a real API server. The pods have no kubelet.
import API
import APIServer
import Controllers
import Testing

@Suite(.serialized, .timeLimit(.minutes(3)))
struct UpkeepClusterTests {
    private func withPod(_ spec: JSON = [:], _ body: (LoopsCluster, JSON) async throws -> Void) async throws {
        let cluster = try await LoopsCluster()
        do {
            _ = try await cluster.client.create(
                .nodes, namespace: nil,
                ["metadata": ["name": "w1"], "status": ["capacity": ["cpu": "4", "memory": "1Gi"]]])
            let wanted = pod("a", on: "w1", cpu: "300m", spec: spec)["spec"] ?? [:]
            _ = try await cluster.wait("the account") {
                try await cluster.client.get(.serviceAccounts, namespace: "default", name: "default")
            }
            let made = try await cluster.make(.pods, ["metadata": ["name": "a"], "spec": wanted])
            try await body(cluster, made)
        } catch { Issue.record(error) }
        await cluster.stop()
    }

    private func patch(
        _ cluster: LoopsCluster, _ resource: GroupVersionResource, _ part: String, _ body: JSON
    ) async throws {
        _ = try await cluster.client.patch(
            resource, namespace: "default", name: "a", subresource: part, type: .strategic, body)
    }

    private func until(_ cluster: LoopsCluster, _ resource: GroupVersionResource, _ holds: (JSON) -> Bool) async throws
    {
        try await cluster.until("the change of \(resource.resource)") {
            holds(try await cluster.client.get(resource, namespace: "default", name: "a"))
        }
    }

    @Test func `quota returns after a resize, and when a pod outlives its grace period`() async throws {
        try await withPod(["terminationGracePeriodSeconds": 1]) { cluster, _ in
            _ = try await cluster.make(.resourceQuotas, ["metadata": ["name": "a"], "spec": ["hard": ["cpu": "1"]]])
            try await until(cluster, .resourceQuotas) { $0["status", "used", "cpu"] == "300m" }
            let container: JSON = ["name": "c", "resources": ["requests": ["cpu": "100m"]]]
            try await patch(cluster, .pods, "resize", ["spec": ["containers": [container]]])
            try await until(cluster, .resourceQuotas) { $0["status", "used", "cpu"] == "100m" }
            try await cluster.client.delete(.pods, namespace: "default", name: "a", DeleteOptions())
            try await until(cluster, .resourceQuotas) { $0["status", "used", "cpu"] == "0" }
        }
    }

    @Test func `a pod's deletion also corrects a quota's count of another kind`() async throws {
        try await withPod(["terminationGracePeriodSeconds": 0]) { cluster, _ in
            let hard: JSON = ["pods": "9", "secrets": "9"]
            _ = try await cluster.make(.resourceQuotas, ["metadata": ["name": "a"], "spec": ["hard": hard]])
            try await until(cluster, .resourceQuotas) { $0["status", "used", "pods"] == "1" }
            _ = try await cluster.make(.secrets, ["metadata": ["name": "a"]])
            try await patch(cluster, .resourceQuotas, "status", ["status": ["used": ["secrets": "7"]]])
            try await cluster.client.delete(.pods, namespace: "default", name: "a", DeleteOptions())
            try await until(cluster, .resourceQuotas) { $0["status", "used"] == ["pods": "0", "secrets": "1"] }
            try await cluster.client.delete(.secrets, namespace: "default", name: "a", DeleteOptions())
            try await until(cluster, .resourceQuotas) { $0["status", "used"] == ["pods": "0", "secrets": "0"] }
        }
    }

    @Test func `a budget follows a scaling that creates no pod`() async throws {
        try await withPod { cluster, _ in
            let selector: JSON = ["matchLabels": ["app": "b"]]
            let template: JSON = [
                "metadata": ["labels": ["app": "b"]], "spec": ["containers": [["name": "c", "image": "i"]]]
            ]
            let spec: JSON = ["replicas": 1, "selector": selector, "template": template]
            _ = try await cluster.make(.replicaSets, ["metadata": ["name": "a"], "spec": spec])
            _ = try await cluster.make(
                .podDisruptionBudgets, ["metadata": ["name": "a"], "spec": ["selector": selector, "maxUnavailable": 1]])
            try await until(cluster, .podDisruptionBudgets) { $0["status", "expectedPods"] == 1 }
            _ = try await cluster.make(.resourceQuotas, ["metadata": ["name": "a"], "spec": ["hard": ["pods": "2"]]])
            try await until(cluster, .resourceQuotas) { $0["status", "used", "pods"] == "2" }
            _ = try await cluster.client.patch(
                .replicaSets, namespace: "default", name: "a", subresource: nil, type: .merge, ["spec": ["replicas": 3]]
            )
            try await until(cluster, .podDisruptionBudgets) { $0["status", "expectedPods"] == 3 }
        }
    }

    @Test func `a pod that was never deleted stops being a disruption target`() async throws {
        try await withPod { cluster, _ in
            let mark: JSON = [
                "type": "DisruptionTarget", "status": "True", "lastTransitionTime": "2020-01-01T00:00:00Z"
            ]
            try await patch(cluster, .pods, "status", ["status": ["conditions": [mark]]])
            try await until(cluster, .pods) { $0["status", "conditions"]?[0]?["status"] == "False" }
        }
    }

    @Test func `a new taint of a device gets its time, and evicts the pod that has the device`() async throws {
        try await withPod(["resourceClaims": [["name": "gpu", "resourceClaimName": "a"]]]) { cluster, pod in
            let requests: JSON = ["requests": [["name": "r", "exactly": ["deviceClassName": "gpu"]]]]
            _ = try await cluster.make(.resourceClaims, ["metadata": ["name": "a"], "spec": ["devices": requests]])
            let status: JSON = [
                "allocation": [
                    "devices": ["results": [["request": "r", "driver": "d.example", "pool": "p", "device": "x"]]]
                ],
                "reservedFor": [["resource": "pods", "name": "a", "uid": .string(pod.uid)]]
            ]
            try await patch(cluster, .resourceClaims, "status", ["status": status])
            let spec: JSON = [
                "driver": "d.example", "nodeName": "w1", "pool": ["name": "p", "resourceSliceCount": 1],
                "devices": [["name": "x", "taints": [["key": "hot", "effect": "NoExecute"]]]]
            ]
            let slice = try await cluster.client.create(
                .resourceSlices, namespace: nil, ["metadata": ["name": "s"], "spec": spec])
            #expect(slice["spec", "devices"]?[0]?["taints"]?[0]?["timeAdded"]?.string != nil)
            try await until(cluster, .pods) { $0.isBeingDeleted }
        }
    }

    @Test func `each name of --controllers switches a loop that exists`() async throws {
        let cluster = try await LoopsCluster(cloud: StaticPoolProvider(pool: ["192.0.2.1"]))
        let loops = cluster.controllers.queues.map(\.name)
        await cluster.stop()
        // The certificate controller exists only with an authority.
        #expect(try ControllerChoice([]).disabledLoops.subtracting(loops + ["certificate-controller"]) == [])
    }
}

// Conditions of a pod that belong to the kubelet and that another writer has changed, as the node controller does when
// a node stops being ready.
import API
import CRI
import Kubelet
import Pods
import Testing

struct ForeignConditionTests {
    private static func pod(version: Int64, _ status: JSON) -> JSON {
        var pod = testPod(["containers": [["name": "c", "image": "img"]]])
        pod["metadata", "resourceVersion"] = .string("\(version)")
        pod["status"] = status
        return pod
    }

    /// The status with another value of the condition `PodReadyToStartContainers`.
    private static func altered(_ status: JSON) -> JSON {
        var status = status
        let conditions = (status["conditions"]?.elements ?? []).map { condition -> JSON in
            var condition = condition
            if condition["type"]?.string == "PodReadyToStartContainers" { condition["status"] = "Unknown" }
            return condition
        }
        status["conditions"] = .array(conditions)
        return status
    }

    @Test func `a condition that another writer has just added survives the kubelet's next status`() async throws {
        let client = MemoryClient()
        let seen = client.put(.pods, Self.pod(version: 1, [:]))
        var newer = seen
        newer["status", "conditions"] = [["type": "DisruptionTarget", "status": "True"]]
        client.put(.pods, newer)
        let status: JSON = ["phase": "Pending", "conditions": [["type": "Ready", "status": "False"]]]
        try await PodStatusWriter(client: client).write(seen, known: [:], status)
        let written = client.object(.pods, seen.namespace, seen.name)?["status"]
        #expect(written?["phase"] == "Pending")
        #expect(written?["conditions"]?.elements.compactMap { $0["type"]?.string } == ["Ready", "DisruptionTarget"])
    }

    @Test func `the kubelet writes its conditions again after another writer changed them`() throws {
        var pods = NodePods(hostIPs: ["10.0.0.1"])
        pods.sync([Self.pod(version: 5, [:])], now: 1)
        var sandbox = Sandbox()
        sandbox.id = "s"
        sandbox.isReady = true
        pods.observe(["u1": ObservedPod(sandboxes: [sandbox], ips: ["10.244.1.5"])], epochs: pods.epochs, now: 2)
        let status = try #require(pods.decide(now: 3).statuses.first?.status)
        pods.statusWritten("u1", status, version: 10, now: 4)
        #expect(pods.decide(now: 5).statuses.isEmpty)

        pods.upsert(Self.pod(version: 7, Self.altered(status)), now: 6)
        #expect(pods.decide(now: 7).statuses.isEmpty, "the object is older than the kubelet's own write")

        pods.upsert(Self.pod(version: 11, Self.altered(status)), now: 8)
        let again = try #require(pods.decide(now: 9).statuses.first?.status)
        let condition = again["conditions"]?.elements.first { $0["type"]?.string == "PodReadyToStartContainers" }
        #expect(condition?["status"]?.string == "True")
    }

    @Test func `a change that arrives during a write is repaired after it`() throws {
        var pods = NodePods(hostIPs: ["10.0.0.1"])
        pods.sync([Self.pod(version: 5, [:])], now: 1)
        pods.observe([:], epochs: pods.epochs, now: 2)
        let status = try #require(pods.decide(now: 3).statuses.first?.status)
        pods.upsert(Self.pod(version: 11, Self.altered(status)), now: 4)
        #expect(pods.decide(now: 5).statuses.isEmpty)
        pods.statusWritten("u1", status, version: 10, now: 6)
        #expect(pods.decide(now: 7).statuses.count == 1)
    }
}

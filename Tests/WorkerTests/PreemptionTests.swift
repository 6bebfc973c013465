// Room for critical pods: which pods go, when the critical one begins, and which refusals stay.
import API
import Kubelet
import Pods
import Testing

private func pod(
    _ uid: String, cpu: Int, memory: Int = 64, _ quality: QualityOfService = .burstable, priority: Int64? = nil
) -> JSON {
    let requests: JSON = ["cpu": .string("\(cpu)m"), "memory": .string("\(memory)Mi")]
    var container: JSON = ["name": "c", "image": "i"]
    if quality != .bestEffort { container["resources"] = ["requests": requests] }
    if quality == .guaranteed { container["resources", "limits"] = requests }
    var pod = testPod(["restartPolicy": "Always", "containers": [container]])
    pod["metadata", "uid"] = .string(uid)
    pod["metadata", "name"] = .string(uid)
    if let priority { pod["spec", "priority"] = .int(priority) }
    return pod
}

private let critical: Int64 = 2_000_000_000

struct PreemptionTests {
    private func victims(_ missing: Int64, _ pods: [JSON]) -> [String]? {
        let shortage = Shortage(resource: .cpu, requested: missing, used: 0, capacity: 0)
        return Preemption.victims(
            for: PodSpec(pod("new", cpu: 500, priority: critical)), among: pods.map { PodSpec($0) }, [shortage])?
            .map(\.uid)
    }

    @Test func `Burstable pods go before Guaranteed ones, and as few as possible`() {
        let pods = [
            pod("g", cpu: 500, .guaranteed), pod("small", cpu: 100), pod("large", cpu: 900), pod("fit", cpu: 500),
            pod("free", cpu: 0, .bestEffort)
        ]
        #expect(victims(500, pods) == ["fit"])
        #expect(victims(1000, pods) == ["large", "small"])
        #expect(victims(1600, pods)?.contains("g") == true)
        #expect(victims(1600, pods)?.contains("free") == false)
        #expect(victims(2001, pods) == nil)
    }

    @Test func `critical pods of the same priority stay`() {
        #expect(victims(100, [pod("other", cpu: 500, priority: critical)]) == nil)
        #expect(victims(100, [pod("lower", cpu: 500, priority: critical - 1)]) == ["lower"])
    }

    @Test func `a critical pod begins after the pods that made room for it have ended`() throws {
        var stage = NodeStage(milliCPU: 1000)
        stage.pods.sync([pod("a", cpu: 600), pod("b", cpu: 300)], now: stage.now)
        stage.settle()
        #expect(stage.statuses["a"]?["phase"] == "Running")
        stage.pods.upsert(pod("new", cpu: 500, priority: critical), now: stage.now)
        stage.holdsKills = true
        stage.settle()
        #expect(stage.log.contains("Preempting a"))
        #expect(stage.statuses["new"]?["phase"] == "Pending")
        #expect(stage.pods.life("new")?.newestSandbox == nil)
        stage.endContainers()
        #expect(stage.statuses["a"]?["reason"] == "Preempting")
        #expect(stage.statuses["a"]?["phase"] == "Failed")
        let told = stage.condition("a", "DisruptionTarget")
        #expect(told?["message"] == "Pod was preempted by Kubelet to accommodate a critical pod.")
        #expect(stage.statuses["b"]?["phase"] == "Running")
        #expect(stage.statuses["new"]?["phase"] == "Running")
    }

    @Test func `a critical pod for which all others are not enough is refused, and evicts none`() {
        var stage = NodeStage(milliCPU: 1000)
        stage.pods.sync([pod("a", cpu: 600)], now: stage.now)
        stage.settle()
        stage.pods.upsert(pod("new", cpu: 1500, priority: critical), now: stage.now)
        stage.settle()
        #expect(stage.statuses["new"]?["reason"] == "UnexpectedAdmissionError")
        #expect(stage.statuses["new"]?["message"]?.string?.hasSuffix("[(res: cpu, q: 500), ]") == true)
        #expect(stage.statuses["a"]?["phase"] == "Running")
    }
}

struct PlacementTests {
    private func refusal(_ spec: JSON, taints: JSON = [], isStatic: Bool = false) -> String? {
        let node: JSON = [
            "metadata": ["name": "n", "labels": ["disk": "fast"]], "spec": ["taints": taints]
        ]
        var pod = testPod(spec)
        if isStatic { pod["metadata", "annotations"] = ["kubernetes.io/config.source": "file"] }
        return PodAdmission.placement(pod, node)?.reason
    }

    @Test func `a pod for other nodes, or one that does not tolerate this one, is refused`() {
        #expect(refusal(["nodeSelector": ["disk": "fast"]]) == nil)
        #expect(refusal(["nodeSelector": ["disk": "slow"]]) == "NodeAffinity")
        let taint: JSON = [["key": "gone", "effect": "NoExecute"]]
        #expect(refusal([:], taints: taint) == "TaintToleration")
        #expect(refusal([:], taints: taint, isStatic: true) == nil)
        #expect(refusal(["tolerations": [["operator": "Exists"]]], taints: taint) == nil)
        #expect(refusal([:], taints: [["key": "busy", "effect": "NoSchedule"]]) == nil)
    }

    @Test func `labels that are newer than the known Node count`() async throws {
        try await ExecutorBench.with { bench in
            let wanted = testPod(["nodeSelector": ["disk": "fast"], "containers": [["name": "c", "image": "i"]]])
            func node(_ disk: String) -> JSON { ["metadata": ["name": "n", "labels": ["disk": .string(disk)]]] }
            bench.executor.cache(node: node("slow"))
            guard case .refused(let refusal) = await bench.executor.run(.prepare, bench.context(wanted)) else {
                Issue.record("the pod is prepared")
                return
            }
            #expect(refusal.reason == "NodeAffinity")
            bench.client.put(.nodes, node("fast"))
            #expect(await bench.executor.run(.prepare, bench.context(wanted)) == .prepared)
        }
    }
}

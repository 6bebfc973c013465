// The features that nodes declare, and the spreading of pods that only a Service ties together.
import API
import Scheduler
import Testing

private func placement(of pod: JSON, _ core: inout SchedulerCore) -> String? {
    var chance = NoChance()
    core.apply(pod: SchedulingPod(pod), now: 0)
    guard case .bind(let node)? = core.next(now: 0, using: &chance)?.decision else { return nil }
    return node
}

struct DeclaredFeatureTests {
    private let restarting = pod(
        "p", spec: ["containers": [["name": "c", "restartPolicyRules": [["action": "RestartAllContainers"]]]]])

    private func machine(_ version: String, declaring features: JSON? = nil) -> SchedulingNode {
        var machine = node("w1")
        machine["status", "nodeInfo", "kubeletVersion"] = .string(version)
        machine["status", "declaredFeatures"] = features
        return SchedulingNode(machine)
    }

    @Test func `a pod waits until a stock kubelet declares the feature that it needs`() {
        var (core, chance) = (SchedulerCore(), NoChance())
        core.apply(node: machine("v1.34.3"), now: 0)
        #expect(placement(of: restarting, &core) == nil)
        core.apply(node: machine("v1.36.2", declaring: ["RestartAllContainersOnContainerExits"]), now: 5000)
        #expect(core.next(now: 5000, using: &chance)?.decision == .bind(node: "w1"))
    }

    @Test func `a simulated node has all features without declaring them`() {
        var core = SchedulerCore()
        core.apply(node: machine("v1.36.0+tern.2"), now: 0)
        #expect(placement(of: restarting, &core) == "w1")
    }
}

struct ServiceSpreadTests {
    @Test(arguments: [("default/db", "small"), ("other/db", "large")])
    func `a pod without a controller avoids the pods of its Service`(service: String, expected: String) {
        var core = SchedulerCore()
        for each in [node("large", cpu: "64"), node("small")] { core.apply(node: SchedulingNode(each), now: 0) }
        core.apply(service: service, selector: ["app": "db"])
        core.apply(pod: SchedulingPod(pod("first", on: "large", labels: ["app": "db", "index": "1"])), now: 0)
        #expect(placement(of: pod("second", cpu: "1", labels: ["app": "db", "index": "2"]), &core) == expected)
    }
}

// A replacement preempts no pod while its original exists, because Kubernetes would not have it yet.
import API
import Scheduler
import Testing

struct PreemptionHoldTests {
    @Test(arguments: [false, true])
    func `only a replacement waits before it preempts, until its original is evicted`(isReplacement: Bool) throws {
        let set: JSON = ["apiVersion": "apps/v1", "kind": "ReplicaSet", "metadata": ["name": "r", "uid": "r1"]]
        var (core, random) = (SchedulerCore(), SystemRandomNumberGenerator())
        var (old, new) = (pod("old", on: "w2", owner: set), pod("new", owner: set, priority: 1000))
        if isReplacement { new["metadata", "annotations", "tern.local/replaces"] = "gone,old" }
        let taint: JSON = ["key": "node.kubernetes.io/unreachable", "effect": "NoSchedule"]
        core.apply(node: SchedulingNode(node("w1", pods: "1")), now: 0)
        core.apply(node: SchedulingNode(node("w2", taints: [taint])), now: 0)
        for each in [pod("job", on: "w1"), old, new] { core.apply(pod: SchedulingPod(each), now: 0) }
        old["metadata", "deletionTimestamp"] = .string(Timestamp.seconds(epoch))
        let first = stride(from: Int64(0), to: 400_000, by: 500).first { now in
            if now == 300_000 { core.apply(pod: SchedulingPod(old), now: now) }
            guard let attempt = core.next(now: now, using: &random) else { return false }
            if case .refuse(_, .some) = attempt.decision { return true }
            return attempt.needsPreemptionSearch
        }
        #expect((isReplacement ? 300_000...310_000 : 0...0).contains(try #require(first)))
    }

    @Test(arguments: [(Int64(1000), ["default/new"]), (Int64(50), [String]())], ["w1", "w3"])
    func `a pod preempts no other for the room that a replacement holds`(
        urgent: (priority: Int64, victims: [String]), bystanderNode: String
    ) throws {
        let set: JSON = ["apiVersion": "apps/v1", "kind": "ReplicaSet", "metadata": ["name": "r", "uid": "r1"]]
        var (core, random) = (SchedulerCore(), SystemRandomNumberGenerator())
        var new = pod("new", on: "w1", owner: set, priority: 100)
        new["metadata", "annotations", "tern.local/replaces"] = "old"
        let taint: JSON = ["key": "node.kubernetes.io/unreachable", "effect": "NoSchedule"]
        let pods = [new, pod("old", on: "w2", owner: set, priority: 100), pod("job", on: bystanderNode)]
        for name in Set(["w1", bystanderNode]) {
            core.apply(node: SchedulingNode(node(name, pods: bystanderNode == "w1" ? "2" : "1")), now: 0)
        }
        core.apply(node: SchedulingNode(node("w2", taints: [taint])), now: 0)
        for each in pods + [pod("urgent", priority: urgent.priority)] { core.apply(pod: SchedulingPod(each), now: 0) }
        let attempt = core.next(now: 0, using: &random)
        let search = core.search(for: try #require(attempt).pod)
        guard case .refuse(_, let preemption) = try #require(search).run() else {
            Issue.record("the pod is not refused")
            return
        }
        #expect(preemption?.victims.map(\.key) ?? [] == urgent.victims)
    }
}

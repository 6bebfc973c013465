// The changes that wake a refused pod, and the pod for which the room that a preemption freed is kept.
import API
import Scheduler
import Testing

private let required = "requiredDuringSchedulingIgnoredDuringExecution"

struct WakingTests {
    private func core(_ nodes: [JSON]) -> SchedulerCore {
        var core = SchedulerCore()
        for node in nodes { core.apply(node: SchedulingNode(node), now: 0) }
        return core
    }

    private func next(_ core: inout SchedulerCore, now: Int64 = 0) -> String? {
        var chance = NoChance()
        return core.next(now: now, using: &chance).map { attempt in
            switch attempt.decision {
            case .bind(let node): "\(attempt.pod.name) -> \(node)"
            case .refuse, .fail: "\(attempt.pod.name) refused"
            }
        }
    }

    private func toleration(_ key: JSON) -> JSON { ["tolerations": [["key": key, "operator": "Exists"]]] }

    @Test func `a toleration that is added to a refused pod wakes it`() {
        var core = core([node("w1", taints: [["key": "only", "effect": "NoSchedule"]])])
        core.apply(pod: SchedulingPod(pod("a")), now: 0)
        #expect(next(&core) == "a refused")
        core.apply(pod: SchedulingPod(pod("a", spec: toleration("only"))), now: 10_000)
        #expect(next(&core, now: 10_000) == "a -> w1")
    }

    @Test func `a pod whose last scheduling gate is removed is scheduled at once`() {
        var core = core([node("w1")])
        core.apply(pod: SchedulingPod(pod("a", spec: ["schedulingGates": [["name": "g"]]])), now: 0)
        #expect(next(&core) == nil)
        core.apply(pod: SchedulingPod(pod("a")), now: 0)
        #expect(next(&core) == "a -> w1")
    }

    @Test func `a changed condition of a refused pod does not wake it`() {
        var core = core([node("w1", cpu: "1")])
        core.apply(pod: SchedulingPod(pod("a", cpu: "2")), now: 0)
        #expect(next(&core) == "a refused")
        let status: JSON = ["conditions": [["type": "PodScheduled", "status": "False", "message": "no room"]]]
        core.apply(pod: SchedulingPod(pod("a", cpu: "2", status: status)), now: 50_000)
        #expect(next(&core, now: 50_000) == nil)
    }

    @Test func `a node that loses a taint wakes only pods that the taint kept away`() {
        let tainted = node("w1", cpu: "4", taints: [["key": "only", "effect": "NoSchedule"]])
        var core = core([tainted])
        core.apply(pod: SchedulingPod(pod("a")), now: 0)
        core.apply(pod: SchedulingPod(pod("big", cpu: "64")), now: 0)
        #expect(next(&core) == "a refused")
        #expect(next(&core) == "big refused")
        core.apply(node: SchedulingNode(node("w1", cpu: "4")), now: 20_000)
        #expect(next(&core, now: 20_000) == "a -> w1")
        #expect(next(&core, now: 20_000) == nil)
    }

    @Test func `a new label of a node wakes a refused pod with a volume claim`() {
        var core = core([node("w1")])
        let spec: JSON = ["volumes": [["name": "data", "persistentVolumeClaim": ["claimName": "data"]]]]
        core.apply(pod: SchedulingPod(pod("a", spec: spec)), now: 0)
        #expect(next(&core) == "a refused")
        #expect(next(&core, now: 20_000) == nil)
        var labelled = node("w1")
        labelled["metadata", "labels", "zone"] = "a"
        core.apply(node: SchedulingNode(labelled), now: 20_000)
        #expect(next(&core, now: 20_000) == "a refused")
    }

    @Test func `a pod waits for the volume that its claim is bound to`() {
        var core = core([node("w1")])
        let claim: JSON = [
            "metadata": ["annotations": ["pv.kubernetes.io/bind-completed": "yes"]], "spec": ["volumeName": "v"]
        ]
        core.apply(claim: "default/data", SchedulingClaim(claim), now: 0)
        let spec: JSON = ["volumes": [["name": "data", "persistentVolumeClaim": ["claimName": "data"]]]]
        core.apply(pod: SchedulingPod(pod("a", spec: spec)), now: 0)
        #expect(next(&core) == "a refused")
        core.apply(volume: "v", SchedulingVolume(["metadata": ["name": "v"]]), now: 20_000)
        #expect(next(&core, now: 20_000) == "a -> w1")
    }

    @Test func `a label that a placed pod gets wakes the pod that waits for such a neighbour`() {
        let near: JSON = [
            "labelSelector": ["matchLabels": ["app": "db"]], "topologyKey": "kubernetes.io/hostname"
        ]
        let wish: JSON = ["affinity": ["podAffinity": [required: [near]]]]
        var core = core([node("w1")])
        core.apply(pod: SchedulingPod(pod("db", on: "w1", labels: ["app": "x"])), now: 0)
        core.apply(pod: SchedulingPod(pod("a", spec: wish)), now: 0)
        #expect(next(&core) == "a refused")
        core.apply(pod: SchedulingPod(pod("db", on: "w1", labels: ["app": "db"])), now: 20_000)
        #expect(next(&core, now: 20_000) == "a -> w1")
    }
}

struct NominationTests {
    private func nominated(_ name: String, cpu: String, priority: Int64) -> JSON {
        pod(name, cpu: cpu, status: ["nominatedNodeName": "w1"], priority: priority)
    }

    private func next(_ core: inout SchedulerCore, now: Int64 = 0) -> String? {
        var chance = NoChance()
        return core.next(now: now, using: &chance).map { attempt in
            switch attempt.decision {
            case .bind(let node): "\(attempt.pod.name) -> \(node)"
            case .refuse, .fail: "\(attempt.pod.name) refused"
            }
        }
    }

    @Test func `room that a preemption frees is kept for the pod that caused it`() {
        var core = SchedulerCore()
        core.apply(node: SchedulingNode(node("w1", cpu: "4")), now: 0)
        core.apply(pod: SchedulingPod(pod("victim", on: "w1", cpu: "3")), now: 0)
        core.apply(pod: SchedulingPod(pod("vip", cpu: "3", priority: 10)), now: 0)
        #expect(next(&core) == "vip refused")
        core.apply(pod: SchedulingPod(nominated("vip", cpu: "3", priority: 10)), now: 0)
        core.removePod("default/victim", now: 100)
        core.apply(pod: SchedulingPod(pod("small", cpu: "2")), now: 100)
        #expect(next(&core, now: 100) == "small refused")
        #expect(next(&core, now: 1000) == "vip -> w1")
    }

    @Test(arguments: [false, true])
    func `a nominated pod is tried again when its victim or its node is gone`(losesNode: Bool) {
        var core = SchedulerCore()
        core.apply(node: SchedulingNode(node("w1", cpu: "4")), now: 0)
        core.apply(pod: SchedulingPod(pod("victim", on: "w1", cpu: "2")), now: 0)
        core.apply(pod: SchedulingPod(pod("first", on: "w1", cpu: "2", priority: 20)), now: 0)
        core.apply(pod: SchedulingPod(nominated("vip", cpu: "4", priority: 10)), now: 0)
        #expect(next(&core) == "vip refused")
        #expect(next(&core, now: 2000) == nil)
        if losesNode { core.removeNode("w1", now: 2000) } else { core.removePod("default/victim", now: 2000) }
        #expect(next(&core, now: 4000) == "vip refused")
    }

    @Test func `a pod of higher priority takes the room of a nominated one`() {
        var core = SchedulerCore()
        core.apply(node: SchedulingNode(node("w1", cpu: "4")), now: 0)
        core.apply(pod: SchedulingPod(nominated("vip", cpu: "3", priority: 10)), now: 0)
        core.apply(pod: SchedulingPod(pod("first", cpu: "3", priority: 20)), now: 0)
        #expect(next(&core) == "first -> w1")
        #expect(next(&core) == "vip refused")
    }
}

struct SpreadingTests {
    private func constraint(_ key: JSON) -> JSON {
        [
            "maxSkew": 1, "topologyKey": key, "whenUnsatisfiable": "DoNotSchedule",
            "labelSelector": ["matchLabels": ["app": "web"]]
        ]
    }

    @Test func `nodes without the label of one constraint do not count for the other`() {
        var core = SchedulerCore()
        for (name, labels) in [("w1", ["zone": "a", "rack": "1"]), ("w2", ["zone": "b"])] as [(String, JSON)] {
            core.apply(node: SchedulingNode(node(name, labels: labels)), now: 0)
        }
        core.apply(pod: SchedulingPod(pod("there", on: "w1")), now: 0)
        let spread: JSON = ["topologySpreadConstraints": [constraint("zone"), constraint("rack")]]
        core.apply(pod: SchedulingPod(pod("a", spec: spread)), now: 0)
        var chance = NoChance()
        #expect(core.next(now: 0, using: &chance)?.decision == .bind(node: "w1"))
    }
}

struct PreemptionTests {
    @Test func `the search for victims runs outside the core, and the freed room is kept for its pod`() throws {
        var core = SchedulerCore()
        core.apply(node: SchedulingNode(node("w1", cpu: "4")), now: 0)
        core.apply(pod: SchedulingPod(pod("victim", on: "w1", cpu: "3")), now: 0)
        let important = SchedulingPod(pod("vip", cpu: "3", priority: 10))
        core.apply(pod: important, now: 0)
        var chance = NoChance()
        #expect(core.next(now: 0, using: &chance)?.needsPreemptionSearch == true)
        let search = core.search(for: important)
        let decision = try #require(search).run()
        guard case .refuse(_, let preemption?) = decision else {
            Issue.record("no victims found")
            return
        }
        #expect(preemption.victims.map(\.key) == ["default/victim"])
        let displaced = core.nominate(important, on: preemption.node)
        #expect(displaced.isEmpty)
        core.removePod("default/victim", now: 100)
        core.apply(pod: SchedulingPod(pod("small", cpu: "2")), now: 100)
        #expect(core.next(now: 100, using: &chance)?.decision != .bind(node: "w1"))
        #expect(core.next(now: 1000, using: &chance)?.decision == .bind(node: "w1"))
    }

    @Test func `while victims are ending no others are chosen`() {
        var core = SchedulerCore()
        core.apply(node: SchedulingNode(node("w1", cpu: "4")), now: 0)
        var ending = pod("victim", on: "w1", cpu: "3")
        ending["metadata", "deletionTimestamp"] = "2026-01-01T00:00:00Z"
        ending["status", "conditions"] = [
            ["type": "DisruptionTarget", "status": "True", "reason": "PreemptionByScheduler"]
        ]
        core.apply(pod: SchedulingPod(ending), now: 0)
        core.apply(pod: SchedulingPod(pod("other", on: "w1", cpu: "1")), now: 0)
        let status: JSON = ["nominatedNodeName": "w1"]
        core.apply(pod: SchedulingPod(pod("vip", cpu: "3", status: status, priority: 10)), now: 0)
        var chance = NoChance()
        let pod = core.next(now: 0, using: &chance)?.pod
        let decision = pod.flatMap { core.search(for: $0) }?.run()
        #expect(
            decision
                == .refuse(
                    message: "0/1 nodes are available: 1 Insufficient cpu. no new claims to deallocate, "
                        + "preemption: not eligible due to a terminating pod on the nominated node.",
                    preemption: nil))
    }

    @Test func `a pod whose nominated node is cordoned preempts on another node`() {
        var core = SchedulerCore()
        var cordoned = node("w1", cpu: "4")
        cordoned["spec", "unschedulable"] = true
        for one in [cordoned, node("w2", cpu: "4")] { core.apply(node: SchedulingNode(one), now: 0) }
        var ending = pod("victim", on: "w1", cpu: "3")
        ending["metadata", "deletionTimestamp"] = "2026-01-01T00:00:00Z"
        ending["status", "conditions"] = [
            ["type": "DisruptionTarget", "status": "True", "reason": "PreemptionByScheduler"]
        ]
        let urgent = pod("vip", cpu: "3", status: ["nominatedNodeName": "w1"], priority: 10)
        for one in [ending, pod("other", on: "w2", cpu: "3"), urgent] { core.apply(pod: SchedulingPod(one), now: 0) }
        var chance = NoChance()
        let pod = core.next(now: 0, using: &chance)?.pod
        guard case .refuse(_, let preemption)? = pod.flatMap({ core.search(for: $0) })?.run() else {
            Issue.record("the pod was not refused")
            return
        }
        #expect(preemption?.node == "w2")
    }

    @Test func `victims on a node are judged with the pod's own wishes about neighbours`() {
        let apart: JSON = [
            "affinity": [
                "podAntiAffinity": [
                    required: [
                        ["labelSelector": ["matchLabels": ["app": "web"]], "topologyKey": "kubernetes.io/hostname"]
                    ]
                ]
            ]
        ]
        var core = SchedulerCore()
        core.apply(node: SchedulingNode(node("w1")), now: 0)
        core.apply(pod: SchedulingPod(pod("web", on: "w1")), now: 0)
        core.apply(pod: SchedulingPod(pod("other", on: "w1", labels: ["app": "x"])), now: 0)
        let important = SchedulingPod(pod("vip", spec: apart, priority: 10))
        core.apply(pod: important, now: 0)
        var chance = NoChance()
        #expect(core.next(now: 0, using: &chance)?.needsPreemptionSearch == true)
        let victims = [Preemption.Victim(key: "default/web", uid: "uid-web")]
        let decision = core.search(for: important)?.run()
        #expect(
            decision
                == .refuse(
                    message: "0/1 nodes are available: 1 node(s) didn't match pod anti-affinity rules.",
                    preemption: Preemption(node: "w1", victims: victims)))
    }
}

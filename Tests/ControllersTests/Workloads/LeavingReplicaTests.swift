// Replicas that a drain or a shutdown wants off their node.
import API
import Controllers
import Testing

struct LeavingReplicaTests {
    private let set: JSON = [
        "apiVersion": "apps/v1", "kind": "ReplicaSet", "metadata": ["name": "r", "namespace": "default", "uid": "r1"],
        "spec": ["replicas": 1, "selector": ["matchLabels": ["app": "web"]]]
    ]

    private var leaving: JSON {
        var replica = pod("old", on: "w1", status: readyStatus("10.0.0.1", ready: true), owner: set)
        var condition = Replacement.awaited.condition
        condition["lastTransitionTime"] = .string(Timestamp.seconds(epoch))
        replica["status", "conditions"] = .array((replica["status", "conditions"]?.elements ?? []) + [condition])
        return replica
    }

    /// Returns the set's changes to pods. A change of the condition appears as its new value.
    private func steps(_ pods: [JSON], after seconds: Int64 = 0, mayOverlap: Bool = true) -> [String] {
        let now = epoch + seconds * second
        let deployment: JSON = ["spec": ["strategy": ["type": mayOverlap ? "RollingUpdate" : "Recreate"]]]
        let rules = ReplacementRules(of: set, deployment: deployment, now: now)
        let plan = ReplicaPlan(.replicaSet, set, now: now, rules: rules)
        let changes = plan.changes(pods.map { PodView($0) }).flatMap {
            if case .inParallel(let list) = $0 { list } else { [$0] }
        }
        return changes.compactMap { change in
            switch change {
            case .patch(.pods, _, _, _, let patch): patch["status", "conditions"]?[0]?["status"]?.string ?? "lapsed"
            case .delete(.pods, _, _): "delete"
            default: change.summary.contains(" pods") ? "create" : nil
            }
        }
    }

    @Test func `a leaving replica may end only when its replacement is ready`() {
        #expect(steps([leaving]) == ["create"])
        for isReady in [false, true] {
            let new = pod("new", on: "w2", status: readyStatus("10.0.0.2", ready: isReady), owner: set)
            #expect(steps([leaving, new]) == (isReady ? ["True"] : []))
        }
    }

    @Test func `a replica that must run once at most may end at once, and gets no second copy`() {
        #expect(steps([leaving], mayOverlap: false) == ["True"])
    }

    @Test func `a replacement without a node holds nobody up`() {
        let status: JSON = ["conditions": [["type": "PodScheduled", "status": "False", "reason": "Unschedulable"]]]
        #expect(steps([leaving, pod("new", status: status, owner: set)]) == ["True"])
    }

    @Test func `a request that nobody follows up lapses`() {
        let new = pod("new", on: "w2", owner: set)
        #expect(steps([leaving, new], after: 181) == ["delete", "lapsed"])
    }

    @Test(arguments: [("Terminated", true), ("NodeShutdown", true), ("Evicted", false)])
    func `only the replicas that a shutdown has ended are deleted`(reason: String, isDeleted: Bool) {
        let ended = pod("old", on: "w1", status: ["phase": "Failed", "reason": .string(reason)], owner: set)
        let new = pod("new", on: "w2", owner: set)
        #expect(steps([ended, new]) == (isDeleted ? ["delete"] : []))
    }
}

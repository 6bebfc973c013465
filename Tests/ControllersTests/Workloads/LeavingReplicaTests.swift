// Replicas that a drain, a shutdown or spreading wants off their node.
import API
import Controllers
import Testing

struct LeavingReplicaTests {
    private func asked(reason: JSON? = nil) -> ReplicaStage {
        var stage = ReplicaStage(["old": "w1", "other": "w1"])
        stage.ask(for: "old", reason: reason)
        #expect(stage.step() == ["create n1 for old"])
        return stage
    }

    @Test(arguments: [nil, "Spreading"] as [JSON?], [false, true])
    func `a leaving replica may end only when its replacement is ready, and its set ends no pod`(
        reason: JSON?, isReady: Bool
    ) {
        var stage = asked(reason: reason)
        stage.run("n1", on: "w2", ready: isReady)
        #expect(stage.step() == [] && stage.step() == [])
        #expect(stage.state(of: "old") == (isReady ? .ready : .awaited))
    }

    @Test func `a replacement without a node holds nobody up`() {
        var stage = asked()
        stage.setCondition(["type": "PodScheduled", "status": "False", "reason": "Unschedulable"], "n1")
        #expect(stage.step() == [] && stage.state(of: "old") == .ready)
    }

    @Test func `a request that nobody follows up lapses, and its replacement goes`() {
        var stage = asked()
        stage.run("n1", on: "w2")
        stage.now += 181 * second
        #expect(stage.step() == ["delete n1"] && stage.state(of: "old") == nil)
    }

    @Test func `spreading is given up when the replacement lands on the same node`() {
        var stage = asked(reason: "Spreading")
        stage.run("n1", on: "w1")
        #expect(stage.step() == ["delete n1"] && stage.state(of: "old") == nil)
    }

    @Test func `a shutdown gets its answer although its node is not ready`() {
        var stage = asked()
        stage.outages["w1"] = .workerStopped
        stage.run("n1", on: "w2")
        #expect(stage.step() == [] && stage.state(of: "old") == .ready)
    }

    @Test(arguments: [("Terminated", true), ("NodeShutdown", true), ("Evicted", false)])
    func `only the replicas that a shutdown has ended are deleted`(reason: String, isDeleted: Bool) {
        var stage = asked()
        stage.pods["old"]?["status"] = ["phase": "Failed", "reason": .string(reason)]
        #expect(stage.step() == (isDeleted ? ["delete old"] : []))
    }

    @Test(
        arguments: [
            (["maxUnavailable": 0], 0), (["minAvailable": "100%"], 0), (["minAvailable": 2], 0),
            (["minAvailable": 1], 1), (["maxUnavailable": 1], 1)
        ] as [(JSON, Int64)])
    func `a replacement allows no further eviction, and counts when its original is evicted`(spec: JSON, count: Int64) {
        var stage = asked()
        stage.run("n1", on: "w2")
        func allowed() -> Int64? {
            let budget: JSON = ["metadata": ["name": "b", "generation": 1], "spec": spec]
            return DisruptionPlan.changes(budget, pods: stage.pods.values.map { PodView($0) }, now: epoch) {
                .success(ControllerScale(uid: $0.uid, replicas: 2))
            }.updated(.podDisruptionBudgets, "status")?["status", "disruptionsAllowed"]?.int
        }
        #expect(allowed() == count)
        stage.pods["old"]?["metadata", "deletionTimestamp"] = .string(Timestamp.seconds(epoch))
        #expect(allowed() == count)
    }

    @Test func `a replacement counts for no budget that lacks its original`() throws {
        var stage = asked()
        stage.run("n1", on: "w2")
        let budget: JSON = ["metadata": ["name": "b", "generation": 1], "spec": ["minAvailable": 1]]
        let (pods, old) = (
            stage.pods.filter { $0.key != "old" }.map { PodView($0.value) }, try #require(stage.pods["old"])
        )
        let changes = DisruptionPlan.changes(budget, pods: pods, others: [PodView(old)], now: epoch) { _ in
            .success(nil)
        }
        let status = changes.updated(.podDisruptionBudgets, "status")?["status"]
        #expect(status?["currentHealthy"] == 1 && status?["disruptionsAllowed"] == 0)
    }

    @Test func `a rollout ends a lost pod with its replacement before a healthy pod`() {
        var deployment: JSON = ["metadata": ["name": "d", "namespace": "default", "uid": "d"]]
        func template(_ version: String) -> JSON { ["metadata": ["labels": ["app": "web", "v": .string(version)]]] }
        deployment["spec"] = [
            "replicas": 2, "selector": ["matchLabels": ["app": "web"]], "template": template("3"),
            "strategy": ["rollingUpdate": ["maxSurge": 2, "maxUnavailable": 0]]
        ]
        let sets = [("1", 2, 2), ("2", 1, 1), ("3", 1, 0)].map {
            (version: String, replicas: Int64, available: Int64) -> JSON in
            var set: JSON = ["metadata": ["name": .string("r" + version), "uid": .string("r" + version)]]
            set["metadata", "namespace"] = "default"
            set["metadata", "labels"] = ["app": "web"]
            set["metadata", "annotations"] = ["deployment.kubernetes.io/revision": .string(version)]
            set["metadata", "ownerReferences"] = [
                ["apiVersion": "apps/v1", "kind": "Deployment", "name": "d", "uid": "d", "controller": true]
            ]
            set["spec"] = ["replicas": .int(replicas), "template": template(version)]
            set["status"] = ["replicas": .int(replicas), "availableReplicas": .int(available)]
            return set
        }
        var stage = ReplicaStage()
        stage.lose("w1")
        stage.step()
        stage.run("n1", on: "w2")
        let changes = DeploymentPlan.changes(
            deployment, sets: sets, pods: ["r2": stage.pods.values.map { PodView($0) }], now: epoch)
        var sizes: [String: Int64] = ["r1": 2, "r2": 1]
        for case .update(.replicaSets, let set, _) in changes where set.name != "r3" {
            sizes[set.name] = set["spec", "replicas"]?.int
        }
        #expect(sizes == ["r1": 2, "r2": 0])
    }
}

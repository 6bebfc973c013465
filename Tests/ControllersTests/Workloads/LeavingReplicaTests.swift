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
}

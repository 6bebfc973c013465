// The replicas of a lost node get a replacement at once. When the node returns, only the replacements go.
import API
import Controllers
import Testing

struct LostReplicaTests {
    /// The pod `old` is lost with w1, and `n1` replaces it on w3.
    private func replaced(_ others: [String: String] = [:], isReady: Bool = true) -> ReplicaStage {
        var stage = ReplicaStage(others.merging(["old": "w1"]) { $1 })
        stage.lose("w1")
        #expect(stage.step() == ["create n1 for old"])
        stage.run("n1", on: "w3", ready: isReady)
        return stage
    }

    @Test func `a replacement starts at once, and stands for the old pod in the status`() {
        var stage = replaced()
        stage.now += 290 * second
        #expect(stage.step() == [])
        #expect(stage.status["replicas"] == 1 && stage.status["availableReplicas"] == 1)
    }

    @Test(arguments: [true, false])
    func `the replacement goes when the old pod is ready again, although other pods share a node`(isReady: Bool) {
        var stage = replaced(["a": "w2", "b": "w2"], isReady: isReady)
        stage.setReady("a", false)
        stage.outages = [:]
        #expect(stage.step() == [])
        stage.now += 290 * second
        #expect(stage.step() == [])
        stage.setReady("old")
        #expect(stage.step() == ["delete n1"])
        #expect(stage.state(of: "old") == nil && stage.step() == [])
    }

    @Test(arguments: ["ready replacement", "unready replacement", "not safe to evict", "clock set back"])
    func `an old pod that does not become ready goes only for a ready replacement`(situation: String) {
        var stage = replaced(isReady: situation != "unready replacement")
        if situation == "not safe to evict" {
            stage.pods["old"]?["metadata", "annotations", "cluster-autoscaler.kubernetes.io/safe-to-evict"] = "false"
        }
        stage.outages = [:]
        #expect(stage.step() == [])
        stage.now += (situation == "clock set back" ? -301 : 301) * second
        #expect(stage.step() == [situation == "ready replacement" ? "delete old" : "delete n1"])
        #expect(stage.step() == [])
    }

    @Test func `the time to become ready begins again after another outage`() {
        var stage = replaced()
        stage.outages = [:]
        stage.step()
        stage.lose("w1", .workerStopped)
        stage.now += 301 * second
        #expect(stage.step() == [])
        stage.outages = [:]
        #expect(stage.step() == [] && stage.step() == [])
    }

    @Test func `a set that grows meanwhile makes ordinary pods, and keeps them`() {
        var stage = replaced()
        stage.set["spec", "replicas"] = 2
        #expect(stage.step() == ["create n2"])
        stage.outages = [:]
        stage.setReady("old")
        #expect(stage.step() == ["delete n1"])
    }

    @Test func `a set that shrinks meanwhile ends the lost pod with its replacement`() {
        var stage = replaced(["a": "w2", "b": "w2"])
        stage.set["spec", "replicas"] = 2
        #expect(stage.step() == ["delete n1", "delete old"])
        #expect(stage.step() == [])
    }

    @Test func `a set that shrinks ends an unready pod before one whose replacement serves`() {
        var stage = replaced(["z": "w2"])
        stage.setReady("z", false)
        stage.set["spec", "replicas"] = 1
        #expect(stage.step() == ["delete z"])
    }

    @Test func `a replacement becomes a replica when the old pod is evicted`() {
        var stage = replaced()
        stage.pods["old"]?["metadata", "deletionTimestamp"] = .string(Timestamp.seconds(epoch))
        #expect(stage.step() == [])
        #expect(stage.state(of: "old") == .ready && stage.status["availableReplicas"] == 1)
    }

    @Test func `a lost replacement gets one too, but not without end, and all go at the return`() {
        var stage = replaced()
        stage.lose("w3")
        #expect(stage.step() == ["create n2 for n1,old"])
        stage.run("n2", on: "w1", ready: false)
        #expect(stage.step() == [])
        stage.outages["w1"] = nil
        stage.setReady("old")
        #expect(stage.step() == ["delete n2", "delete n1"])
    }

    @Test func `a second replacement stays an addition when the first one is gone`() {
        var stage = replaced()
        stage.lose("w3")
        stage.step()
        stage.pods["n1"] = nil
        #expect(stage.step() == [])
    }

    @Test func `a machine that answers pings gets no replacements`() {
        var stage = ReplicaStage()
        stage.lose("w1", .workerStopped)
        stage.now += 299 * second
        #expect(stage.step() == [])
    }

    @Test func `annotations that users write start and end no pod`() {
        var stage = ReplicaStage(["a": "w1", "b": "w1", "c": "w1"])
        for (name, original) in ["a": "b", "b": "a", "c": "c"] {
            stage.pods[name]?["metadata", "annotations", "tern.local/replaces"] = .string(original)
        }
        #expect(stage.step() == [])
        stage.set["spec", "template", "metadata", "annotations", "tern.local/replaces"] = "a"
        stage.set["spec", "replicas"] = 4
        #expect(stage.step() == ["create n1"])
    }

    @Test(arguments: ["template", "any taint", "webhook", "flag"])
    func `a pod whose toleration was chosen waits for its eviction`(reason: String) {
        var stage = ReplicaStage()
        switch reason {
        case "template":
            stage.set["spec", "template", "spec", "tolerations"] = stage.pods["old"]?["spec", "tolerations"]
        case "any taint":
            stage.set["spec", "template", "spec", "tolerations"] = [["operator": "Exists", "effect": "NoSchedule"]]
        case "webhook": stage.pods["old"]?["spec", "tolerations"] = [["operator": "Exists", "tolerationSeconds": 120]]
        default: stage.settings = EarlyReplacement(isOn: false)
        }
        stage.lose("w1")
        #expect(stage.step() == [])
    }
}

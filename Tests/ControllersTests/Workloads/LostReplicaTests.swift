// The replicas of a lost node get a replacement at once, and the worse pod goes when the node returns.
import API
import Controllers
import Testing

struct LostReplicaTests {
    private static let unreachable = "node.kubernetes.io/unreachable"
    private static let notReady = "node.kubernetes.io/not-ready"

    /// One set with its pods. `step` carries out a plan, as the API server would.
    private struct Stage {
        var set: JSON = [
            "apiVersion": "apps/v1", "kind": "ReplicaSet",
            "metadata": ["name": "r", "namespace": "default", "uid": "r1"],
            "spec": ["replicas": 1, "selector": ["matchLabels": ["app": "web"]]]
        ]
        var deployment: JSON? = [:]
        var settings = EarlyReplacement()
        /// The key of each node's NoExecute taint.
        var outages: [String: String] = [:]
        var isConfirmed = true
        var pods: [String: JSON] = [:]
        var now = epoch
        var replicasInStatus: Int64?

        mutating func add(_ name: String, on node: String, ready: Bool, toleration seconds: Int64 = 300) {
            let tolerations: [JSON] = [unreachable, notReady].map {
                ["key": .string($0), "operator": "Exists", "effect": "NoExecute", "tolerationSeconds": .int(seconds)]
            }
            pods[name] = pod(
                name, on: node, spec: ["tolerations": .array(tolerations)],
                status: readyStatus("10.0.0.1", since: now, ready: ready), owner: set)
        }

        mutating func setReady(_ name: String) {
            setCondition(
                ["type": "Ready", "status": "True", "lastTransitionTime": .string(Timestamp.seconds(now))], name)
        }

        mutating func setCondition(_ condition: JSON, _ name: String) {
            let all = pods[name]?["status", "conditions"]?.elements ?? []
            let others = all.filter { $0["type"] != condition["type"] }
            pods[name]?["status", "conditions"] = .array(others + (condition["$patch"] == nil ? [condition] : []))
        }

        /// Returns the creations and deletions.
        mutating func step() -> [String] {
            let rules = ReplacementRules(of: set, deployment: deployment, settings, now: now) {
                [outages, isConfirmed] name in
                let time = JSON.string(Timestamp.seconds(epoch))
                let taint = outages[name].map { ["key": .string($0), "effect": "NoExecute", "timeAdded": time] as JSON }
                let mark = isConfirmed && outages[name] == unreachable ? [TimedTaint(NodeView.confirmedLoss).json] : []
                return NodeView(node(name, taints: taint.map { [$0] + mark } ?? []))
            }
            let changes = ReplicaPlan(.replicaSet, set, now: now, rules: rules).changes(pods.values.map { PodView($0) })
            var steps: [String] = []
            for change in changes.flatMap({ if case .inParallel(let list) = $0 { list } else { [$0] } }) {
                switch change {
                case .create: steps.append("create")
                case .update(_, let object, _): replicasInStatus = object["status", "replicas"]?.int
                case .patch(_, let target, _, _, let patch):
                    setCondition(patch["status", "conditions"]?[0] ?? [:], target.name)
                case .delete(_, let target, _):
                    pods[target.name] = nil
                    steps.append("delete \(target.name)")
                default: break
                }
            }
            return steps
        }
    }

    private func lost(_ key: String = unreachable) -> Stage {
        var stage = Stage()
        stage.add("old", on: "w1", ready: false)
        stage.outages["w1"] = key
        return stage
    }

    @Test func `a replacement starts at once, and the old pod stays without quota or place in the status`() throws {
        var stage = lost()
        #expect(stage.step() == ["create"])
        stage.add("new", on: "w2", ready: true)
        stage.now += 290 * second
        #expect(stage.step() == [])
        #expect(QuotaUsage.of(try #require(stage.pods["old"]), .pods, now: 0)["pods"] == nil)
        #expect(stage.replicasInStatus == 1)
    }

    @Test func `a replacement that cannot get its image goes when the old pod is ready again`() throws {
        var stage = lost()
        #expect(stage.step() == ["create"])
        stage.add("new", on: "w2", ready: false)
        (stage.outages, stage.now) = ([:], epoch + 100 * second)
        #expect(stage.step() == [])
        stage.setReady("old")
        #expect(stage.step() == ["delete new"])
        #expect(Replacement(of: try #require(stage.pods["old"])) == nil)
    }

    @Test func `a pod that shares a node goes, although the old pod needs a minute to start`() {
        var stage = lost()
        stage.set["spec", "replicas"] = 2
        stage.add("other", on: "w2", ready: true)
        #expect(stage.step() == ["create"])
        stage.now += 20 * second
        stage.add("new", on: "w2", ready: true)
        stage.outages = [:]
        #expect(stage.step() == [])
        stage.now += 60 * second
        #expect(stage.step() == [])
        stage.setReady("old")
        #expect(stage.step() == ["delete new"])
    }

    @Test func `the original stays after a reboot, although it is the last to become ready`() {
        var stage = lost()
        _ = stage.step()
        stage.now += 10 * second
        stage.add("new", on: "w2", ready: true)
        stage.pods["new"]?["metadata", "creationTimestamp"] = .string(Timestamp.seconds(stage.now))
        (stage.outages, stage.now) = ([:], epoch + 40 * second)
        stage.setReady("old")
        #expect(stage.step() == ["delete new"])
    }

    @Test func `an old pod that does not become ready again goes`() {
        var stage = lost()
        _ = stage.step()
        stage.add("new", on: "w2", ready: true)
        stage.outages = [:]
        #expect(stage.step() == [])
        stage.now += 181 * second
        #expect(stage.step() == ["delete old"])
    }

    @Test func `the replacement of a replacement starts too, but not without end`() {
        var stage = lost()
        _ = stage.step()
        stage.add("second", on: "w1", ready: false)
        #expect(stage.step() == ["create"])
        stage.add("third", on: "w1", ready: false)
        #expect(stage.step() == [])
    }

    @Test func `a set without replicas ends the pod of a lost node`() {
        var stage = lost()
        _ = stage.step()
        stage.set["spec", "replicas"] = 0
        #expect(stage.step() == ["delete old"])
    }

    @Test(arguments: [notReady, unreachable])
    func `a node whose loss no other worker confirms has ten seconds`(key: String) {
        var stage = lost(key)
        stage.isConfirmed = false
        stage.now += 9 * second
        #expect(stage.step() == [])
        stage.now += second
        #expect(stage.step() == ["create"])
    }

    @Test func `a shutdown that has asked for a replacement gets its answer although the node is not ready`() throws {
        var stage = lost(Self.notReady)
        stage.setReady("old")
        var request = Replacement.awaited.condition
        request["lastTransitionTime"] = .string(Timestamp.seconds(epoch))
        stage.setCondition(request, "old")
        stage.now += 15 * second
        #expect(stage.step() == ["create"])
        stage.add("new", on: "w2", ready: true)
        #expect(stage.step() == [])
        #expect(Replacement(of: try #require(stage.pods["old"])) == .ready)
    }

    @Test func `a deployment without a surge still replaces the pod of a lost node`() {
        var stage = lost()
        stage.deployment?["spec", "strategy", "rollingUpdate", "maxSurge"] = 0
        #expect(stage.step() == ["create"])
    }

    @Test func `a set without an owner gets a replacement, unless a Deployment has orphaned it`() {
        var bare = lost()
        bare.deployment = nil
        var orphaned = bare
        orphaned.set["metadata", "annotations"] = ["deployment.kubernetes.io/revision": "1"]
        #expect(bare.step() == ["create"])
        #expect(orphaned.step() == [])
    }

    @Test(arguments: ["recreate", "claim", "template", "any taint", "webhook", "flag", "pinned", "host path"])
    func `other pods wait for their eviction`(reason: String) {
        var stage = lost()
        switch reason {
        case "recreate": stage.deployment?["spec", "strategy", "type"] = "Recreate"
        case "claim": stage.pods["old"]?["spec", "volumes"] = [["persistentVolumeClaim": ["claimName": "c"]]]
        case "template":
            stage.set["spec", "template", "spec", "tolerations"] = stage.pods["old"]?["spec", "tolerations"]
        case "any taint":
            stage.set["spec", "template", "spec", "tolerations"] = [["operator": "Exists", "effect": "NoSchedule"]]
        case "webhook": stage.add("old", on: "w1", ready: false, toleration: 120)
        case "host path":
            stage.set["spec", "template", "spec", "volumes"] = [["name": "d", "hostPath": ["path": "/data"]]]
            stage.set["spec", "template", "spec", "containers"] = [["volumeMounts": [["name": "d"]]]]
        case "flag": stage.settings = EarlyReplacement(ifUnreachable: false)
        default: stage.set["spec", "template", "spec", "nodeName"] = "w1"
        }
        #expect(stage.step() == [])
    }
}

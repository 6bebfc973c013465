// One predicate decides whether a pod gets a second copy, whatever the occasion.
import API
import Testing

struct SecondCopyTests {
    private func expectCopies(_ isAllowed: Bool, of stage: ReplicaStage) {
        var (lost, drained, crowded) = (stage, stage, stage)
        lost.lose("w1")
        drained.ask(for: "old")
        crowded.ask(for: "old", reason: "Spreading")
        let expected = isAllowed ? ["create n1 for old"] : []
        #expect([lost.step(), drained.step(), crowded.step()] == [expected, expected, expected])
        #expect(drained.state(of: "old") == (isAllowed ? .awaited : .ready))
    }

    @Test(arguments: ["recreate", "no surge", "no surge in percent", "foreign", "orphaned", "pinned", "bare"])
    func `only a set that may surge gets a second copy`(kind: String) {
        var stage = ReplicaStage()
        if ["foreign", "orphaned", "bare"].contains(kind) { stage.deployment = nil }
        switch kind {
        case "recreate": stage.deployment?["spec", "strategy", "type"] = "Recreate"
        case "no surge": stage.deployment?["spec", "strategy", "rollingUpdate", "maxSurge"] = 0
        case "no surge in percent": stage.deployment?["spec", "strategy", "rollingUpdate", "maxSurge"] = "0%"
        case "foreign": stage.set["metadata", "ownerReferences"] = [["kind": "Rollout", "uid": "o", "controller": true]]
        case "orphaned": stage.set["metadata", "annotations"] = ["deployment.kubernetes.io/revision": "1"]
        case "pinned": stage.set["spec", "template", "spec", "nodeName"] = "w1"
        default: break
        }
        expectCopies(kind == "bare", of: stage)
    }

    private static let lasting = ["persistentVolumeClaim", "nfs", "csi", "iscsi", "hostPath", "yetUnknown"]

    @Test(arguments: lasting + ["emptyDir", "ephemeral", "configMap", "secret", "projected", "downwardAPI", "image"])
    func `a pod that can write to a volume which outlives it gets no second copy`(type: String) {
        let writing: JSON = [["volumeMounts": [["name": "v"]]]]
        let uses: [(list: String, containers: JSON, isSourceReadOnly: Bool, writes: Bool)] = [
            ("containers", writing, false, true), ("initContainers", writing, false, true),
            ("containers", [["volumeDevices": [["name": "v"]]]], false, true), ("containers", writing, true, false),
            ("containers", [["volumeMounts": [["name": "v", "readOnly": true], ["name": "other"]]]], false, false)
        ]
        for use in uses {
            var volume: JSON = ["name": "v"]
            volume[type] = ["claimName": "shared", "readOnly": .bool(use.isSourceReadOnly)]
            var (ofPod, ofTemplate) = (ReplicaStage(), ReplicaStage())
            ofPod.pods["old"]?["spec", "volumes"] = [volume]
            ofPod.pods["old"]?["spec", use.list] = use.containers
            ofTemplate.set["spec", "template", "spec"] = ofPod.pods["old"]?["spec"]
            ofTemplate.set["spec", "template", "spec", "nodeName"] = nil
            ofTemplate.set["spec", "template", "spec", "tolerations"] = nil
            for stage in [ofPod, ofTemplate] { expectCopies(!use.writes || !Self.lasting.contains(type), of: stage) }
        }
    }

    @Test func `a pod that only reads a claim for one node gets no second copy`() {
        var stage = ReplicaStage()
        stage.pods["old"]?["spec", "volumes"] = [["persistentVolumeClaim": ["claimName": "disk", "readOnly": true]]]
        expectCopies(false, of: stage)
    }
}

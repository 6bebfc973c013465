import API
import Controllers
import Testing

private let claimResource = GroupVersionResource("", "v1", "persistentvolumeclaims")

/// Applies a stateful set's changes as the API server and the kubelets would.
private struct SetStage {
    var set: JSON
    var pods: [String: JSON] = [:]
    var revisions: [String: JSON] = [:]
    var claims: [String: JSON] = [:]
    var events: [String] = []
    var now = epoch

    init(_ spec: JSON = [:]) {
        var all: JSON = [
            "replicas": 3, "serviceName": "web", "podManagementPolicy": "OrderedReady",
            "selector": ["matchLabels": ["app": "web"]], "revisionHistoryLimit": 10,
            "updateStrategy": ["type": "RollingUpdate", "rollingUpdate": ["partition": 0]],
            "template": [
                "metadata": ["labels": ["app": "web"]], "spec": ["containers": [["name": "c", "image": "web:1"]]]
            ]
        ]
        for member in spec.object ?? [:] { all[member.key] = member.value }
        set = [
            "apiVersion": "apps/v1", "kind": "StatefulSet",
            "metadata": ["name": "web", "namespace": "default", "uid": "set-uid", "generation": 1], "spec": all
        ]
    }

    var status: JSON { self.set["status"] ?? [:] }
    var names: [String] { pods.keys.sorted() }
    func image(_ name: String) -> String? { pods[name]?["spec", "containers"]?[0]?["image"]?.string }

    func plan() -> [Change] {
        let found = claims
        return StatefulPlan.changes(
            set, pods: pods.values.sorted { $0.name < $1.name }.map { PodView($0) },
            revisions: revisions.values.sorted { $0.name < $1.name }, now: now, claim: { found[$0] })
    }

    mutating func round(ready: Bool = true) {
        now += second
        for change in plan() { apply(change) }
        for name in names where ready { setReady(name) }
    }

    mutating func settle() {
        for _ in 0..<40 where plan().contains(where: { !$0.summary.hasPrefix("again") }) { round() }
    }

    mutating func setReady(_ name: String, _ isReady: Bool = true) {
        guard pods[name]?["status", "phase"] != "Running" || !isReady else { return }
        pods[name]?["status"] = readyStatus("10.0.0.1", since: now, ready: isReady)
    }

    private mutating func apply(_ change: Change) {
        switch change {
        case .event(let event): events.append(event.message)
        case .apart(let lists): for one in lists.joined() { apply(one) }
        case .create(.controllerRevisions, let revision): revisions[revision.name] = revision
        case .update(.controllerRevisions, let revision, _): revisions[revision.name] = revision
        case .delete(.controllerRevisions, let target, _): revisions[target.name] = nil
        case .create(claimResource, let claim): claims[claim.name] = claim
        case .update(claimResource, let claim, _): claims[claim.name] = claim
        case .create(.pods, var pod):
            pod["metadata", "uid"] = .string("uid-\(pod.name)-\(now)")
            pod["status"] = ["phase": "Pending"]
            pods[pod.name] = pod
        case .delete(.pods, let target, _): pods[target.name] = nil
        case .update(.statefulSets, let object, "status"): set["status"] = object["status"]
        default: break
        }
    }
}

@Suite struct StatefulSetTests {
    @Test func `pods come one after the other, each when the one before is ready`() throws {
        var stage = SetStage()
        stage.round(ready: false)
        #expect(stage.revisions.count == 1)
        stage.round(ready: false)
        #expect(stage.names == ["web-0"])
        stage.round(ready: false)
        #expect(stage.names == ["web-0"])
        stage.setReady("web-0")
        stage.round(ready: false)
        #expect(stage.names == ["web-0", "web-1"])
        stage.settle()
        #expect(stage.names == ["web-0", "web-1", "web-2"])
        let pod = try #require(stage.pods["web-1"])
        #expect(pod["spec", "hostname"] == "web-1" && pod["spec", "subdomain"] == "web")
        #expect(pod.labels["apps.kubernetes.io/pod-index"] == "1")
        #expect(pod.labels["statefulset.kubernetes.io/pod-name"] == "web-1")
        #expect(pod.labels["controller-revision-hash"] == stage.status["currentRevision"]?.string)
        #expect(stage.status["readyReplicas"] == 3 && stage.status["availableReplicas"] == 3)
        #expect(stage.events.first == "Create Pod web-0 in StatefulSet web successful")
        #expect(stage.plan().summaries == [])
    }

    @Test func `in parallel all pods come at once, also when a few billion are asked for`() {
        var stage = SetStage(["podManagementPolicy": "Parallel"])
        stage.round()
        stage.round(ready: false)
        #expect(stage.names.count == 3)
        stage.set["spec", "replicas"] = 2_147_483_647
        #expect(stage.plan().created(.pods).count == 500)
    }

    @Test func `a scale-down takes the highest number first, one at a time`() {
        var stage = SetStage()
        stage.settle()
        stage.set["spec", "replicas"] = 1
        stage.round()
        #expect(stage.names == ["web-0", "web-1"])
        stage.settle()
        #expect(stage.names == ["web-0"])
        #expect(stage.status["replicas"] == 1)
    }

    @Test func `ordinals may begin elsewhere`() {
        var stage = SetStage(["replicas": 2, "ordinals": ["start": 5]])
        stage.settle()
        #expect(stage.names == ["web-5", "web-6"])
    }

    @Test func `an update goes from the highest number down to the partition`() {
        var stage = SetStage(["updateStrategy": ["type": "RollingUpdate", "rollingUpdate": ["partition": 1]]])
        stage.settle()
        let old = stage.status["currentRevision"]
        stage.set["spec", "template", "spec", "containers"] = [["name": "c", "image": "web:2"]]
        stage.round()
        stage.round()
        #expect(stage.names == ["web-0", "web-1"])
        stage.settle()
        #expect(stage.names.map(stage.image) == ["web:1", "web:2", "web:2"])
        #expect(stage.status["currentRevision"] == old && stage.status["updateRevision"] != old)
        #expect(stage.status["updatedReplicas"] == 2 && stage.status["currentReplicas"] == 1)
        // A pod below the partition comes back as it was.
        stage.pods["web-0"] = nil
        stage.settle()
        #expect(stage.image("web-0") == "web:1")
        stage.set["spec", "updateStrategy", "rollingUpdate", "partition"] = 0
        stage.settle()
        #expect(stage.image("web-0") == "web:2")
        #expect(stage.status["currentRevision"] == stage.status["updateRevision"])
    }

    @Test func `an update that is not ready stops; more may be down when the set allows it`() {
        var stage = SetStage()
        stage.settle()
        stage.set["spec", "template", "spec", "containers"] = [["name": "c", "image": "broken"]]
        for _ in 0..<8 { stage.round(ready: false) }
        #expect(stage.names.map(stage.image) == ["web:1", "web:1", "broken"])
        stage.set["spec", "updateStrategy", "rollingUpdate", "maxUnavailable"] = 2
        stage.set["spec", "podManagementPolicy"] = "Parallel"
        for _ in 0..<4 { stage.round(ready: false) }
        #expect(stage.names.map(stage.image) == ["web:1", "broken", "broken"])
        // The broken pods use up the budget, and still get the corrected template.
        stage.set["spec", "template", "spec", "containers"] = [["name": "c", "image": "web:2"]]
        for _ in 0..<4 { stage.round(ready: false) }
        #expect(stage.names.map(stage.image) == ["web:1", "web:2", "web:2"])
    }

    @Test func `an undo makes the old revision the last one`() {
        var stage = SetStage(["replicas": 1])
        stage.settle()
        stage.set["spec", "template", "spec", "containers"] = [["name": "c", "image": "web:2"]]
        stage.settle()
        stage.set["spec", "template", "spec", "containers"] = [["name": "c", "image": "web:1"]]
        stage.settle()
        #expect(stage.revisions.values.compactMap { $0["revision"]?.int }.sorted() == [2, 3])
        #expect(stage.image("web-0") == "web:1")
    }

    @Test func `a pod counts as up only after its minimum of seconds`() {
        var stage = SetStage(["minReadySeconds": 10])
        stage.round()
        stage.round()
        #expect(stage.plan().summaries.first == "again 10000")
        stage.now += 3 * second
        #expect(stage.plan().created(.pods).isEmpty)
        stage.now += 7 * second
        #expect(stage.plan().created(.pods).map(\.name) == ["web-1"])
    }

    @Test func `a pod that ended is made anew, and takes its claim again`() {
        let template: JSON = ["metadata": ["name": "data"], "spec": ["accessModes": ["ReadWriteOnce"]]]
        var stage = SetStage(["replicas": 1, "volumeClaimTemplates": [template]])
        stage.settle()
        #expect(stage.claims["data-web-0"]?.labels == ["app": "web"])
        let volume = stage.pods["web-0"]?["spec", "volumes"]?[0]
        #expect(volume?["persistentVolumeClaim", "claimName"] == "data-web-0")
        let first = stage.pods["web-0"]?.uid
        stage.pods["web-0"]?["status", "phase"] = "Failed"
        stage.settle()
        #expect(stage.pods["web-0"] != nil && stage.pods["web-0"]?.uid != first)
        #expect(stage.claims.count == 1)
    }

    @Test func `claims go with the set or with a pod that is too many, as the policy says`() {
        let template: JSON = ["metadata": ["name": "data"], "spec": ["accessModes": ["ReadWriteOnce"]]]
        var stage = SetStage([
            "replicas": 2, "volumeClaimTemplates": [template],
            "persistentVolumeClaimRetentionPolicy": ["whenDeleted": "Delete", "whenScaled": "Delete"]
        ])
        stage.settle()
        #expect(stage.claims["data-web-1"]?.controllerReference?["uid"] == "set-uid")
        stage.set["spec", "replicas"] = 1
        let owner = stage.plan().updated(claimResource)?.controllerReference
        #expect(owner?["kind"] == "Pod" && owner?["name"] == "web-1")
        stage.set["spec", "replicas"] = 2
        stage.set["spec", "persistentVolumeClaimRetentionPolicy"] = ["whenDeleted": "Retain", "whenScaled": "Retain"]
        stage.settle()
        #expect(stage.claims.values.allSatisfy { $0.ownerReferences.isEmpty })
    }

    @Test func `a pod of the set's name without an owner is adopted, another one is left alone`() {
        let stage = SetStage()
        let orphans = ["web-0", "web-x"].map { PodView(pod($0)) }
        let changes = StatefulPlan.changes(stage.set, pods: orphans, revisions: [], now: epoch)
        #expect(changes.summaries.prefix(2) == ["require statefulsets web", "patch pods web-0"])
        #expect(changes.summaries.count == 3)
    }

    /// A set with one pod that never gets ready.
    private func brokenStage(_ management: String, whenDeleted: String, claims: [String: JSON] = [:]) -> SetStage {
        let template: JSON = ["metadata": ["name": "data"], "spec": ["accessModes": ["ReadWriteOnce"]]]
        var stage = SetStage([
            "replicas": 1, "volumeClaimTemplates": [template], "podManagementPolicy": .string(management),
            "persistentVolumeClaimRetentionPolicy": ["whenDeleted": .string(whenDeleted), "whenScaled": "Retain"]
        ])
        stage.claims = claims
        for _ in 0..<4 { stage.round(ready: false) }
        return stage
    }

    @Test(arguments: ["OrderedReady", "Parallel"])
    func `with Delete, the set owns the new or reused claim of a pod that is never ready`(_ management: String) {
        let reused: JSON = ["metadata": ["name": "data-web-0", "namespace": "default"]]
        for claims in [[:], ["data-web-0": reused]] {
            let stage = brokenStage(management, whenDeleted: "Delete", claims: claims)
            #expect(stage.claims["data-web-0"]?.controllerReference?["uid"] == "set-uid")
        }
    }

    @Test(arguments: ["OrderedReady", "Parallel"])
    func `a change to Retain releases the claim of a pod that is not ready`(_ management: String) {
        var stage = brokenStage(management, whenDeleted: "Delete")
        stage.settle()
        stage.round()
        stage.setReady("web-0", false)
        #expect(stage.claims["data-web-0"]?.ownerReferences.count == 1)
        stage.set["spec", "persistentVolumeClaimRetentionPolicy", "whenDeleted"] = "Retain"
        stage.round(ready: false)
        #expect(stage.claims["data-web-0"]?.ownerReferences.count == 0)
    }

    @Test func `a change to Delete reaches the claim of an unready pod in a parallel set`() {
        var stage = brokenStage("Parallel", whenDeleted: "Retain")
        stage.set["spec", "persistentVolumeClaimRetentionPolicy", "whenDeleted"] = "Delete"
        stage.round(ready: false)
        #expect(stage.claims["data-web-0"]?.controllerReference?["uid"] == "set-uid")
    }

    @Test func `a parallel set handles its pods in groups that double`() {
        var stage = SetStage(["podManagementPolicy": "Parallel", "replicas": 6, "ordinals": ["start": 2]])
        stage.round()
        let groups = stage.plan().map { [$0].created(.pods).map(\.name) }.filter { !$0.isEmpty }
        #expect(groups == [["web-2"], ["web-3", "web-4"], ["web-5", "web-6", "web-7"]])
    }

    @Test func `a terminating pod that loses its label is released`() {
        var stage = SetStage()
        stage.settle()
        stage.pods["web-2"]?["metadata", "deletionTimestamp"] = .string(Timestamp.seconds(epoch))
        stage.pods["web-2"]?["metadata", "labels", "app"] = "other"
        #expect(stage.plan().summaries == ["patch pods web-2"])
    }
}

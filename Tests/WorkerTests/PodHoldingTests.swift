// A pod releases its volumes when it ends, and a postStart hook holds back the next container.
import API
import CRI
import PodStorage
import Pods
import Testing

private let once: JSON = ["containers": [["name": "c", "image": "img"]], "restartPolicy": "Never"]

struct PodHoldingTests {
    @Test(arguments: [false, true]) func `an ended pod frees its volumes, until that succeeds`(isEvicted: Bool) {
        var stage = PodStage(testPod(once))
        stage.settle()
        #expect(stage.releases == 0)
        stage.keepsVolumes = true
        if isEvicted { stage.life.evict(.init(reason: "Evicted", message: "")) } else { stage.exit("c", code: 0) }
        stage.settle()
        #expect(stage.releases == 1 && stage.life.holdsVolumes)
        stage.keepsVolumes = false
        for _ in 0..<3 { stage.pass(seconds: 10) }
        #expect(stage.releases == 2 && !stage.life.holdsVolumes && !stage.log.contains("clean up"))
    }

    @Test func `an ended pod's containers may go once the API has its phase, and its status stays`() {
        var stage = PodStage(testPod(once))
        stage.settle()
        stage.life.evict(.init(reason: "Evicted", message: ""))
        stage.settle()
        stage.observe()
        #expect(stage.life.removableContainers.isEmpty)
        var pod = testPod(once)
        pod["status"] = stage.status
        stage.life.update(pod, now: stage.now)
        #expect(stage.life.removableContainers.map(\.name) == ["c"])
        stage.containers = []
        stage.observe()
        stage.settle()
        #expect(stage.life.removableContainers.isEmpty && stage.status == pod["status"])
    }

    @Test func `a postStart hook holds back its container's readiness and the next container`() {
        let hooked: JSON = ["name": "a", "image": "img", "lifecycle": ["postStart": ["sleep": ["seconds": 9]]]]
        var stage = PodStage(testPod(["containers": [hooked, ["name": "b", "image": "img"]]]))
        for _ in 0..<2 { for action in stage.life.decide(now: stage.now).actions { stage.perform(action) } }
        let start = PodAction.startContainer(name: "a", attempt: 0, sandboxID: "sandbox-0")
        #expect(stage.life.decide(now: stage.now).actions == [start])
        var duringHook = stage
        stage.perform(start)
        duringHook.containers = stage.containers
        duringHook.observe()
        duringHook.settle()
        #expect(duringHook.container(0)["ready"] == false && !duringHook.log.contains("start b#0"))
        stage.settle()
        #expect(stage.condition("Ready") == "True")
    }

    @Test func `an unused volume is set up when an ephemeral container mounts it`() {
        var spec = once
        spec["volumes"] = [["name": "v", "emptyDir": [:]]]
        var stage = PodStage(testPod(spec))
        stage.settle()
        #expect(stage.life.spec.usedVolumes.isEmpty && !stage.takeLog().isEmpty)
        spec["ephemeralContainers"] = [["name": "e", "image": "img", "volumeMounts": [["name": "v"]]]]
        stage.life.update(testPod(spec), now: stage.now)
        stage.settle()
        #expect(stage.takeLog() == ["prepare", "start e#0"])
    }

    @Test func `a subPathExpr without a value mounts nothing`() {
        let container: JSON = ["volumeMounts": [["name": "v", "mountPath": "/v", "subPathExpr": "$(B)$(A)"]]]
        let error = #expect(throws: ConfigurationError.self) {
            try VolumeMounts(podDirectory: "/nowhere").mounts(
                container, volumes: ["v": ReadyVolume(path: "/nowhere")], environment: [.init("A", "")])
        }
        #expect(error?.message == "missing value for A, B")
    }
}

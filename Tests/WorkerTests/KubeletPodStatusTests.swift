// The status of a container while it is replaced: its present state, not the next one.
import API
import CRI
import Pods
import Testing

private let simple: JSON = ["containers": [["name": "c", "image": "img"]], "terminationGracePeriodSeconds": 30]

struct PodStatusTests {
    @Test func `before its sandbox a pod has the node's address if it shares its network, and no resources`() {
        var spec: JSON = simple
        spec["hostNetwork"] = true
        var stage: PodStage = PodStage(testPod(spec))
        #expect(stage.status["podIP"] == "10.89.0.11")
        #expect(stage.container(0).object?.keys.contains("resources") == false)
        stage.settle()
        #expect(stage.container(0)["resources"] == [:])
    }

    @Test func `a container's limits show those that it takes from the pod`() {
        let container: JSON = ["name": "c", "image": "img", "resources": ["limits": ["cpu": "100m"]]]
        var stage: PodStage = PodStage(testPod(["containers": [container], "resources": ["limits": ["memory": "1Gi"]]]))
        stage.settle()
        #expect(stage.container(0)["resources"] == ["limits": ["cpu": "100m", "memory": "1Gi"]])
    }

    @Test func `a container that failed to start and is not restarted is terminated while others run`() {
        let containers: JSON = [["name": "a", "image": "img"], ["name": "b", "image": "img"]]
        var stage: PodStage = PodStage(testPod(["containers": containers, "restartPolicy": "Never"]))
        stage.settle()
        stage.exit("a", code: 128)
        let failure: PodOutcome = .containerFailed(name: "a", reason: "RunContainerError", message: "no", nil)
        _ = stage.life.finished(failure, now: stage.now)
        #expect(stage.container(0)["state", "terminated", "exitCode"] == 128)
    }

    @Test func `an ended ephemeral container that the runtime has forgotten stays ended`() {
        var spec: JSON = simple
        spec["ephemeralContainers"] = [["name": "debug", "image": "img"]]
        var pod: JSON = testPod(spec)
        pod["status"] = ["ephemeralContainerStatuses": [["name": "debug", "state": ["terminated": ["exitCode": 3]]]]]
        var stage: PodStage = PodStage(pod)
        stage.settle()
        #expect(stage.containers.map(\.status.name) == ["c"])
        let status: JSON = stage.life.status(previous: pod["status"] ?? [:], now: stage.now)
        #expect(status["ephemeralContainerStatuses"]?[0]?["state", "terminated", "exitCode"] == 3)
    }

    @Test func `a probe that cannot run in a container that has exited gives no event`() {
        var stage: PodStage = PodStage(testPod(simple))
        stage.settle()
        stage.exit("c", code: 0)
        let outcome: PodOutcome = .probeErrored(name: "c", id: "c1", kind: .readiness, message: "not running")
        let events: [PodAction] = stage.life.finished(outcome, now: stage.now).actions
        #expect(events.isEmpty)
    }

    /// The runtime has made the next attempt and not started it yet.
    private func withMadeSuccessor(_ stage: inout PodStage) {
        var next = stage.containers[0]
        next.status.id = "next"
        next.status.attempt = 1
        next.status.state = .created
        next.status.createdAt = stage.now
        next.status.startedAt = 0
        stage.containers.append(next)
        stage.observe()
    }

    @Test func `a container whose successor is made but not started shows how it ended`() {
        var stage = PodStage(testPod(simple))
        stage.settle()
        stage.exit("c", code: 3)
        withMadeSuccessor(&stage)
        #expect(stage.container(0)["state", "terminated", "exitCode"] == 3)
        #expect(stage.container(0)["containerID"] == "containerd://c1")
        #expect(stage.container(0)["restartCount"] == 0)
        #expect(stage.status["phase"] == "Running")
    }

    @Test func `a container that is made for the first time is being created`() {
        var stage = PodStage(testPod(simple))
        stage.settle()
        stage.containers[0].status.state = .created
        stage.observe()
        #expect(stage.container(0)["state", "waiting", "reason"] == "ContainerCreating")
        #expect(stage.status["phase"] == "Pending")
    }

    @Test func `after the node was restarted a container is being created and its end is its last state`() {
        var stage = PodStage(testPod(simple))
        stage.settle()
        stage.exit("c", code: 255, tells: false)
        stage.containers[0].status.reason = "Unknown"
        stage.sandboxes[0].isReady = false
        stage.observe()
        #expect(stage.container(0)["state", "waiting", "reason"] == "ContainerCreating")
        #expect(stage.container(0)["lastState", "terminated", "reason"] == "Unknown")
        #expect(stage.container(0)["ready"] == false)
        #expect(stage.status["phase"] == "Running")
        stage.settle()
        #expect(stage.container(0)["state", "running"] != nil)
        #expect(stage.container(0)["restartCount"] == 1)
    }

    @Test func `a container that is not restarted keeps its end when the sandbox is gone`() {
        var spec = simple
        spec["restartPolicy"] = "Never"
        var stage = PodStage(testPod(spec))
        stage.settle()
        stage.exit("c", code: 0)
        stage.settle()
        #expect(stage.container(0)["state", "terminated", "reason"] == "Completed")
        #expect(stage.status["phase"] == "Succeeded")
    }

    /// The kubelet looks at all pods each second; only one that differs is worth a decision and a status.
    @Test func `a look at the runtime tells whether it shows anything new of a pod`() {
        var stage = PodStage(testPod(simple))
        stage.settle()
        stage.observe()
        func look() -> Bool {
            let seen = ObservedPod(sandboxes: stage.sandboxes, ips: ["10.244.1.5"], containers: stage.containers)
            return stage.life.observe(seen)
        }
        let before = look()
        stage.exit("c", code: 1, tells: false)
        #expect([before, look(), look()] == [false, true, false])
    }

    @Test func `each pod is looked at every ten seconds, and not all at once`() {
        var stage = NodeStage(milliCPU: 1000)
        let pods = (0..<30).map { number -> JSON in
            var pod = testPod(simple)
            pod["metadata", "uid"] = .string("u\(number)")
            return pod
        }
        stage.pods.sync(pods, now: stage.now)
        stage.settle()
        let begin = stage.now
        let wakes = (0..<10).map { _ -> Nanoseconds in
            stage.now = stage.pods.decide(now: stage.now).wakeAt ?? .max
            return stage.now &- begin
        }
        #expect(wakes == (1...10).map { Nanoseconds.seconds($0) })
    }
}

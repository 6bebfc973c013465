// How pods end, decision by decision, and which clock counts.
import API
import CRI
import Pods
import Testing

private let simple: JSON = ["containers": [["name": "c", "image": "img"]], "terminationGracePeriodSeconds": 30]

private func deleted(_ pod: JSON, at time: Nanoseconds, grace: Int64) -> JSON {
    var pod = pod
    pod["metadata", "deletionTimestamp"] = .string(TimeText.text(time))
    pod["metadata", "deletionGracePeriodSeconds"] = .int(grace)
    return pod
}

struct PodEndingTests {
    @Test func `the grace period begins when the deletion is seen, whatever other clocks say`() {
        let pod = testPod(simple)
        var stage = PodStage(pod)
        stage.settle()
        _ = stage.takeLog()
        // By this node's clock the master's deletion was long ago.
        stage.life.update(deleted(pod, at: stage.now - .seconds(600), grace: 30), now: stage.now)
        stage.settle()
        #expect(stage.takeLog().first == "kill c grace 30 podEnds")
    }

    @Test(arguments: [true, false]) func `an evicted replica runs until it is replaced, or for 30 s`(isReplaced: Bool) {
        var stage = PodStage(testPod(simple))
        stage.settle()
        _ = stage.takeLog()
        var pod = deleted(testPod(simple), at: stage.now, grace: 30)
        let disruption: JSON = ["type": "DisruptionTarget", "status": "True"]
        pod["status", "conditions"] = [disruption, Replacement.awaited.condition]
        stage.life.update(pod, now: stage.now)
        stage.settle()
        #expect(stage.takeLog() == [])
        if isReplaced { pod["status", "conditions"] = [disruption, Replacement.ready.condition] }
        stage.now += .seconds(isReplaced ? 5 : 30)
        stage.life.update(pod, now: stage.now)
        stage.settle()
        #expect(stage.takeLog().first == "kill c grace 30 podEnds")
    }

    @Test func `a pod that was deleted by force holds its devices until its containers have ended`() {
        var stage = PodStage(testPod(simple))
        stage.settle()
        stage.life.markGone()
        #expect(stage.life.holdsClaims)
        stage.settle()
        #expect(!stage.life.holdsClaims)
    }

    @Test func `hooks of sidecars run beside the containers that they serve, and only once`() {
        let pod = testPod([
            "containers": [["name": "c", "image": "img"]], "terminationGracePeriodSeconds": 30,
            "initContainers": [
                [
                    "name": "s", "image": "img", "restartPolicy": "Always",
                    "lifecycle": ["preStop": ["sleep": ["seconds": 1]]]
                ],
                ["name": "t", "image": "img", "restartPolicy": "Always"]
            ]
        ])
        var stage = PodStage(pod)
        stage.settle()
        _ = stage.takeLog()
        stage.life.update(deleted(pod, at: stage.now, grace: 30), now: stage.now)
        stage.settle()
        let wanted = [
            "hook s grace 30", "kill c grace 30 podEnds", "kill t grace 30 podEnds", "kill s grace 30 podEndsAfterHook"
        ]
        #expect(Array(stage.takeLog().prefix(4)) == wanted)
    }

    @Test func `a pod has succeeded when its sidecars have ended too`() {
        let sidecar: JSON = ["name": "s", "image": "img", "restartPolicy": "Always"]
        var stage = PodStage(
            testPod([
                "containers": [["name": "c", "image": "img"]], "initContainers": [sidecar], "restartPolicy": "Never"
            ]))
        stage.settle()
        stage.exit("c", code: 0)
        #expect(stage.status["phase"] == "Running")
        stage.settle()
        #expect(stage.status["phase"] == "Succeeded")
    }

    @Test func `a pod that is deleted before it started leaves no container waiting`() {
        let pod = testPod(simple)
        var stage = PodStage(pod)
        stage.life.update(deleted(pod, at: stage.now, grace: 0), now: stage.now)
        stage.settle()
        #expect(stage.status["phase"] == "Failed")
        #expect(stage.container(0)["state", "terminated", "reason"] == "ContainerStatusUnknown")
        #expect(stage.container(0)["state", "terminated", "exitCode"] == 137)
    }

    @Test func `a longer grace of a deletion outweighs the spec's`() {
        let pod = testPod(simple)
        var stage = PodStage(pod)
        stage.settle()
        stage.life.update(deleted(pod, at: stage.now, grace: 120), now: stage.now)
        stage.settle()
        #expect(stage.takeLog().contains("kill c grace 120 podEnds"))
    }

    @Test func `a wall clock that jumps changes no pause before a restart`() {
        var stage = PodStage(testPod(simple), wallClockOffset: .seconds(3600))
        stage.settle()
        func crash(_ stage: inout PodStage) {
            stage.exit("c", code: 1, tells: false)
            stage.containers[stage.containers.count - 1].status.finishedAt = stage.now + .seconds(3600)
            stage.observe()
            stage.settle()
        }
        crash(&stage)
        crash(&stage)
        #expect(stage.container(0)["state", "waiting", "reason"] == "CrashLoopBackOff")
        stage.life.wallClockOffset = 0
        _ = stage.takeLog()
        stage.pass(seconds: 9)
        #expect(stage.takeLog().isEmpty)
        stage.pass(seconds: 1)
        #expect(stage.takeLog() == ["start c#2"])
    }

    @Test func `a deadline counts from when the pod was accepted, by the clock of this process`() {
        var spec = simple
        spec["activeDeadlineSeconds"] = 100
        var pod = testPod(spec)
        let wall: Nanoseconds = .seconds(7200)
        pod["status"] = ["startTime": .string(TimeText.text(.seconds(1_700_000_000) + wall - .seconds(60)))]
        var stage = PodStage(pod, wallClockOffset: wall)
        stage.settle()
        stage.life.wallClockOffset = 0
        stage.pass(seconds: 39)
        #expect(stage.status["phase"] == "Running")
        stage.pass(seconds: 1)
        #expect(stage.status["reason"] == "DeadlineExceeded")
    }

    @Test func `a pod whose records the runtime keeps is deleted, and the records are tried again ever more rarely`() {
        let pod = testPod(simple)
        var stage = PodStage(pod)
        stage.settle()
        stage.remains = "cannot delete a created task"
        stage.life.update(deleted(pod, at: stage.now, grace: 0), now: stage.now)
        stage.settle()
        #expect(stage.takeLog().suffix(3) == ["stop sandbox", "clean up", "delete"])
        #expect(!stage.life.isOver)
        for _ in 0..<3600 { stage.pass(seconds: 1) }
        let tries = stage.takeLog().filter { $0 == "remove remains" }.count
        #expect((10...30).contains(tries), "\(tries) tries in an hour")
        stage.remains = ""
        stage.pass(seconds: 300)
        #expect(stage.life.isOver)
    }

    @Test func `a dead container that the runtime keeps is removed ever more rarely`() {
        var stage = PodStage(testPod(simple))
        stage.settle()
        for _ in 0..<2 {
            stage.pass(seconds: 700)
            stage.exit("c", code: 1)
            stage.settle()
        }
        stage.keepsRecords = true
        _ = stage.takeLog()
        for _ in 0..<600 {
            stage.observe()
            stage.pass(seconds: 1)
        }
        let tries = stage.takeLog().filter { $0 == "c1 stays" }.count
        #expect((5...12).contains(tries), "\(tries) tries in ten minutes")
    }

    @Test func `an evicted pod counts as ended only once it has stopped`() {
        var stage = PodStage(testPod(simple))
        stage.settle()
        #expect(!stage.life.isKeptAfterEnd)
        stage.life.evict(.init(reason: "Evicted", message: "too much", graceSeconds: 1, isDisruption: true))
        #expect(!stage.life.isKeptAfterEnd)
        stage.settle()
        #expect(stage.life.isKeptAfterEnd)
    }

    @Test func `an evicted pod fails with its reason and ends within a second`() {
        var stage = PodStage(testPod(simple))
        stage.settle()
        _ = stage.takeLog()
        stage.life.evict(.init(reason: "Evicted", message: "too much", graceSeconds: 1, isDisruption: true))
        stage.settle()
        #expect(stage.takeLog() == ["kill c grace 1 podEnds", "stop sandbox"])
        #expect(stage.status["phase"] == "Failed")
        #expect(stage.status["reason"] == "Evicted")
        let condition = stage.status["conditions"]?.elements.first { $0["type"] == "DisruptionTarget" }
        #expect(condition?["reason"] == "TerminationByKubelet")
        #expect(condition?["status"] == "True")
    }

    @Test func `every container of a pod with init containers waits as PodInitializing`() {
        var spec = simple
        spec["initContainers"] = [["name": "a", "image": "img"]]
        let stage = PodStage(testPod(spec))
        let initial = stage.status["initContainerStatuses"]?[0]
        #expect(initial?["state", "waiting", "reason"] == "PodInitializing")
        #expect(stage.container(0)["state", "waiting", "reason"] == "PodInitializing")
    }

    @Test func `a restarted kubelet leaves a ready container ready until its probe fails`() {
        var spec = simple
        spec["containers"] = [
            [
                "name": "c", "image": "img", "startupProbe": ["tcpSocket": ["port": 80]],
                "readinessProbe": ["tcpSocket": ["port": 80], "periodSeconds": 5, "failureThreshold": 1]
            ]
        ]
        var first = PodStage(testPod(spec))
        first.settle()
        #expect(first.condition("Ready") == "True")
        var pod = testPod(spec)
        pod["status"] = first.status
        var stage = PodStage(pod)
        stage.sandboxes = first.sandboxes
        stage.containers = first.containers
        stage.observe()
        #expect(stage.condition("Ready") == "True")
        #expect(stage.container(0)["started"] == true)
        stage.probeAnswer[.readiness] = false
        stage.settle()
        #expect(stage.condition("Ready") == "False")
    }

    @Test func `a container that ends slowly is unready once its readiness probe fails`() {
        let probe: JSON = ["tcpSocket": ["port": 80], "periodSeconds": 5, "failureThreshold": 1]
        var spec = simple
        spec["containers"] = [["name": "c", "image": "img", "readinessProbe": probe, "livenessProbe": probe]]
        let pod = testPod(spec)
        var stage = PodStage(pod)
        stage.settle()
        #expect(stage.condition("Ready") == "True")
        stage.life.update(deleted(pod, at: stage.now, grace: 300), now: stage.now)
        // The container gets its signal and goes on with the requests that it has.
        _ = stage.life.decide(now: stage.now)
        stage.now += .seconds(5)
        stage.probeAnswer[.readiness] = false
        _ = stage.takeLog()
        for action in stage.life.decide(now: stage.now).actions { stage.perform(action) }
        #expect(stage.takeLog() == ["probe Readiness false"])
        #expect(stage.condition("Ready") == "False")
    }

    @Test func `a probe that could not be made changes nothing`() {
        var spec = simple
        spec["containers"] = [
            [
                "name": "c", "image": "img",
                "livenessProbe": ["exec": ["command": ["x"]], "periodSeconds": 1, "failureThreshold": 1]
            ]
        ]
        var stage = PodStage(testPod(spec))
        stage.settle()
        let outcome = PodOutcome.probeErrored(name: "c", id: "c1", kind: .liveness, message: "rpc error")
        let told = stage.life.finished(outcome, now: stage.now).actions
        #expect(told.count == 1)
        #expect(stage.life.decide(now: stage.now).actions.isEmpty)
        #expect(stage.status["phase"] == "Running")
    }
}

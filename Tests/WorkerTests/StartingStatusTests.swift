// The statuses that the kubelet writes while a pod's first container starts.
import API
import CRI
import Pods
import Testing

struct StartingStatusTests {
    @Test(arguments: [true, false]) func `a created container is reported with the outcome of its start`(
        starts: Bool
    ) throws {
        var pods = NodePods(hostIPs: ["10.0.0.1"])
        pods.sync([testPod(["containers": [["name": "c", "image": "img"]]])], now: 1)
        pods.observe([:], epochs: pods.epochs, now: 2)
        var sandbox = Sandbox()
        (sandbox.id, sandbox.isReady) = ("s", true)
        for outcome in [PodOutcome.prepared, .sandboxStarted(sandbox, ips: ["10.244.1.5"]), nil] {
            for write in pods.decide(now: 3).statuses { pods.statusWritten("u1", write.status, now: 3) }
            if let outcome { _ = pods.finished("u1", outcome, now: 3) }
        }
        try #require(pods.life("u1")?.containers.first?.inFlight == .starting)

        var container = ObservedContainer(status: ContainerStatus(), sandboxID: "s")
        (container.status.id, container.status.name, container.status.state) = ("c1", "c", .created)
        let seen = ObservedPod(sandboxes: [sandbox], ips: ["10.244.1.5"], containers: [container])
        pods.observe(["u1": seen], epochs: pods.epochs, now: .second)
        #expect(pods.life("u1")?.containers.first?.current?.status.id == "c1")
        #expect(pods.decide(now: .second).statuses.isEmpty)

        if starts { container.status.state = .running }
        let failure = PodOutcome.containerFailed(name: "c", reason: "RunContainerError", message: "no", container)
        _ = pods.finished("u1", starts ? .containerStarted(name: "c", container) : failure, now: .second)
        let status = try #require(pods.decide(now: .seconds(2)).statuses.first?.status)
        let state = status["containerStatuses"]?[0]?["state"]
        #expect(starts ? state?["running"] != nil : state?["waiting", "reason"] == "RunContainerError")
    }
}

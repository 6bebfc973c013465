// A container that the runtime loses while the kubelet stops it, or after its pod has ended.
import API
import CRI
import Pods
import Testing

struct LostContainerTests {
    @Test func `a pod ends although its container vanished during the kill`() {
        var pod = testPod(["containers": [["name": "c", "image": "img"]]])
        pod["metadata", "deletionTimestamp"] = "2026-01-01T00:00:00Z"
        var status = ContainerStatus()
        (status.id, status.name, status.state) = ("c0", "c", .running)
        var life = PodLife(pod: pod, hostIPs: ["10.0.0.1"], now: 1)
        life.observe(ObservedPod(containers: [ObservedContainer(status: status, sandboxID: "s")]))
        #expect(life.decide(now: 2).actions.contains { if case .killContainer = $0 { true } else { false } })
        life.observe(ObservedPod())
        _ = life.finished(.containerKilled(name: "c", id: "c0", nil), now: 3)
        #expect(life.decide(now: 4).actions == [.cleanUp])
    }

    @Test(arguments: [Int32(0), 1])
    func `a pod that has ended does not run again when the runtime loses its records`(exitCode: Int32) {
        let pod = testPod(["containers": [["name": "c", "image": "img"]], "restartPolicy": "Never"])
        var status = ContainerStatus()
        (status.id, status.name, status.state, status.exitCode) = ("c0", "c", .exited, exitCode)
        var life = PodLife(pod: pod, hostIPs: ["10.0.0.1"], now: 1)
        life.observe(ObservedPod(containers: [ObservedContainer(status: status, sandboxID: "s")]))
        life.observe(ObservedPod())
        #expect(life.decide(now: 2).actions == [.release])
        #expect(life.phase == (exitCode == 0 ? "Succeeded" : "Failed"))
    }
}

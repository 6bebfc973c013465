// A container that the runtime loses while the kubelet stops it.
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
        life.observe(PodSeen(containers: [SeenContainer(status: status, sandboxID: "s")]))
        #expect(life.decide(now: 2).actions.contains { if case .killContainer = $0 { true } else { false } })
        life.observe(PodSeen())
        _ = life.finished(.containerKilled(name: "c", id: "c0", nil), now: 3)
        #expect(life.decide(now: 4).actions == [.cleanUp])
    }
}

// The kubelet's status writes do not revive a pod that another writer, such as the pod garbage collector, has ended.
import API
import Kubelet
import Pods
import Testing

struct TerminalPhaseTests {
    @Test(arguments: [false, true])
    func `the phase Failed survives the kubelet's next status`(hasSeenFailure: Bool) async throws {
        let client = MemoryClient()
        var pod = testPod(["containers": [["name": "c", "image": "img"]]])
        pod["status"] = ["phase": "Running"]
        let running = client.put(.pods, pod)
        pod = running
        pod["status", "phase"] = "Failed"
        let failed = client.put(.pods, pod)
        let status: JSON = ["phase": "Running", "hostIP": "10.0.0.1"]
        try await PodStatusWriter(client: client).write(hasSeenFailure ? failed : running, known: [:], status)
        let written = client.object(.pods, pod.namespace, pod.name)?["status"]
        #expect(written?["phase"] == "Failed")
        #expect(written?["hostIP"] == "10.0.0.1")
    }
}

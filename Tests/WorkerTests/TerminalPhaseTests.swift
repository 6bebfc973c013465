// The kubelet's status writes do not revive a pod that another writer, such as the pod garbage collector, has ended,
// and do not keep a pod from its deletion.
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

    @Test func `a pod whose last status is too large is deleted`() async {
        let client = MemoryClient()
        let pod = client.put(.pods, testPod(["containers": [["name": "c", "image": "img"]]]))
        let status: JSON = ["phase": "Failed", "message": .string(String(repeating: "x", count: 4 << 20))]
        let context = PodContext(
            pod: pod, spec: PodSpec(pod), ips: [], status: status, sandbox: nil, containerIDs: [:], isRemoval: true)
        #expect(await PodStatusWriter(client: client).finish(context) == .deleted)
        #expect(client.all(.pods).isEmpty)
    }
}

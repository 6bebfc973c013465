// The reports of a simulated node over a pod's life.
import API
import TestCluster
import Testing

@Suite struct SimulatedPodTests {
    @Test(
        arguments: [
            ("Always", nil, "Running", true), ("Never", nil, "Succeeded", false), ("Never", "3", "Failed", false),
            ("OnFailure", "3", "Running", false), ("Never", "three", "Pending", false)
        ] as [(String, String?, String, Bool)])
    func `a pod reaches the phase of its policy and exit code, and stays there`(
        _ policy: String, _ code: String?, _ phase: String, _ isReady: Bool
    ) {
        var pod: JSON = ["spec": ["restartPolicy": .string(policy), "containers": [["name": "a", "image": "b"]]]]
        if let code { pod["metadata"] = ["annotations": ["tern.local/exit-code": .string(code)]] }
        for now in [100.0, 105] { pod["status"] = SimulatedPod(pod: pod, now: now).status(address: "10.244.0.1") }
        #expect(pod["status", "phase"]?.string == phase)
        let ready = pod["status", "conditions"]?.elements.first { $0["type"] == "Ready" }
        #expect((ready?["status"] == "True") == isReady)
        #expect(SimulatedPod(pod: pod, now: 110).status(address: "10.244.0.1") == pod["status"])
        let later = SimulatedPod(pod: pod, now: 130).status(address: "10.244.0.1")
        let restarts: Int64 = policy == "OnFailure" ? 3 : 0
        #expect(later["phase"]?.string == phase && later["containerStatuses"]?[0]?["restartCount"]?.int == restarts)
    }
}

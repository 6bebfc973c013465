// The Ready condition of a pod with readiness gates.
import API
import Pods
import Testing

struct ReadinessGateTests {
    @Test func `the Ready condition of a pod with several unmet gates has a message for each`() {
        let gates: JSON = [["conditionType": "a"], ["conditionType": "b"], ["conditionType": "c"]]
        var pod = testPod(["containers": [["name": "c", "image": "img"]], "readinessGates": gates])
        pod["status"] = ["conditions": [["type": "a", "status": "Unknown"], ["type": "b", "status": "True"]]]
        var stage = PodStage(pod)
        stage.settle()
        let ready = stage.status["conditions"]?.elements.first { $0["type"]?.string == "Ready" }
        let expected =
            #"the status of pod readiness gate "a" is not "True", but Unknown, "#
            + #"corresponding condition of pod readiness gate "c" does not exist."#
        #expect(ready?["message"]?.string == expected)
    }
}

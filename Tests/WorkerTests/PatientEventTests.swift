// Events that a worker records while no master answers.
import API
import TestSupport
import Testing

struct PatientEventTests {
    private let masters = MemoryClient()
    private let pod = ObjectReference(["apiVersion": "v1", "kind": "Pod", "metadata": ["name": "p", "namespace": "n"]])

    private var reasons: [String] { masters.all(.events).compactMap { $0["reason"]?.string } }

    @Test func `an event arrives once the masters are back`() async throws {
        let recorder = EventRecorder(component: "kubelet", retryPause: .seconds(1)) { 0 }
        masters.setAway(true)
        recorder.record(pod, reason: "Unhealthy", message: "m", through: masters)
        try await Task.sleep(for: .milliseconds(200))
        masters.setAway(false)
        try await eventually { reasons == ["Unhealthy"] }
    }

    @Test(arguments: [Duration.zero, nil]) func `an event is given up at last, and the next one is written`(
        pause: Duration?
    ) async throws {
        let recorder = EventRecorder(component: "kubelet", retryPause: pause) { 0 }
        let away = MemoryClient()
        away.setAway(true)
        recorder.record(pod, reason: "Lost", message: "m", through: away)
        recorder.record(pod, reason: "Next", message: "m", through: masters)
        try await eventually { reasons == ["Next"] }
    }
}

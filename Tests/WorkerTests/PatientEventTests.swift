// Events that a worker records while no master answers.
import API
import Testing
import Worker

struct PatientEventTests {
    private let event: JSON = ["apiVersion": "v1", "kind": "Event", "metadata": ["name": "e", "namespace": "default"]]

    @Test func `an event arrives once the masters are back`() async throws {
        let masters = MemoryClient()
        masters.setAway(true)
        let client = PatientEventClient(masters, pause: .seconds(1))
        let write = Task { [event] in try await client.create(.events, namespace: "default", event) }
        try await Task.sleep(for: .milliseconds(200))
        masters.setAway(false)
        #expect(try await write.value.name == "e")
    }

    @Test func `an event is given up at last, and other writes fail at once`() async {
        let masters = MemoryClient()
        masters.setAway(true)
        for (resource, pause) in [(.events, .zero), (.pods, .seconds(3600))] as [(GroupVersionResource, Duration)] {
            let error = await #expect(throws: StatusError.self) {
                try await PatientEventClient(masters, pause: pause).create(resource, namespace: "default", event)
            }
            #expect(error?.code == 503)
        }
    }
}

import API
import Health
import Operations
import Testing

@Suite struct StalledWatchTests {
    @Test func `an aggregated API that does not answer is named once`() throws {
        let report = try #require(
            MasterReport(status: ["role": "follower", "unavailableAPIServices": ["v1.a.example"]]))
        #expect(Diagnosis.obstacles([report, report]).map(\.subject) == ["APIService v1.a.example"])
    }

    @Test func `the refusals of a webhook on all masters are added up`() throws {
        let report = try #require(MasterReport(status: ["role": "follower", "webhookRefusals": ["a": 3, "b": 1]]))
        #expect(Diagnosis.obstacles([report]).isEmpty)
        #expect(Diagnosis.obstacles([report, report]).map(\.subject) == ["webhook a"])
    }

    @Test(arguments: [("True", 990.0, 0), ("True", 1010.0, 1), ("False", 990.0, 1), ("False", 100.0, 0)])
    func `a stalled watch counts while it is recent, unless its node has become ready since`(
        ready: String, time: Double, findings: Int
    ) {
        let condition: JSON = [
            "type": "Ready", "status": .string(ready), "lastTransitionTime": .string(Timestamp.text(1000))
        ]
        let node: JSON = ["metadata": ["name": "w1"], "status": ["conditions": [condition]]]
        let event: JSON = ["involvedObject": ["name": "w1"], "lastTimestamp": .string(Timestamp.text(time))]
        #expect(Diagnosis.stalledWatches([event], nodes: [node], now: 1020).count == findings)
    }
}

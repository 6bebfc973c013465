// Tests which pods the metrics API takes from a kubelet's summary.
import API
import APIServer
import Testing

struct NodeUsageTests {
    private func usage(_ rates: [Int64?]) -> JSON? {
        let containers = rates.map { rate -> JSON in
            var cpu: JSON = ["usageCoreNanoSeconds": 9_000_000_000]
            if let rate { cpu["usageNanoCores"] = .int(rate) }
            return ["name": "c", "startTime": "2020-01-01T00:00:00Z", "cpu": cpu]
        }
        let pod: JSON = ["podRef": ["namespace": "default", "name": "p"], "containers": .array(containers)]
        return NodeUsage(["pods": [pod]]).pods["default/p"]
    }

    @Test func `a pod is left out until each container has a rate`() {
        #expect(usage([5, nil]) == .none)
        #expect(usage([5, 6])?[1]?["usage", "cpu"] == "6n")
    }
}

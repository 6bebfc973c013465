// Tests which pods the metrics API takes from a kubelet's summary, and how often it asks for one.
import API
import APIServer
import Synchronization
import TestSupport
import Testing

struct NodeUsageTests {
    private func usage(_ rates: [Int64?]) -> JSON? {
        let containers = rates.map { rate -> JSON in
            var cpu: JSON = ["usageCoreNanoSeconds": 9_000_000_000]
            if let rate { cpu["usageNanoCores"] = .int(rate) }
            return ["name": "c", "startTime": "2020-01-01T00:00:00Z", "cpu": cpu]
        }
        let pod: JSON = ["podRef": ["namespace": "default", "name": "p"], "containers": .array(containers)]
        return NodeUsage(["pods": [pod]], readAt: 0).pods["default/p"]
    }

    @Test func `a pod is left out until each container has a rate`() {
        #expect(usage([5, nil]) == .none)
        #expect(usage([5, 6])?[1]?["usage", "cpu"] == "6n")
    }

    private final class Kubelets: Sendable {
        let calls: Atomic<Int> = Atomic(0)

        /// Answers with the number of the call as the time of the reading.
        func read() -> NodeUsage { NodeUsage([:], readAt: Double(calls.add(1, ordering: .relaxed).newValue)) }
    }

    @Test func `requests share one reading of each node`() async {
        let (recent, kubelets) = (RecentUsage(lifetime: .seconds(3600)), Kubelets())
        await withTaskGroup(of: Void.self) { group in
            for number in 0..<50 {
                group.addTask { _ = await recent.usage(of: "w\(number % 2)") { kubelets.read() } }
            }
        }
        let calls = kubelets.calls.load(ordering: .relaxed)
        #expect(calls == 2)
    }

    @Test func `a node is read again after the lifetime, also after a failure`() async throws {
        let (recent, kubelets) = (RecentUsage(lifetime: .zero), Kubelets())
        #expect(await recent.usage(of: "w1") { nil } == nil)
        try await eventually { await recent.usage(of: "w1") { kubelets.read() }?.readAt == 2 }
    }
}

// A kubelet that starts on a node that is Ready.
import API
import Kubelet
import Logging
import NodeHost
import Pods
import Synchronization
import System
import TestSupport
import Testing

struct RestartedNodeTests {
    @Test(.timeLimit(.minutes(3)))
    func `a node stays Ready when the first poll of the pods ends while the kubelet reads the Node`() async throws {
        let client = MemoryClient()
        client.put(.nodes, ["metadata": ["name": "n"], "status": ["conditions": [["type": "Ready", "status": "True"]]]])
        let polledAt = Mutex<Nanoseconds?>(nil)
        let agent = NodeAgent(
            configuration: KubeletConfiguration(nodeName: "n", nodeIPs: ["10.0.0.1"]), facts: MachineFacts(),
            client: client, runtime: ActingRuntime(), groups: CgroupDriverTracker(nil, runtime: ActingRuntime()),
            polledAt: { polledAt.withLock { $0 } }, pressures: { [] }, devices: { [:] }, volumesInUse: { [] },
            isShuttingDown: { false }, events: EventRecorder(component: "kubelet", host: "n") { 0 },
            logger: Logger(label: "test") { _ in SwiftLogNoOpLogHandler() },
            onNode: { _ in polledAt.withLock { $0 = Clock.steady() } }, onPodCIDRs: { _ in })
        let task = Task { await agent.run() }
        defer { task.cancel() }
        func reasons() -> [JSON] { client.all(.events).compactMap { $0["reason"] } }
        try await eventually("the kubelet has reported") { reasons().contains("NodeReady") }
        #expect(!reasons().contains("NodeNotReady"))
    }
}

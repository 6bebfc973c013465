// Two machines with the certificate of one node, as after the copy of a disk.
import API
import Kubelet
import Logging
import NodeHost
import TestSupport
import Testing

struct DuplicateNodeTests {
    private func agent(_ client: MemoryClient, boot: String) -> NodeAgent {
        var facts = MachineFacts()
        facts.bootID = boot
        return NodeAgent(
            configuration: KubeletConfiguration(nodeName: "n", nodeIPs: ["10.0.0.1"]), facts: facts, client: client,
            runtime: ActingRuntime(), groups: CgroupDriverTracker(nil, runtime: ActingRuntime()), polledAt: { nil },
            pressures: { [] }, devices: { [:] }, volumesInUse: { [] },
            isShuttingDown: { false }, events: EventRecorder(component: "kubelet", host: "n") { 0 },
            logger: Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }, onNode: { _ in }, onPodCIDRs: { _ in })
    }

    private func boot(_ client: MemoryClient) -> String? {
        client.object(.nodes, "", "n")?["status", "nodeInfo", "bootID"]?.string
    }

    @Test(.timeLimit(.minutes(3)))
    func `a node whose status another machine replaces tells it as an event, a node that was restarted does not`()
        async throws
    {
        let client = MemoryClient()
        client.put(
            .nodes, ["metadata": ["name": "n"], "status": ["nodeInfo": ["bootID": "before the restart"]]])
        let task = Task { [agent = agent(client, boot: "mine")] in await agent.run() }
        defer { task.cancel() }
        try await eventually { boot(client) == "mine" }
        func twins() -> [JSON] { client.all(.events).filter { $0["reason"] == "DuplicateNode" } }
        var restored = try #require(client.object(.nodes, "", "n"))
        restored["status", "nodeInfo", "bootID"] = "before the restart"
        restored["status", "conditions"] = [["type": "Ready", "lastHeartbeatTime": "2020-01-01T00:00:00Z"]]
        client.put(.nodes, restored)
        try await eventually { boot(client) == "mine" }
        #expect(twins().isEmpty)
        var node = try #require(client.object(.nodes, "", "n"))
        node["status", "nodeInfo", "bootID"] = "another machine's"
        client.put(.nodes, node)
        try await eventually("the other machine is told") { !twins().isEmpty }
        #expect(twins().first?["message"]?.string?.contains("each of its pods runs twice") == true)
    }
}

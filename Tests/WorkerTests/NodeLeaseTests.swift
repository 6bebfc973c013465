// The renewals of a node's lease, without waiting: the test's sleep only counts and acts between two attempts.
import API
import Kubelet
import Logging
import NodeHost
import Pods
import Synchronization
import Testing

struct NodeLeaseTests {
    private final class Pauses: Sendable { let all = Mutex<[Nanoseconds]>([]) }

    /// Makes `count` attempts, calls `between` after each, and returns the pauses.
    private func attempts(
        _ count: Int, _ client: MemoryClient, nodeUID: @Sendable (Int) -> String = { _ in "first" },
        between: @escaping @Sendable (Int) async throws -> Void
    ) async -> [Nanoseconds] {
        let pauses = Pauses()
        var logger = Logger(label: "test")
        logger.logLevel = .error
        let configuration = KubeletConfiguration(nodeName: "w1", nodeIPs: ["10.0.0.1"])
        var lease = NodeLease(configuration, client: client, logger: logger) { pause in
            let done = pauses.all.withLock { all in
                all.append(pause)
                return all.count
            }
            if done == count { throw CancellationError() }
            try await between(done)
        }
        await lease.run { nodeUID(pauses.all.withLock { $0.count }) }
        return pauses.all.withLock { $0 }
    }

    @Test func `a kubelet outlives a long absence of the masters`() async {
        let client = MemoryClient()
        client.setAway(true)
        let pauses = await attempts(200, client) { if $0 == 199 { client.setAway(false) } }
        #expect(pauses.first == .second / 5 && pauses.max() == .seconds(2))
        #expect(client.object(.leases, "kube-node-lease", "w1") != nil)
    }

    @Test func `a lease that was deleted with its Node is made again, for the new Node`() async {
        let client = MemoryClient()
        _ = await attempts(2, client, nodeUID: { $0 == 0 ? "first" : "second" }) { _ in
            try await client.delete(.leases, namespace: "kube-node-lease", name: "w1", DeleteOptions())
        }
        let owners = client.object(.leases, "kube-node-lease", "w1")?.ownerReferences
        #expect(owners?.map { $0["uid"]?.string } == ["second"])
    }
}

// The renewals of a node's lease, without waiting: the test's sleep only counts and acts between two attempts.
import API
import Fencing
import Kubelet
import Logging
import NodeHost
import Pods
import Synchronization
import Testing

struct NodeLeaseTests {
    private final class Pauses: Sendable { let all = Mutex<[Nanoseconds]>([]) }
    private final class Versions: Sendable { let all = Mutex<[String?]>([nil]) }

    /// Makes `count` attempts, calls `between` after each, and returns the pauses.
    private func attempts(
        _ count: Int, _ client: MemoryClient, nodeUID: @Sendable (Int) -> String = { _ in "first" },
        fence: FenceAgent? = nil, refusal: (@Sendable (Int) -> Int?)? = nil,
        warnings: KeyFollowerTests.Warnings = KeyFollowerTests.Warnings(),
        between: @escaping @Sendable (Int) async throws -> Void
    ) async -> [Nanoseconds] {
        let pauses = Pauses()
        let logger = Logger(label: "test") { _ in KeyFollowerTests.WarningHandler(warnings: warnings) }
        let configuration = KubeletConfiguration(nodeName: "w1", nodeIPs: ["10.0.0.1"])
        let heartbeats = refusal.map { refusal in
            NodeLease.Heartbeats(renewEvery: .seconds(60)) { () async throws(StatusError) in
                if let code = refusal(pauses.all.withLock { $0.count }) { throw Status.failure("", "", code: code) }
            }
        }
        var lease = NodeLease(configuration, client: client, logger: logger, fence: fence, heartbeats: heartbeats) {
            pause in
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

    /// The attempts, counted from 0, in which the Lease was written. `refusal` gives the code of a failed heartbeat.
    private func renewals(
        _ count: Int, nodeUID: @Sendable (Int) -> String = { _ in "first" }, fence: FenceAgent? = nil,
        refusal: @escaping @Sendable (Int) -> Int?
    ) async -> (turns: [Int], duration: Int64?) {
        let (client, versions) = (MemoryClient(), Versions())
        _ = await attempts(count + 1, client, nodeUID: nodeUID, fence: fence, refusal: refusal) { _ in
            versions.all.withLock { $0.append(client.object(.leases, "kube-node-lease", "w1")?.resourceVersion) }
        }
        let all = versions.all.withLock { $0 }
        return (
            (0..<count).filter { all[$0] != all[$0 + 1] },
            client.object(.leases, "kube-node-lease", "w1")?["spec", "leaseDurationSeconds"]?.int
        )
    }

    @Test func `confirmed heartbeats leave one renewal a minute`() async {
        #expect(await renewals(70) { _ in nil } == ([0, 30, 60], 240))
    }

    @Test func `renewals begin with the second heartbeat in a row that is not confirmed`() async {
        #expect(await renewals(40) { [2, 5, 6, 7].contains($0) ? 503 : nil }.turns == [0, 6, 7, 37])
    }

    @Test func `masters that are too busy to answer heartbeats get no renewals in addition`() async {
        #expect(await renewals(20) { (2..<15).contains($0) ? 504 : nil }.turns == [0])
        let pauses = await attempts(9, MemoryClient(), refusal: { $0 == 0 ? nil : 504 }) { _ in }
        #expect(pauses.map { $0 * 10 / .second } == [20, 2, 2, 4, 8, 16, 20, 20, 20])
    }

    @Test func `each change from heartbeats to renewals gives one warning`() async {
        let warnings = KeyFollowerTests.Warnings()
        let refusal: @Sendable (Int) -> Int? = { [2, 5, 6, 7, 8, 12].contains($0) ? ($0 == 12 ? 404 : 503) : nil }
        _ = await attempts(20, MemoryClient(), refusal: refusal, warnings: warnings) { _ in }
        #expect(warnings.all.count == 2)
    }

    @Test(arguments: [403, 404]) func `masters without heartbeats get renewals, and are asked again`(code: Int) async {
        #expect(await renewals(50) { $0 == 0 ? code : nil }.turns == Array(0...30))
    }

    @Test func `a new Node gets its Lease at once`() async {
        #expect(await renewals(10, nodeUID: { $0 < 4 ? "first" : "second" }) { _ in nil }.turns == [0, 4])
    }

    @Test func `a fencing worker renews at each turn`() async {
        let fence = FenceAgent(node: "w1", logger: Logger(label: "test")) { _ in }
        #expect(await renewals(4, fence: fence) { _ in nil } == ([0, 1, 2, 3], 8))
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

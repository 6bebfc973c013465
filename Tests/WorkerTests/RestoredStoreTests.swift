// A worker that outlives a restore: the API has lost statuses and deletions, and no longer knows where fenced pods run.
import API
import CRI
import Fencing
import Logging
import Pods
import Testing

struct RestoredStoreTests {
    private static func pod(version: Int64, _ status: JSON = [:]) -> JSON {
        var pod = testPod(["nodeName": "a", "containers": [["name": "c", "image": "img"]]])
        pod["metadata", "resourceVersion"] = .string("\(version)")
        pod["status"] = status
        return pod
    }

    /// A kubelet that has reported its pod at version 10.
    private func reported() throws -> (NodePods, JSON) {
        var pods = NodePods(hostIPs: ["10.0.0.1"])
        pods.sync([Self.pod(version: 5)], now: 1)
        var sandbox = Sandbox()
        (sandbox.id, sandbox.isReady) = ("s", true)
        pods.observe(["u1": ObservedPod(sandboxes: [sandbox], ips: ["10.244.1.5"])], epochs: pods.epochs, now: 2)
        let status = try #require(pods.decide(now: 3).statuses.first?.status)
        pods.statusWritten("u1", status, version: 10, now: 4)
        return (pods, status)
    }

    @Test(arguments: [7, 10, 5000]) func `a listed pod with an old address is reported again, once`(
        _ version: Int64
    ) throws {
        var (pods, status) = try reported()
        var old = status
        old["podIP"] = "10.244.1.2"
        pods.sync([Self.pod(version: version, old)], now: 5)
        #expect(pods.decide(now: 6).statuses.map(\.status) == [status])
        pods.statusWritten("u1", status, version: version + 1, now: 7)
        #expect(pods.decide(now: 8).statuses.isEmpty)
        pods.sync([Self.pod(version: version + 1, status)], now: 9)
        #expect(pods.decide(now: 10).statuses.isEmpty, "a list that agrees causes no write")
    }

    @Test func `a write that began before the list does not count as the correction`() throws {
        var (pods, status) = try reported()
        pods.sync([Self.pod(version: 5)], now: 5)
        #expect(pods.decide(now: 6).statuses.count == 1)
        pods.sync([Self.pod(version: 4)], now: 7)
        pods.statusWritten("u1", status, version: 11, now: 8)
        #expect(pods.decide(now: 9).statuses.count == 1)
    }

    @Test(arguments: [true, false], [true, false])
    func `a pod that returns during its removal starts anew`(_ stays: Bool, isListed: Bool) {
        var pods = NodePods(hostIPs: ["10.0.0.1"])
        pods.sync([Self.pod(version: 5)], now: 1)
        pods.observe([:], epochs: pods.epochs, now: 2)
        pods.remove(uid: "u1")
        if isListed { pods.sync([Self.pod(version: 5)], now: 3) } else { pods.upsert(Self.pod(version: 5), now: 3) }
        if !stays { pods.remove(uid: "u1") }
        #expect(pods.decide(now: 4).actions.contains { if case .cleanUp = $0.1 { true } else { false } })
        _ = pods.finished("u1", .cleaned, now: 5)
        #expect(pods.decide(now: 6).forgotten == ["u1"])
        #expect(pods.life("u1")?.isEnding == (stays ? false : nil))
    }

    private func renew(_ agent: FenceAgent, lease uid: String) {
        var lease: JSON = ["metadata": ["uid": .string(uid)]]
        agent.didRenew(agent.willRenew(&lease), stored: lease)
    }

    @Test func `a fenced pod waits until each node has stopped its unknown pods or is declared off`() async throws {
        let client = MemoryClient()
        let pod = client.put(.pods, Self.pod(version: 1))
        let agent = FenceAgent(node: "a", logger: Logger(label: "test")) { _ in }
        renew(agent, lease: "before")
        #expect(try await agent.confirm(pod, client))
        for name in ["a", "b", "c"] {
            client.put(.nodes, ["metadata": ["name": .string(name), "labels": [FenceReport.label: "true"]]])
        }
        renew(agent, lease: "after")
        #expect(try await FenceReport.send(node: "a", running: [pod.uid], client) == [])
        // The cluster knows this pod, but not on `b`.
        #expect(try await FenceReport.send(node: "b", running: [pod.uid, "new"], client) == ["new", pod.uid])
        let refusal = await #expect(throws: StatusError.self) { try await agent.confirm(pod, client) }
        #expect(refusal?.message.contains("run: b, c.") == true)
        #expect(try await FenceReport.send(node: "b", running: [], client) == [])
        await #expect(throws: StatusError.self) { try await agent.confirm(pod, client) }
        var off = try #require(client.object(.nodes, "", "c"))
        off["spec", "taints"] = [["key": "node.kubernetes.io/out-of-service", "effect": "NoExecute"]]
        client.put(.nodes, off)
        #expect(try await agent.confirm(pod, client))
    }

    @Test func `a fenced pod waits when the node's Lease has gone back`() async throws {
        let client = MemoryClient()
        let pod = client.put(.pods, Self.pod(version: 1))
        var lease = client.put(.leases, ["metadata": ["name": "a", "namespace": "kube-node-lease"]])
        let agent = FenceAgent(node: "a", logger: Logger(label: "test")) { _ in }
        agent.didRenew(agent.willRenew(&lease), stored: lease)
        #expect(try await agent.confirm(pod, client))
        agent.forget(pod.uid)
        lease["metadata", "resourceVersion"] = "5000"
        agent.didRenew(agent.willRenew(&lease), stored: lease)
        await #expect(throws: StatusError.self) { try await agent.confirm(pod, client) }
    }

    @Test func `a forgotten pod is killed before any doubting worker starts one`() throws {
        let second: Int64 = 1_000_000_000
        var lease: JSON = ["spec": ["renewTime": "1970-01-01T00:00:00.000000Z"]]
        lease[note: .witnesses] = ["b"]
        #expect(RollbackDoubt(lease, acknowledged: nil, now: 0, wallTime: 30 * second) == nil)
        var doubt = try #require(RollbackDoubt(lease, acknowledged: nil, now: 0, wallTime: 40 * second))
        #expect(doubt.permitEndMax == FenceTerms.permit)
        doubt.strays = ["u"]
        #expect(
            doubt.doomed(at: second).isEmpty && doubt.doomed(at: 10 * second) == ["u"] && doubt.permitEndMax == .max)
        lease[note: .doubt] = ["true"]
        #expect(RollbackDoubt(lease, acknowledged: nil, now: 0, wallTime: second) != nil, "a restart keeps the doubt")
        #expect(doubt.holdsStarts(at: 38 * second) && !doubt.holdsStarts(at: 40 * second))
    }
}

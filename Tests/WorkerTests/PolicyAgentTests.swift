// Network policies at the addresses that pods have now: with masters and without them.
import API
import CRI
import KernelNetwork
import Logging
import NetworkAgents
import Pods
import ServiceRules
import Synchronization
import Testing

private func local(
    _ uid: String, _ address: String..., labels: [String: String] = [:], isStatic: Bool = false
) -> NetworkedPod {
    NetworkedPod(
        uid: uid, namespace: "shop", name: "pod-\(uid)", isStatic: isStatic, labels: labels, addresses: address)
}

/// A policy that closes the pods with the label `app: db`.
private let closing: JSON = [
    "metadata": ["name": "closed", "namespace": "shop", "uid": "p"],
    "spec": ["podSelector": ["matchLabels": ["app": "db"]], "policyTypes": ["Ingress", "Egress"]]
]

struct LocalPolicyTests {
    private let closed = PodFirewall.Pod(ingress: [], egress: [])

    private func firewall(_ pods: [String: PodFirewall.Pod], named: [String: PodFirewall.Pod]?) -> PodFirewall {
        var firewall = PodFirewall()
        (firewall.pods, firewall.named) = (pods, named)
        return firewall
    }

    /// The rules by address of a node with these pods alone.
    private func applied(
        _ masters: PodFirewall, to pods: [NetworkedPod], _ policies: Set<PodIsolation> = []
    ) -> [String: PodFirewall.Pod] {
        var node = NodeFirewall()
        node.set(pods)
        return node.rules(masters, policies).pods
    }

    @Test func `a pod's rules follow it to its new address, and leave the old one`() {
        let masters = firewall(["10.244.1.2": closed], named: ["a": closed])
        let found = applied(masters, to: [local("a", "10.244.1.9"), local("b", "10.244.1.2")])
        #expect(found == ["10.244.1.9": closed])
    }

    @Test func `a pod of both families is restricted at both addresses`() {
        let masters = firewall([:], named: ["a": closed])
        let found = applied(masters, to: [local("a", "10.244.1.9", "fd00::9")])
        #expect(found == ["10.244.1.9": closed, "fd00::9": closed])
    }

    @Test func `until the kubelet knows all pods, the masters' addresses count for the others`() {
        let masters = firewall(["10.244.1.2": closed, "10.244.1.3": closed], named: ["a": closed, "b": closed])
        var node = NodeFirewall()
        node.add(local("c", "10.244.1.3"))
        #expect(node.rules(masters, []).pods == ["10.244.1.2": closed])
    }

    @Test func `a pod that the masters have not named is closed when a policy selects it`() throws {
        let policy = try #require(PodIsolation(closing))
        let pods = [local("a", "10.244.1.2", labels: ["app": "db"]), local("b", "10.244.1.3", labels: ["app": "web"])]
        let opened = PodFirewall.Pod(ingress: [0])
        #expect(applied(PodFirewall(), to: pods, [policy]) == ["10.244.1.2": closed])
        let masters = firewall([:], named: ["a": opened])
        #expect(applied(masters, to: pods, [policy]) == ["10.244.1.2": .init(ingress: [0], egress: [])])
        var deleted = closing
        deleted["metadata", "deletionTimestamp"] = "2026-01-01T00:00:00Z"
        #expect(PodIsolation(deleted) == nil)
    }

    @Test func `a policy that comes while a pod runs closes it only with the masters' rules`() throws {
        let policy = try #require(PodIsolation(closing))
        let masters = firewall([:], named: [:])
        var node = NodeFirewall()
        node.add(local("a", "10.244.1.2", labels: ["app": "db"]))
        #expect(node.rules(masters, nil).pods.isEmpty && node.rules(masters, []).pods.isEmpty)
        node.add(local("b", "10.244.1.3", labels: ["app": "db"]))
        #expect(node.rules(masters, [policy]).pods == ["10.244.1.3": closed])
        // Without the label, or without the policy, the pod is open again.
        node.add(local("b", "10.244.1.3"))
        #expect(node.rules(masters, [policy]).pods.isEmpty)
        node.add(local("b", "10.244.1.3", labels: ["app": "db"]))
        #expect(node.rules(masters, []).pods.isEmpty)
    }

    @Test func `an address belongs to the pod that got it last`() {
        let masters = firewall([:], named: ["b": closed])
        var node = NodeFirewall()
        for pod in ["c", "a", "b"] { node.add(local(pod, "10.244.1.2")) }
        #expect(node.rules(masters, []).pods == ["10.244.1.2": closed])
        node.add(local("a", "10.244.1.2"))
        #expect(node.rules(masters, []).pods.isEmpty)
    }

    @Test func `the ConfigMap has the rules by address and by name`() throws {
        let masters = firewall(["10.244.1.2": closed], named: ["a": closed, "b": closed])
        let text = try #require(masters.data["firewall.json"]?.string)
        let pods = try JSON.parse(Array(text.utf8))["pods"]?.elements ?? []
        #expect(pods == [["address": "10.244.1.2", "ingress": [], "egress": []]])
        #expect(PodFirewall(["data": masters.data]) == masters)
    }

    @Test func `a pod has its network until its sandbox is stopped`() {
        var pods = NodePods(hostIPs: ["10.89.0.21"])
        pods.sync([testPod(["containers": [["name": "c", "image": "img"]]])], now: 1)
        #expect(pods.networked.isEmpty)
        var sandbox = Sandbox()
        (sandbox.id, sandbox.isReady) = ("s", true)
        pods.observe(["u1": ObservedPod(sandboxes: [sandbox], ips: ["10.244.1.5"])], epochs: pods.epochs, now: 2)
        #expect(pods.networked.map(\.addresses) == [["10.244.1.5"]])
        sandbox.isReady = false
        pods.observe(["u1": ObservedPod(sandboxes: [sandbox])], epochs: pods.epochs, now: 3)
        #expect(pods.networked.map(\.addresses) == [["10.244.1.5"]])
        _ = pods.finished("u1", .sandboxStopped(id: "s"), now: 4)
        #expect(pods.networked.isEmpty)
    }
}

/// The agent on a real kernel, with masters that go away.
@Suite(.serialized, .enabled(if: canMakeNamespaces, "needs root and ip"))
struct PolicyAgentTests {
    private let node: TestNode
    private let client = MemoryClient()
    private let agent: PolicyAgent
    private let one = "10.244.1.2"
    private let two = "10.244.1.3"

    init() throws {
        let node = try TestNode()
        self.node = node
        agent = PolicyAgent(
            node: "w1", families: [.v4], services: [], client: client,
            logger: Logger(label: "test") { _ in SwiftLogNoOpLogHandler() },
            load: { script in try node.inside { try NFTables().run(script) } })
    }

    /// The masters' list, with pods that may neither send nor receive.
    private func list(_ pods: String...) {
        var firewall = PodFirewall()
        firewall.named = Dictionary(uniqueKeysWithValues: pods.map { ($0, .init(ingress: [], egress: [])) })
        let name = PodFirewall.name(of: "w1")
        client.put(
            .configMaps, ["metadata": ["name": .string(name), "namespace": "kube-system"], "data": firewall.data])
    }

    private func running(_ body: () async throws -> Void) async throws {
        let task = Task { [agent] in await agent.run() }
        do { try await body() } catch {
            task.cancel()
            throw error
        }
        task.cancel()
        await task.value
    }

    private func isOpen() throws -> Bool { try node.ask(.pod(two), one, 80) != nil }

    @Test(.timeLimit(.minutes(1)))
    func `a pod that gets another address while no master answers keeps its policies`() async throws {
        let server = try node.serve(.pod(one), "0.0.0.0", 80, as: "one")
        list("a")
        try await running {
            try await agent.admit(local("a", "10.244.1.9"))
            agent.set([local("a", "10.244.1.9")])
            #expect(try isOpen())
            client.setAway(true)
            // The pod's sandbox ended, and its new one has another address.
            try await agent.admit(local("a", one))
            #expect(try !isOpen())
            // Now another pod gets that address.
            agent.set([local("b", one)])
            try await agent.admit(local("b", one))
            #expect(try isOpen())
        }
        withExtendedLifetime(server) {}
    }

    @Test(.timeLimit(.minutes(1)))
    func `a pod that the masters did not name before they went away is closed if a policy selects it`() async throws {
        let server = try node.serve(.pod(one), "0.0.0.0", 80, as: "one")
        client.put(.networkPolicies, closing)
        try await running {
            while !agent.hasSyncedPolicies { await Task.yield() }
            client.setAway(true)
            try await agent.admit(local("new", one, labels: ["app": "db"]))
            #expect(try !isOpen())
            try await agent.admit(local("new", one, labels: ["app": "web"]))
            #expect(try isOpen())
        }
        withExtendedLifetime(server) {}
    }

    @Test(.timeLimit(.minutes(1)))
    func `a static pod starts although no master has ever answered`() async throws {
        client.setAway(true)
        try await running { try await agent.admit(local("s", one, isStatic: true)) }
    }
}

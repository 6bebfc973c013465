// The simulated nodes and the users of `bench scale`. First the nodes register and pods fill them, as fast as the
// masters allow; then pods are replaced and read at a fixed rate. Confined to the event loop.
import NIOCore
import System

final class ScaleCluster: @unchecked Sendable {
    /// Kubernetes' tested limit.
    private static let podsPerNamespace = 3000
    private static let registeringMax = 50
    private static let waitingMax = 300
    let tally = ScaleTally()
    private let client: APIClient
    private let nodeCount: Int
    private let podCount: Int
    private let habit: NodeHabit
    private let users: [Caller]
    private var nodes: [SimulatedNode] = []
    private var created = 0
    private var deleted = 0
    private var replacing: (began: Double, deletedBefore: Int, perSecond: Double)?
    /// The pod that was last created and is known to exist.
    private var newest = 0

    init(_ client: APIClient, nodes: Int, pods: Int, habit: NodeHabit) {
        self.client = client
        self.habit = habit
        nodeCount = nodes
        podCount = pods
        users = (0..<12).map { [tally] in Caller(client, server: $0, tally) }
    }

    private var namespaceCount: Int { (podCount + Self.podsPerNamespace - 1) / Self.podsPerNamespace }
    private func pods(of number: Int) -> String { "/api/v1/namespaces/scale-\(number % namespaceCount)/pods" }
    private func path(of number: Int) -> String { "\(pods(of: number))/web-\(number)" }
    private static func number(in name: String) -> Int? { Int(name.drop { !$0.isNumber }) }
    func path(ofPod name: String) -> String { path(of: Self.number(in: name) ?? 0) }

    /// On the main thread.
    func start() throws {
        try client.sendAll(namespaceCount) { .create("/api/v1/namespaces", Manifests.named("scale-\($0)")) }
        try client.sendAll(namespaceCount) {
            .create("/api/v1/namespaces/scale-\($0)/serviceaccounts", Manifests.named("bench"))
        }
        run { $0.register() }
    }

    /// In place of `start`, if the masters have all nodes and pods. On the main thread.
    func resume() throws {
        let list = try client.ask(APIRequest(path: "/api/v1/nodes?limit=1"))
        let version = try list.string("resourceVersion")
        (created, newest) = (podCount, podCount - 1)
        run { $0.resume(watchingFrom: version) }
    }

    private func run(beginning begin: @escaping @Sendable (SimulatedNode) -> Void) {
        client.loop.scheduleRepeatedTask(initialDelay: .zero, delay: .milliseconds(5)) { [self] task in
            guard tally.isRunning else { return task.cancel() }
            while nodes.count < min(nodeCount, tally.nodes + Self.registeringMax) {
                let node = SimulatedNode(nodes.count, client, tally, habit)
                nodes.append(node)
                begin(node)
            }
            step()
        }
    }

    /// Nil ends it.
    func replacePods(perSecond: Double?) { replacing = perSecond.map { (Clock.seconds(), deleted, $0) } }

    /// A worker corrects its status when it sees that the masters have marked it.
    func reportReady(_ name: String) {
        guard let number = Self.number(in: name), nodes.indices.contains(number) else { return }
        nodes[number].report()
    }

    /// The state of the node that has the pod or, without one, of the user that creates it.
    func progress(with pod: String, on node: String) -> String {
        if let number = Self.number(in: node), nodes.indices.contains(number) {
            return nodes[number].progress(with: pod)
        }
        return "its user: \(users[(Self.number(in: pod) ?? 0) % users.count].summary)"
    }

    /// How many nodes are connected to each master.
    var connectionCounts: [Int] {
        client.endpoints.indices.map { master in nodes.count { $0.caller.master == master } }
    }

    func end() {
        tally.isRunning = false
        for caller in users + nodes.map(\.caller) { caller.close() }
    }

    private func step() {
        tally.heartbeats.step()
        tally.reconnections.step()
        while tally.nodes == nodeCount, created < podCount, tally.waiting.count < Self.waitingMax { create() }
        guard let replacing else { return }
        // A pod is deleted only after it has started, and never the one that is read.
        while Double(deleted - replacing.deletedBefore) < (Clock.seconds() - replacing.began) * replacing.perSecond,
            tally.waiting["web-\(deleted)"] == nil, deleted + podCount / 2 < newest
        {
            let user = users[deleted % users.count]
            if tally.overdue["web-\(deleted)"] == nil {
                user.call(APIRequest(method: "DELETE", path: path(of: deleted), accept: .protobuf), repeated: 404)
            }
            user.call(APIRequest(path: path(of: newest), accept: .protobuf, objects: 1))
            deleted += 1
            create()
        }
    }

    private func create() {
        let number = created
        created += 1
        tally.waiting["web-\(number)"] = Clock.nanoseconds()
        let node: String? = habit.skipsScheduler ? "node-\(number % nodeCount)" : nil
        let pod = Manifests.pod("web-\(number)", group: number / 100, node: node, isEvictable: true)
        users[number % users.count].call(.create(pods(of: number), pod), repeated: 409) { [self] _ in
            newest = max(newest, number)
        }
    }
}

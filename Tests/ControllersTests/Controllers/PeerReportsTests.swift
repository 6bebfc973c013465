// Other workers confirm the loss of a node, which then gets a taint that starts replacements and evicts nothing.
import API
import Controllers
import Testing

private func worker(_ name: String, taints: [JSON] = [], ready: String = "True") -> NodeView {
    var json = node(name, taints: taints, ready: ready)
    json["status", "declaredFeatures"] = [.string(WorkerTrait.watchesPeers.rawValue)]
    return NodeView(json)
}

private let mark = TimedTaint(NodeView.confirmedLoss).json

struct PeerReportsTests {
    /// The reports arrive at 10 s, and `w1` was last heard at `heardAt`.
    private func confirmed(
        _ reports: [String: [String: Int64]], workers: Int = 3, heardAt: Int64 = 6000, now: Int64 = 10_000
    ) -> Set<String> {
        var (health, peers) = (NodeHealth(), PeerReports())
        let nodes = (1...workers).map { worker("w\($0)") }
        for node in nodes { health.hear(node.name, grace: 8000, now: node.name == "w1" ? heardAt : now, wall: 0) }
        for (witness, silences) in reports { peers.hear(silences, from: witness, now: 10_000) }
        return peers.confirmedLosses(among: nodes, health, NodeLifecycleOptions(), now: now)
    }

    private let both: [String: [String: Int64]] = ["w2": ["w1": 4000], "w3": ["w1": 4000]]

    @Test func `two workers confirm a loss, or one if there is no other`() {
        #expect(confirmed(both) == ["w1"])
        #expect(confirmed(both, workers: 50) == ["w1"])
        #expect(confirmed(["w2": ["w1": 4000]]) == [])
        #expect(confirmed(["w2": ["w1": 4000]], workers: 2) == ["w1"])
    }

    @Test func `a short silence, an old report and a node that sends heartbeats confirm nothing`() {
        #expect(confirmed(["w2": ["w1": 3900], "w3": ["w1": 4000]]) == [])
        #expect(confirmed(both, now: 11_600) == [])
        #expect(confirmed(both, heardAt: 7000) == [])
    }

    @Test func `two workers with a broken link between them confirm nothing`() {
        #expect(confirmed(["w1": ["w2": 9000], "w2": ["w1": 9000]], workers: 2) == [])
    }

    @Test func `a new leader keeps a confirmed loss until it hears the node`() {
        var (health, peers) = (NodeHealth(), PeerReports())
        let nodes = [worker("w1", taints: [mark]), worker("w2")]
        health.awaitLeases()
        #expect(peers.confirmedLosses(among: nodes, health, NodeLifecycleOptions(), now: 1000) == ["w1"])
        health.hear("w1", grace: 8000, now: 1500, wall: 0)
        #expect(peers.confirmedLosses(among: nodes, health, NodeLifecycleOptions(), now: 2000) == [])
    }

    /// The taints that one round gives each node, as `value:effect`. It must change nothing else.
    private func taints(_ nodes: [NodeView], confirmed: Set<String>, evicts: Bool = true) -> [String: [String]] {
        var memory = NodeMemory()
        let plan = NodeLifecyclePlan(NodeLifecycleOptions(), now: epoch, confirmed: confirmed, evicts: { _ in evicts })
        let round = plan.round(nodes, &memory, liveness: { _ in .heard }, pods: { _ in [] })
        var found: [String: [String]] = [:]
        for case .patch(_, let target, let subresource, _, let patch) in round.nodes.flatMap(\.changes) {
            #expect(subresource == nil)
            found[target.name] = (patch["spec", "taints"]?.elements ?? []).map(Taint.init).map {
                "\($0.value):\($0.effect)"
            }
        }
        return found
    }

    @Test func `a confirmed loss evicts nothing, lasts through the grace period, and ends with a heartbeat`() {
        #expect(taints([worker("w1"), worker("w2")], confirmed: ["w1"]) == ["w1": ["confirmed:NoSchedule"]])
        let unknown = [worker("w1", taints: [mark], ready: "Unknown"), worker("w2")]
        #expect(taints(unknown, confirmed: ["w1"]) == ["w1": ["confirmed:NoSchedule", ":NoExecute"]])
        #expect(taints(unknown, confirmed: []) == ["w1": [":NoSchedule", ":NoExecute"]])
        #expect(taints([worker("w1", taints: [mark]), worker("w2")], confirmed: []) == ["w1": []])
    }

    @Test func `the brake for mass failures holds confirmed losses back`() {
        let nodes = (1...5).map { worker("w\($0)") }
        #expect(taints(nodes, confirmed: ["w1", "w2"]) == ["w1": ["confirmed:NoSchedule"], "w2": [":NoSchedule"]])
        #expect(Set(taints(nodes, confirmed: ["w1", "w2", "w3"]).values) == [[":NoSchedule"]])
        #expect(taints(nodes, confirmed: ["w1"], evicts: false) == ["w1": [":NoSchedule"]])
    }
}

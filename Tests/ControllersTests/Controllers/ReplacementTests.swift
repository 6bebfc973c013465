// The replicas of a node that is lost, or only slow to boot.
import API
import Controllers
import Testing

struct ReplacementTests {
    private let set: JSON = [
        "apiVersion": "apps/v1", "kind": "ReplicaSet", "metadata": ["name": "r", "namespace": "default", "uid": "r1"],
        "spec": ["replicas": 1, "selector": ["matchLabels": ["app": "web"]]]
    ]

    @Test func `an eviction keeps no pod running for a replacement`() {
        var memory = TaintMemory()
        let lost = NodeView(node("w1", taints: [["key": "node.kubernetes.io/unreachable", "effect": "NoExecute"]]))
        let changes = memory.changes(lost, [PodView(pod("old", on: "w1", owner: set))], now: epoch).joined()
        var types: [JSON?] = []
        for case .patch(.pods, _, _, _, let patch) in changes {
            types += (patch["status", "conditions"]?.elements ?? []).map { $0["type"] }
        }
        #expect(types == ["DisruptionTarget"])
    }

    @Test func `a node that may be booting gets no new pods, and keeps its own`() {
        var memory = NodeMemory()
        let round = NodeLifecyclePlan(NodeLifecycleOptions(), now: epoch, booting: ["w1"]).round(
            [NodeView(node("w1")), NodeView(node("w2"))], &memory, liveness: { $0 == "w1" ? .lost : .heard },
            pods: { _ in [] })
        var effects: [String] = []
        for case .patch(.nodes, _, nil, _, let patch) in round.nodes.flatMap(\.changes) {
            effects += (patch["spec", "taints"]?.elements ?? []).compactMap { $0["effect"]?.string }
        }
        #expect(effects == ["NoSchedule"])
    }
}

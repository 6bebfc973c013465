// The replicas of a node that is lost, or only slow to boot.
import API
import Controllers
import Testing

struct ReplacementTests {
    private let set: JSON = [
        "apiVersion": "apps/v1", "kind": "ReplicaSet", "metadata": ["name": "r", "namespace": "default", "uid": "r1"],
        "spec": ["replicas": 1, "selector": ["matchLabels": ["app": "web"]]]
    ]

    private func evicted(by key: String) -> JSON {
        var replica = pod("old", on: "w1", owner: set)
        var memory = TaintMemory()
        let lost = NodeView(node("w1", taints: [["key": .string(key), "effect": "NoExecute"]]))
        for case .patch(.pods, _, _, _, let patch) in memory.changes(lost, [PodView(replica)], now: epoch).joined() {
            replica["status"] = patch["status"]
        }
        replica["metadata", "deletionTimestamp"] = .string(Timestamp.seconds(epoch + 30 * second))
        return replica
    }

    @Test func `only the replica of an unreachable node leaves the quota at once`() {
        #expect(QuotaUsage.of(evicted(by: "node.kubernetes.io/unreachable"), .pods, now: 0)["pods"] == nil)
        #expect(QuotaUsage.of(evicted(by: "example.com/repair"), .pods, now: 0)["pods"] != nil)
    }

    @Test(arguments: [true, false]) func `the old replica is released when the new one is ready`(isReady: Bool) {
        let new = pod("new", on: "w2", status: readyStatus("10.0.0.1", ready: isReady), owner: set)
        let pods = [evicted(by: "node.kubernetes.io/unreachable"), new].map { PodView($0) }
        let changes = ReplicaPlan(.replicaSet, set, now: epoch).changes(pods)
        #expect(changes.summaries.contains("patch pods old/status") == isReady)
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

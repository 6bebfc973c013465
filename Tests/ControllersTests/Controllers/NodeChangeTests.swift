// While all nodes are ready, the node controller looks only at those that have changed.
import API
import Controllers
import Raft
import Testing

struct NodeChangeTests {
    @Test(arguments: 1...4) func `a round of the changed nodes equals a round of all`(_ seed: UInt64) {
        var dice = SeededGenerator(seed: seed)
        func roll(_ count: Int) -> Int { Int.random(in: 0..<count, using: &dice) }
        var nodes: [String: JSON] = [:]
        var (whole, partial) = (NodeMemory(), NodeMemory())
        var unsettled: Set<String>?
        var shortRounds = 0
        for step in 0..<600 {
            let name = "w\(roll(5))"
            let zone: JSON = ["topology.kubernetes.io/zone": .string("z\(roll(2))")]
            var new = node(name, labels: zone, ready: roll(12) == 0 ? "False" : "True")
            new["spec", "unschedulable"] = .bool(roll(3) == 0)
            nodes[name] = roll(4) == 0 ? .none : .some(new)
            unsettled?.insert(name)
            let all = nodes.values.map { NodeView($0) }.sorted { $0.name < $1.name }
            let plan = NodeLifecyclePlan(NodeLifecycleOptions(), now: epoch + 4000 * Int64(step))
            let expected = plan.round(all, &whole, liveness: { _ in .heard }, pods: { _ in [] })
            let short = unsettled.flatMap { names in
                plan.round(all.filter { names.contains($0.name) }, changed: names, &partial)
            }
            let found = short ?? plan.round(all, &partial, liveness: { _ in .heard }, pods: { _ in [] })
            #expect(found.nodes == expected.nodes && found.restartsGrace == expected.restartsGrace, "step \(step)")
            unsettled = all.allSatisfy { $0.ready == "True" } ? Set(found.nodes.map(\.node)) : nil
            if short != nil { shortRounds += 1 }
        }
        #expect((100..<580).contains(shortRounds))
    }
}

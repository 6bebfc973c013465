// One scheduling decision: takes a pod and a snapshot of the cluster, and returns a node or the reasons why none fits.
// No I/O; the random number generator is an argument.

/// The decision about a pod.
package enum Decision: Sendable, Hashable {
    case bind(node: String)
    /// The pod fits no node. `message` goes into its condition and event.
    case refuse(message: String, preemption: Preemption?)
    /// Scheduling ended with an error, such as a device selector that does not compile. The pod is retried after its
    /// back-off.
    case fail(message: String)
}

/// The result of filtering and scoring the nodes for a pod.
enum Placement {
    case node(String)
    /// No node fits. The list has the reason for each node, which is identified by its slot in the snapshot.
    case nowhere([(slot: Int, refusal: Refusal)])
    /// Filtering ended with this error message.
    case failed(String)
}

package enum Decider {
    /// Filtering stops once it has found this many feasible nodes.
    static let feasibleNodesMax = 200

    /// Finds the best node for a pod. If no node fits, searches for pods to preempt.
    package static func decide(
        _ pod: SchedulingPod, _ snapshot: Snapshot, using random: inout some RandomNumberGenerator
    ) -> Decision {
        let cycle = Cycle(pod, snapshot)
        switch place(cycle, snapshot, using: &random) {
        case .node(let node): return .bind(node: node)
        case .nowhere(let refusals): return PreemptionSearch(cycle, snapshot, refusals).run()
        case .failed(let message): return .fail(message: message)
        }
    }

    static func place(
        _ cycle: Cycle, _ snapshot: Snapshot, using random: inout some RandomNumberGenerator
    ) -> Placement {
        let pod = cycle.pod
        if !pod.nominatedNodeName.isEmpty, let slot = snapshot.slot(of: pod.nominatedNodeName),
            cycle.refusal(of: snapshot.slots[slot]) == nil
        {
            return .node(pod.nominatedNodeName)
        }
        var feasible: [Int] = []
        feasible.reserveCapacity(min(snapshot.order.count, feasibleNodesMax))
        var refusals: [(slot: Int, refusal: Refusal)] = []
        let count = snapshot.order.count
        let start = start(pod, count)
        for step in 0..<count where feasible.count < feasibleNodesMax {
            let slot = snapshot.order[start + step < count ? start + step : start + step - count]
            if let refusal = cycle.refusal(of: slot, in: snapshot) {
                if refusal.isFault { return .failed(refusal.reasons.joined(separator: ", ")) }
                refusals.append((slot, refusal))
            } else {
                feasible.append(slot)
            }
        }
        if feasible.isEmpty {
            // The device search timed out on a node that might still fit. Report an error, so that the pod is retried
            // after its back-off instead of waiting for a cluster change.
            if let late = refusals.first(where: \.refusal.isOutOfTime) {
                return .failed("running \"DynamicResources\" filter plugin: \(late.refusal.reasons[0])")
            }
            return .nowhere(refusals)
        }
        return .node(snapshot.slots[best(cycle, feasible, snapshot, using: &random)].view.name)
    }

    /// The index of the node at which the search begins. In a large cluster it differs by pod, so that the limit
    /// `feasibleNodesMax` favours no node.
    private static func start(_ pod: SchedulingPod, _ count: Int) -> Int {
        guard count > feasibleNodesMax else { return 0 }
        return pod.uid.utf8.reduce(0) { ($0 &* 31 &+ Int($1)) & 0xFFFFFF } % count
    }

    private static func best(
        _ cycle: Cycle, _ feasible: [Int], _ snapshot: Snapshot, using random: inout some RandomNumberGenerator
    ) -> Int {
        if feasible.count == 1 { return feasible[0] }
        let scores = Scores(cycle.pod, feasible, snapshot).total(cycle.devices)
        let top = scores.max() ?? 0
        let winners = feasible.indices.filter { scores[$0] == top }
        return feasible[winners.randomElement(using: &random) ?? 0]
    }

    /// Summarizes the reasons: `0/2 nodes are available: 2 Insufficient cpu.`
    static func summary(_ reasons: [String], nodes: Int) -> String {
        let counts = Dictionary(reasons.map { ($0, 1) }, uniquingKeysWith: +)
        let parts = counts.map { "\($1) \($0)" }.sorted()
        return "0/\(nodes) nodes are available: \(parts.joined(separator: ", "))."
    }
}

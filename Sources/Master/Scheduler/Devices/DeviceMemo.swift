// Per-decision state of the device search: the devices found for the pod on each node, and a step budget that ends a
// search with too many combinations.

import Synchronization

/// Why devices cannot be chosen.
struct DeviceProblem: Error, Sendable {
    var message: String
    /// Whether the problem concerns only this node. Otherwise the request itself is at fault, and no node fits.
    var isLocal = false
    /// The search on this node has looked at as many devices as it may.
    var isOutOfTime = false
}

final class DeviceMemo: Sendable {
    /// The limit on the devices that one decision examines on all nodes together. It takes well below a second.
    static let stepsMax = 200_000
    /// The part of the remaining steps that one node gets at least: one with many devices leaves enough for the others.
    private static let nodePart = 4
    /// The cost of an expression that counts as one step.
    static let stepCost: UInt64 = 100

    private struct State {
        var steps = stepsMax
        /// The number of nodes that have not been searched yet.
        var nodes: Int
        /// The steps that are left for each node whose search has begun.
        var shares: [String: Int] = [:]
        var choices: [String: [[DeviceChoice]]] = [:]

        /// Returns whether the node had so many steps left.
        mutating func spend(_ spent: Int, on node: String) -> Bool {
            var share = shares[node] ?? 0
            if shares[node] == nil {
                share = steps / max(1, min(nodes, nodePart))
                nodes -= 1
            }
            share -= spent
            shares[node] = share
            steps = max(0, steps - spent)
            return share >= 0
        }
    }
    private let state: Mutex<State>

    /// `nodes` is the total number of nodes.
    init(nodes: Int) { state = Mutex(State(nodes: nodes)) }

    func spend(_ steps: Int, on node: String) throws(DeviceProblem) {
        if state.withLock({ $0.spend(steps, on: node) }) { return }
        throw DeviceProblem(message: "node \(node): timed out trying to allocate devices", isOutOfTime: true)
    }

    /// The devices on a node that serve the pod's claims, in their order.
    func keep(_ choices: [[DeviceChoice]], on node: String) { state.withLock { $0.choices[node] = choices } }

    func choices(on node: String) -> [[DeviceChoice]]? { state.withLock { $0.choices[node] } }
}

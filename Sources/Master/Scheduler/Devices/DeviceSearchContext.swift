// Per-decision state of the device search: the devices found for the pod on each node, and a step budget that ends a
// search with too many combinations.

import Synchronization

/// Why devices cannot be chosen.
struct DeviceSearchError: Error, Sendable {
    var message: String
    /// Whether the problem concerns only this node. Otherwise the request itself is at fault, and no node fits.
    var isNodeSpecific = false
    /// Whether the search on this node used up its step budget.
    var isTimedOut = false
}

final class DeviceSearchContext: Sendable {
    /// The maximum number of steps in one decision, on all nodes together. A step is about one examined device; the
    /// whole budget takes well under a second.
    static let stepsMax = 200_000
    /// A node may use a quarter of the remaining steps, or more if fewer than four nodes are left. The limit keeps a
    /// node with many devices from using up the whole budget.
    private static let budgetDivisor = 4
    /// The CEL cost that counts as one step.
    static let stepCost: UInt64 = 100

    private struct State {
        /// The steps that are left for all nodes together.
        var steps = stepsMax
        /// The number of nodes that have not been searched yet.
        var nodes: Int
        /// The steps that are left for each node whose search has begun.
        var budgetByNode: [String: Int] = [:]
        /// The devices found on each node, as one list per claim.
        var choices: [String: [[DeviceChoice]]] = [:]

        /// Deducts `spent` steps from the node's budget. Returns false if the budget is exceeded.
        mutating func spend(_ spent: Int, on node: String) -> Bool {
            var budget = budgetByNode[node] ?? 0
            if budgetByNode[node] == nil {
                budget = steps / max(1, min(nodes, budgetDivisor))
                nodes -= 1
            }
            budget -= spent
            budgetByNode[node] = budget
            steps = max(0, steps - spent)
            return budget >= 0
        }
    }
    private let state: Mutex<State>

    /// `nodes` is the total number of nodes.
    init(nodes: Int) { state = Mutex(State(nodes: nodes)) }

    /// Deducts steps from the node's budget, and throws if the budget is exceeded.
    func spend(_ steps: Int, on node: String) throws(DeviceSearchError) {
        if state.withLock({ $0.spend(steps, on: node) }) { return }
        throw DeviceSearchError(message: "node \(node): timed out trying to allocate devices", isTimedOut: true)
    }

    /// Remembers the devices that were found on a node, as one list per claim.
    func remember(_ choices: [[DeviceChoice]], on node: String) { state.withLock { $0.choices[node] = choices } }

    /// The devices that `remember` stored for the node; nil if there are none.
    func choices(on node: String) -> [[DeviceChoice]]? { state.withLock { $0.choices[node] } }
}

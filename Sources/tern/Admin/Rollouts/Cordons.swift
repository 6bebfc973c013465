// Sets and lifts the cordon of a turn. The masters lift one that a command leaves behind, once the turn is free.
import API
import Controllers

extension JSON {
    /// Whether this Node has a cordon that planned work must leave as it is.
    var isCordonedByOperator: Bool { self["spec", "unschedulable"] == true && !TurnCordon.isSet(on: self) }
}

extension ObjectClient {
    /// Only for the holder of the turn. A node that an operator has cordoned stays as it is.
    func cordonForTurn(_ name: String) async throws(StatusError) {
        guard try await !get(.nodes, namespace: nil, name: name).isCordonedByOperator else { return }
        _ = try await patch(.nodes, namespace: nil, name: name, subresource: nil, type: .merge, TurnCordon.setting)
    }

    func liftTurnCordons() async throws(StatusError) {
        for node in try await list(.nodes, namespace: nil, ListOptions()).items where TurnCordon.isSet(on: node) {
            try await uncordon(node.name)
        }
    }

    func uncordon(_ name: String) async throws(StatusError) {
        do {
            _ = try await patch(.nodes, namespace: nil, name: name, subresource: nil, type: .merge, TurnCordon.lifting)
        } catch { guard error.isNotFound else { throw error } }
    }
}

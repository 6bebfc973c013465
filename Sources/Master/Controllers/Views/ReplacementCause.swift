// Why a replica has the condition of a `Replacement`. The raw value is the condition's reason.

package enum ReplacementCause: String, Sendable {
    /// A drain or a shutdown has asked, and ends the pod itself.
    case request = ""
    case nodeLost = "NodeLost"
    /// The node is back, and the pod is not ready yet.
    case nodeReturned = "NodeReturned"
    /// All replicas share one node, and another node has room.
    case spread = "Spreading"

    /// The text of the pod's event; nil if there is none.
    func explanation(node: String) -> String? {
        switch self {
        case .request, .nodeReturned: nil
        case .nodeLost: "Starting another replica, because node \(node) is lost"
        case .spread: "Starting another replica, because all replicas run on node \(node)"
        }
    }
}

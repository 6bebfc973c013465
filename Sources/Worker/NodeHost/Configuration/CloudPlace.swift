// The node's settings for an external cloud provider. The cloud controller manager initializes the node with its
// addresses, zone and region, and then removes the taint that keeps pods away. No I/O.
import API

package struct CloudPlace: Sendable, Equatable {
    package static let uninitialized = "node.cloudprovider.kubernetes.io/uninitialized"
    static let addressAnnotation = "alpha.kubernetes.io/provided-node-ip"

    /// A cloud controller initialises the node (`--cloud-provider external`).
    package var hasController = false
    /// The node's ID at the cloud provider; if empty, the cloud controller looks it up.
    package var providerID = ""
    /// An operator chose the node's addresses: the controller must keep them.
    package var isAddressChosen = false

    package init() {}

    /// Taints with which a new node begins.
    package var taints: [(key: String, value: String, effect: String)] {
        hasController ? [(Self.uninitialized, "true", "NoSchedule")] : []
    }

    package func annotations(_ addresses: [String]) -> [String: String] {
        hasController && isAddressChosen ? [Self.addressAnnotation: addresses.joined(separator: ",")] : [:]
    }

    /// Whether the controller has taken the node in: its addresses are the controller's from then on.
    package func owns(_ node: JSON) -> Bool {
        hasController
            && !(node["spec", "taints"]?.elements ?? []).contains { $0["key"]?.string == Self.uninitialized }
    }
}

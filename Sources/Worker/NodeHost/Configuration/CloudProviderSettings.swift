// The node's settings for an external cloud provider. The cloud controller manager initializes the node with its
// addresses, zone and region, and then removes the taint that keeps pods away. No I/O.
import API

package struct CloudProviderSettings: Sendable, Equatable {
    package static let uninitializedTaint = "node.cloudprovider.kubernetes.io/uninitialized"
    static let addressAnnotation = "alpha.kubernetes.io/provided-node-ip"

    /// Whether a cloud controller initializes the node (`--cloud-provider external`).
    package var hasController = false
    /// The node's ID at the cloud provider; if empty, the cloud controller looks it up.
    package var providerID = ""
    /// Whether the operator has set the node's addresses, which the controller must then keep.
    package var isAddressChosen = false

    package init() {}

    /// The taints with which the Node is registered.
    package var taints: [(key: String, value: String, effect: String)] {
        hasController ? [(Self.uninitializedTaint, "true", "NoSchedule")] : []
    }

    package func annotations(_ addresses: [String]) -> [String: String] {
        hasController && isAddressChosen ? [Self.addressAnnotation: addresses.joined(separator: ",")] : [:]
    }

    /// Whether the cloud controller has initialized the Node. From then on it manages the Node's addresses.
    package func managesAddresses(of node: JSON) -> Bool {
        hasController
            && !(node["spec", "taints"]?.elements ?? []).contains { $0["key"]?.string == Self.uninitializedTaint }
    }
}

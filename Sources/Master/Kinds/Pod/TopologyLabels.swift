// Copies a node's zone and region labels to a pod.
import API

package enum TopologyLabels {
    private static let keys = ["topology.kubernetes.io/region", "topology.kubernetes.io/zone"]

    /// Copies the node's topology labels to `object`. Does nothing if the node is unknown.
    package static func copy(from node: JSON?, to object: inout JSON) {
        for key in keys {
            if let value = node?["metadata", "labels", key] { object["metadata", "labels", key] = value }
        }
    }
}

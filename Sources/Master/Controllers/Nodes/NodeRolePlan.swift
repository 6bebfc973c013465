// Labels a node with the role `control-plane` if its machine is also a master. A kubelet may not set that label itself.
// No I/O.

import API

package enum NodeRolePlan {
    /// The key of both the control-plane label and the control-plane taint.
    package static let controlPlane = "node-role.kubernetes.io/control-plane"

    /// `masters` holds the masters' names. They are compared in lower case: the node of a master `M1` is `m1`.
    package static func changes(_ nodes: [NodeView], masters: Set<String>) -> [Change] {
        let masters = Set(masters.map { $0.lowercased() })
        return nodes.filter { masters.contains($0.name) && $0.labels[controlPlane] == nil }.sorted { $0.name < $1.name }
            .map {
                .patch(
                    .nodes, Target(namespace: "", name: $0.name, uid: $0.uid), .merge,
                    ["metadata": ["labels": [controlPlane: ""]]])
            }
    }
}

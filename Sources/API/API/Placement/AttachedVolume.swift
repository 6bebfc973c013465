// The protocol between the controller that attaches CSI volumes and the kubelets that mount them. Both write the Node's
// status: the controller writes `volumesAttached`, and the kubelet `volumesInUse`.
//
// The kubelet mounts a volume only after it has added it to `volumesInUse` and then found it in `volumesAttached`. The
// controller removes a volume from `volumesAttached` only with a write that fails if the Node has changed. So no volume
// is detached while a pod has it mounted.
//
// Names are computed as in Kubernetes, because drivers and tools compute them too.

package enum AttachedVolume {
    package static let attachments = GroupVersionResource("storage.k8s.io", "v1", "volumeattachments")
    package static let drivers = GroupVersionResource("storage.k8s.io", "v1", "csidrivers")

    /// The volume's name in the status of Nodes.
    package static func name(driver: String, handle: String) -> String { "kubernetes.io/csi/\(driver)^\(handle)" }

    /// The name of the VolumeAttachment by which a volume is attached to a node.
    package static func attachment(driver: String, handle: String, node: String) -> String {
        // The hash is SHA-256.
        "csi-" + NameHash.hex(handle + driver + node)
    }

    package static func attached(to node: JSON) -> [String] {
        (node["status", "volumesAttached"]?.elements ?? []).compactMap { $0["name"]?.string }
    }

    package static func inUse(on node: JSON) -> [String] {
        (node["status", "volumesInUse"]?.elements ?? []).compactMap(\.string)
    }

    /// The value of `status.volumesAttached`; null when there are none.
    package static func attachedField(_ names: [String]) -> JSON {
        names.isEmpty ? .null : .array(names.map { ["name": .string($0), "devicePath": ""] })
    }

    /// The value of `status.volumesInUse`; null when there are none.
    package static func inUseField(_ names: [String]) -> JSON {
        names.isEmpty ? .null : .array(names.map { .string($0) })
    }
}

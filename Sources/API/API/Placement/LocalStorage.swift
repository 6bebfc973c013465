// The convention between the local volume provisioner, the scheduler and the kubelet: a claim's volume is a directory
// on one node. To remove it, the controller adds the volume's name to an annotation of the Node; that node's kubelet
// removes the directory and then the name.

package enum LocalStorage {
    /// The provisioner that storage classes name.
    package static let provisioner = "tern.local/directory"
    /// The directory that holds the volumes on a node, if the kubelet uses its default root directory.
    package static let directory = "/var/lib/kubelet/" + folder
    /// The name of that directory below the kubelet's root directory.
    package static let folder = "tern-volumes"

    /// The annotation of a claim that names the node which the scheduler chose for its first pod.
    package static let selectedNode = "volume.kubernetes.io/selected-node"
    /// The annotation of a PersistentVolume that names the Node with its directory.
    package static let node = "tern.local/node"
    /// The annotation that marks a volume whose name has been added to the Node's removal list.
    package static let removalRequestedAnnotation = "tern.local/removal-asked"
    /// The annotation of a Node that lists the volumes to remove, separated by commas.
    package static let removalList = "tern.local/remove-volumes"
    /// The maximum length of the removal list; further volumes wait until the kubelet has removed some.
    package static let removalsMax = 100

    /// The names of the volumes that this Node is asked to remove.
    package static func removals(_ node: JSON) -> [String] {
        (node.annotations[removalList] ?? "").split(separator: ",").map(String.init)
    }
}

// Dynamic provisioning of volumes. For Tern's own class it creates volumes that are directories on nodes. For external
// provisioners it sets the annotations that they watch, as Kubernetes does. No I/O.

import API
import LocalVolumes

enum ClaimProvision {
    private static let provisionerAnnotations = [
        "volume.beta.kubernetes.io/storage-provisioner", "volume.kubernetes.io/storage-provisioner"
    ]
    static let provisionedByAnnotation = "pv.kubernetes.io/provisioned-by"

    static func changes(_ inputs: ClaimInputs) -> [Change] {
        let claim = inputs.claim
        let name = claim.storageClassName
        if name.isEmpty {
            let text = "no persistent volumes available for this claim and no storage class is set"
            return [.event(claim, "FailedBinding", text)]
        }
        guard let storageClass = inputs.storageClass else {
            return failure(claim, "storageclass.storage.k8s.io \(Go.quote(name)) not found")
        }
        switch storageClass["provisioner"]?.string ?? "" {
        case "kubernetes.io/no-provisioner":
            if claim.annotations[LocalStorage.selectedNode] != nil { return clearSelectedNode(claim) }
            return [.event(claim, "FailedBinding", "no persistent volumes available for this claim")]
        case LocalStorage.provisioner: return provisionDirectory(inputs, storageClass)
        case let other: return requestExternalProvisioning(claim, other)
        }
    }

    private static func failure(_ claim: JSON, _ message: String) -> [Change] {
        [.event(claim, warning: true, "ProvisioningFailed", message), .requeue(milliseconds: 15_000)]
    }

    /// Removes the claim's `selected-node` annotation, so that the scheduler chooses again. Used when the node is gone
    /// or cannot provide the volume.
    private static func clearSelectedNode(_ claim: JSON) -> [Change] {
        var changed = claim
        changed["metadata", "annotations", LocalStorage.selectedNode] = nil
        return [.update(.persistentVolumeClaims, changed)]
    }

    /// Sets the annotations that ask an external provisioner to create the volume.
    private static func requestExternalProvisioning(_ claim: JSON, _ provisioner: String) -> [Change] {
        var changes: [Change] = []
        if provisionerAnnotations.contains(where: { claim.annotations[$0] != provisioner }) {
            var changed = claim
            for annotation in provisionerAnnotations {
                changed["metadata", "annotations", annotation] = .string(provisioner)
            }
            changes.append(.update(.persistentVolumeClaims, changed))
        }
        let text =
            "Waiting for a volume to be created either by the external provisioner '\(provisioner)' or manually by the "
            + "system administrator. If volume creation is delayed, please verify that the provisioner is running and "
            + "correctly registered."
        return changes + [.event(claim, "ExternalProvisioning", text)]
    }

    /// Creates a volume that is a directory on one node.
    private static func provisionDirectory(_ inputs: ClaimInputs, _ storageClass: JSON) -> [Change] {
        let claim = inputs.claim
        if claim["spec", "volumeMode"] == "Block" {
            return failure(claim, "directories on nodes serve no claims with volumeMode Block")
        }
        let modes = claim["spec", "accessModes"]?.elements ?? []
        if modes.contains("ReadWriteMany") || modes.contains("ReadOnlyMany") {
            return failure(claim, "a directory on a node serves ReadWriteOnce and ReadWriteOncePod only")
        }
        if claim["spec", "dataSource"] != nil || claim["spec", "dataSourceRef"] != nil {
            return failure(claim, "directories on nodes can not be filled from a data source")
        }
        if claim.annotations[LocalStorage.selectedNode] != nil && inputs.node?.isStock != false {
            return clearSelectedNode(claim)
        }
        // `inputs.node` is the node that the scheduler selected, if any. `inputs.nodes` are all ready, schedulable
        // nodes.
        guard let node = inputs.node ?? pickNode(for: claim, inputs.nodes().filter { !$0.isStock }) else {
            return failure(claim, "no node can hold the volume")
        }
        let volume = volume(for: claim, storageClass, on: node)
        let text = "Successfully provisioned volume \(volume.name)"
        return [.create(.persistentVolumes, volume), .event(claim, "ProvisioningSucceeded", text)]
    }

    /// Picks a node deterministically: always the same for one claim, but spread across claims.
    private static func pickNode(for claim: JSON, _ nodes: [NodeView]) -> NodeView? {
        guard !nodes.isEmpty else { return nil }
        let hash = claim.uid.utf8.reduce(0) { ($0 &* 31 &+ Int($1)) & 0xFFFFFF }
        return nodes[hash % nodes.count]
    }

    static func volume(for claim: JSON, _ storageClass: JSON, on node: NodeView) -> JSON {
        let name = "pvc-\(claim.uid)"
        let label = "kubernetes.io/hostname"
        let hostnameRequirement: JSON = [
            "key": .string(label), "operator": "In", "values": [.string(node.labels[label] ?? node.name)]
        ]
        var spec: JSON = [
            "capacity": ["storage": claim["spec", "resources", "requests", "storage"] ?? "0"],
            "accessModes": claim["spec", "accessModes"] ?? [],
            "claimRef": [
                "kind": "PersistentVolumeClaim", "namespace": .string(claim.namespace), "name": .string(claim.name),
                "uid": .string(claim.uid), "apiVersion": "v1", "resourceVersion": .string(claim.resourceVersion)
            ],
            "persistentVolumeReclaimPolicy": storageClass["reclaimPolicy"] ?? "Delete",
            "storageClassName": .string(storageClass.name), "volumeMode": "Filesystem"
        ]
        spec["local"] = ["path": .string("\(LocalStorage.directory)/\(name)")]
        spec["nodeAffinity"] = ["required": ["nodeSelectorTerms": [["matchExpressions": [hostnameRequirement]]]]]
        var annotations: JSON = [
            provisionedByAnnotation: .string(LocalStorage.provisioner), LocalStorage.node: .string(node.name)
        ]
        // A worker that does not report would make the directory and leave the permission in force.
        if node.reportsVolumes { annotations[EmptyStart.annotation] = .string(claim.uid) }
        return [
            "apiVersion": "v1", "kind": "PersistentVolume",
            "metadata": ["name": .string(name), "annotations": annotations], "spec": spec
        ]
    }
}

/// Volume expansion. A directory has no fixed size, so its volume grows at once; CSI drivers expand other volumes.
enum VolumeExpansion {
    static func changes(_ volume: JSON, _ claim: JSON) -> [Change] {
        let wanted = VolumeMatch.requestedStorage(claim)
        let currentSize = Quantity(claim["status", "capacity", "storage"]) ?? .zero
        guard claim["status", "phase"] == "Bound", wanted > currentSize,
            volume.annotations[ClaimProvision.provisionedByAnnotation] == LocalStorage.provisioner
        else { return [] }
        var changes: [Change] = []
        if VolumeMatch.capacity(volume) < wanted {
            var grown = volume
            grown["spec", "capacity", "storage"] = .string(wanted.text)
            changes.append(.update(.persistentVolumes, grown))
        }
        var changed = claim
        changed["status", "capacity", "storage"] = .string(wanted.text)
        return changes + [
            .updateStatus(.persistentVolumeClaims, changed),
            .event(claim, "VolumeResizeSuccessful", "the volume holds \(wanted.text) now")
        ]
    }
}

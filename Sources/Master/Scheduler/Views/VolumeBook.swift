// The scheduler's views of PersistentVolumeClaims, PersistentVolumes and StorageClasses. They hold only the fields that
// scheduling reads, so equal views mean that nothing relevant has changed.

import API

/// A PersistentVolumeClaim.
package struct SchedulingClaim: Sendable, Hashable {
    var volumeName: String
    var className: String
    var isBound: Bool
    var isLost: Bool
    var isBeingDeleted: Bool
    /// Whether only one pod may use the claim at a time.
    var isExclusive: Bool
    /// The claim's `selected-node` annotation; "" if no node has been selected.
    var selectedNode: String
    var ownerUID: String
    var storage: Quantity
    var modes: Set<String>
    var volumeMode: String
    var selector: MatchSelector?

    package init(_ tree: JSON) {
        let spec = tree["spec"]
        volumeName = spec?["volumeName"]?.string ?? ""
        let annotation = tree.annotations["volume.beta.kubernetes.io/storage-class"]
        className = annotation ?? spec?["storageClassName"]?.string ?? ""
        isBound = tree.annotations["pv.kubernetes.io/bind-completed"] != nil && !volumeName.isEmpty
        isLost = tree["status", "phase"] == "Lost"
        isBeingDeleted = tree.isBeingDeleted
        modes = Set((spec?["accessModes"]?.elements ?? []).compactMap(\.string))
        isExclusive = modes.contains("ReadWriteOncePod")
        selectedNode = tree.annotations[LocalStorage.selectedNode] ?? ""
        ownerUID = tree.controllerReference?["uid"]?.string ?? ""
        storage = Quantity(tree["spec", "resources", "requests", "storage"]) ?? .zero
        volumeMode = spec?["volumeMode"]?.string ?? "Filesystem"
        selector = spec?["selector"].map { MatchSelector($0) }
    }
}

/// A PersistentVolume.
package struct SchedulingVolume: Sendable, Hashable {
    var className: String
    /// The `namespace/name` in the volume's `claimRef`; "" if there is none.
    var claim: String
    var isFree: Bool
    var capacity: Quantity
    var modes: Set<String>
    var volumeMode: String
    var labels: [String: String]
    /// The volume's node affinity; nil if every node can reach it.
    var places: [NodeTerm]?
    /// The attachment that the volume needs, if it belongs to a CSI driver.
    var attachment: AttachedShare?

    package init(_ tree: JSON) {
        let spec = tree["spec"]
        let annotation = tree.annotations["volume.beta.kubernetes.io/storage-class"]
        className = annotation ?? spec?["storageClassName"]?.string ?? ""
        let reference = spec?["claimRef"]
        claim = reference.map { "\($0["namespace"]?.string ?? "")/\($0["name"]?.string ?? "")" } ?? ""
        isFree = tree["status", "phase"] == "Available" && !tree.isBeingDeleted
        capacity = Quantity(tree["spec", "capacity", "storage"]) ?? .zero
        modes = Set((spec?["accessModes"]?.elements ?? []).compactMap(\.string))
        volumeMode = spec?["volumeMode"]?.string ?? "Filesystem"
        labels = tree.labels
        places = tree["spec", "nodeAffinity", "required", "nodeSelectorTerms"]?.array.map { $0.map(NodeTerm.init) }
        attachment = tree["spec", "csi"].map {
            AttachedShare(driver: $0["driver"]?.string ?? "", volume: $0["volumeHandle"]?.string ?? "")
        }
    }

    func isReachable(from node: SchedulingNode) -> Bool {
        places?.contains { $0.matches(name: node.name, labels: node.labels) } ?? true
    }

    func suits(_ claim: SchedulingClaim, _ key: String) -> Bool {
        guard self.claim == key || (self.claim.isEmpty && isFree) else { return false }
        return className == claim.className && capacity >= claim.storage && claim.modes.isSubset(of: modes)
            && volumeMode == claim.volumeMode && claim.selector?.matches(labels) ?? true
    }
}

/// A storage class.
package struct SchedulingStorageClass: Sendable, Hashable {
    /// Whether its volumes are created or chosen only once the first pod has a node (`WaitForFirstConsumer`).
    var waits: Bool
    var provisions: Bool
    var provisioner: String
    /// The topologies in which volumes can be created; a node must match one. Empty for everywhere.
    var places: [[MatchExpression]]

    package init(_ tree: JSON) {
        waits = tree["volumeBindingMode"] == "WaitForFirstConsumer"
        provisioner = tree["provisioner"]?.string ?? ""
        provisions = provisioner != "kubernetes.io/no-provisioner"
        places = (tree["allowedTopologies"]?.elements ?? []).map { term in
            (term["matchLabelExpressions"]?.elements ?? []).map { expression in
                MatchExpression(
                    key: expression["key"]?.string ?? "", operation: .in,
                    values: (expression["values"]?.elements ?? []).compactMap(\.string))
            }
        }
    }

    func provisions(on node: SchedulingNode) -> Bool {
        provisions && (places.isEmpty || places.contains { $0.allSatisfy { $0.matches(node.labels) } })
    }
}

/// A volume that counts against a CSI driver's attachment limit on a node.
struct AttachedShare: Sendable, Hashable {
    var driver: String
    /// The volume handle, or the claim's key while the claim has no volume.
    var volume: String
}

/// The maximum number of volumes that each driver can attach to a node, from the node's CSINode.
package struct AttachLimits: Sendable, Hashable {
    /// The attachment limit by driver. Drivers without a limit have no entry.
    var counts: [String: Int] = [:]

    package init(_ tree: JSON) {
        for driver in tree["spec", "drivers"]?.elements ?? [] {
            guard let name = driver["name"]?.string, let count = driver["allocatable", "count"]?.int else { continue }
            counts[name] = Int(clamping: count)
        }
    }
}

/// A CSIStorageCapacity: a driver's capacity for new volumes of one class, and the nodes that can access it.
package struct VolumeRoom: Sendable, Hashable {
    var className: String
    /// The size of the largest volume that can be created; nil if it is unknown, which allows none.
    var largest: Quantity?
    /// The nodes that can reach this storage; nil if none can.
    var nodes: MatchSelector?

    package init(_ tree: JSON) {
        className = tree["storageClassName"]?.string ?? ""
        largest = Quantity(tree["maximumVolumeSize"]) ?? Quantity(tree["capacity"])
        nodes = tree["nodeTopology"].flatMap { $0.isNull ? nil : MatchSelector($0) }
    }
}

/// The claims, volumes, storage classes and driver limits that scheduling needs, by key.
package struct VolumeBook: Sendable {
    package var claims: [String: SchedulingClaim] = [:]
    package var volumes: [String: SchedulingVolume] = [:]
    package var classes: [String: SchedulingStorageClass] = [:]
    /// The attachment limits by node.
    package var limits: [String: AttachLimits] = [:]
    package var rooms: [String: VolumeRoom] = [:]
    /// Whether each driver reports its storage capacity.
    package var drivers: [String: Bool] = [:]
    /// The number of scheduled pods that use each claim.
    private(set) var users: [String: Int] = [:]

    /// Returns the attachment that a claim's volume needs, or nil if no CSI driver attaches the volume.
    func share(of claim: String) -> AttachedShare? {
        guard let found = claims[claim] else { return nil }
        if !found.volumeName.isEmpty { return volumes[found.volumeName]?.attachment }
        return classes[found.className].map { AttachedShare(driver: $0.provisioner, volume: claim) }
    }

    mutating func count(_ pod: SchedulingPod, by sign: Int) {
        for claim in pod.claims {
            let count = (users[claim.key] ?? 0) + sign
            users[claim.key] = count > 0 ? count : nil
        }
    }
}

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
    var isReadWriteOncePod: Bool
    /// The claim's `selected-node` annotation; "" if no node has been selected.
    var selectedNode: String
    /// The UID of the claim's controller, which is the pod for an ephemeral volume; "" if there is none.
    var ownerUID: String
    /// The requested size.
    var storage: Quantity
    var accessModes: Set<String>
    var volumeMode: String
    var selector: MatchSelector?
    var attributesClassName: String
    var uid: String

    package init(_ json: JSON) {
        let spec = json["spec"]
        volumeName = spec?["volumeName"]?.string ?? ""
        let annotation = json.annotations["volume.beta.kubernetes.io/storage-class"]
        className = annotation ?? spec?["storageClassName"]?.string ?? ""
        isBound = json.annotations["pv.kubernetes.io/bind-completed"] != nil && !volumeName.isEmpty
        isLost = json["status", "phase"] == "Lost"
        isBeingDeleted = json.isBeingDeleted
        accessModes = Set((spec?["accessModes"]?.elements ?? []).compactMap(\.string))
        isReadWriteOncePod = accessModes.contains("ReadWriteOncePod")
        selectedNode = json.annotations[LocalStorage.selectedNode] ?? ""
        ownerUID = json.controllerReference?["uid"]?.string ?? ""
        storage = Quantity(json["spec", "resources", "requests", "storage"]) ?? .zero
        volumeMode = spec?["volumeMode"]?.string ?? "Filesystem"
        selector = spec?["selector"].map { MatchSelector($0) }
        attributesClassName = spec?["volumeAttributesClassName"]?.string ?? ""
        uid = json.uid
    }
}

/// A PersistentVolume.
package struct SchedulingVolume: Sendable, Hashable {
    var name: String
    var attributesClassName: String
    var className: String
    /// The `namespace/name` in the volume's `claimRef`; "" if there is none.
    var claim: String
    /// The UID in the `claimRef`; "" if it has none.
    var claimUID: String
    var isAvailable: Bool
    var capacity: Quantity
    var accessModes: Set<String>
    var volumeMode: String
    var labels: [String: String]
    /// The volume's node affinity; nil if every node can reach it.
    var nodeTerms: [NodeTerm]?
    /// The attachment that the volume needs, if it belongs to a CSI driver.
    var attachment: AttachableVolume?

    package init(_ json: JSON) {
        let spec = json["spec"]
        let annotation = json.annotations["volume.beta.kubernetes.io/storage-class"]
        className = annotation ?? spec?["storageClassName"]?.string ?? ""
        let reference = spec?["claimRef"]
        claim = reference.map { "\($0["namespace"]?.string ?? "")/\($0["name"]?.string ?? "")" } ?? ""
        claimUID = reference?["uid"]?.string ?? ""
        name = json.name
        attributesClassName = spec?["volumeAttributesClassName"]?.string ?? ""
        isAvailable = json["status", "phase"] == "Available" && !json.isBeingDeleted
        capacity = Quantity(json["spec", "capacity", "storage"]) ?? .zero
        accessModes = Set((spec?["accessModes"]?.elements ?? []).compactMap(\.string))
        volumeMode = spec?["volumeMode"]?.string ?? "Filesystem"
        labels = json.labels
        nodeTerms = json["spec", "nodeAffinity", "required", "nodeSelectorTerms"]?.array.map { $0.map(NodeTerm.init) }
        attachment = json["spec", "csi"].map {
            AttachableVolume(driver: $0["driver"]?.string ?? "", volume: $0["volumeHandle"]?.string ?? "")
        }
    }

    func isReachable(from node: SchedulingNode) -> Bool {
        nodeTerms?.contains { $0.matches(name: node.name, labels: node.labels) } ?? true
    }

    /// Each label for a zone or region, with its successor.
    private static let zoneLabels: [String: String] = [
        "failure-domain.beta.kubernetes.io/zone": "topology.kubernetes.io/zone",
        "failure-domain.beta.kubernetes.io/region": "topology.kubernetes.io/region",
        "topology.kubernetes.io/zone": "topology.kubernetes.io/zone",
        "topology.kubernetes.io/region": "topology.kubernetes.io/region"
    ]

    /// Whether the node is in the zones and regions that the volume's labels name, separated by `__`. A node without
    /// any such label is in all of them.
    func isInZone(of node: SchedulingNode) -> Bool {
        guard !labels.isEmpty, Self.zoneLabels.keys.contains(where: { node.labels[$0] != nil }) else { return true }
        return Self.zoneLabels.allSatisfy { key, successor in
            guard let zones = labels[key]?.split(separator: "__"), !zones.isEmpty else { return true }
            return (node.labels[key] ?? node.labels[successor]).map { zones.contains($0[...]) } ?? false
        }
    }

    /// Whether this volume can be bound to the claim, whose `namespace/name` is `key`.
    func canBind(_ claim: SchedulingClaim, _ key: String) -> Bool {
        guard capacity >= claim.storage, claim.accessModes.isSubset(of: accessModes), volumeMode == claim.volumeMode,
            attributesClassName == claim.attributesClassName
        else { return false }
        // A reservation holds whatever the class and the selector are, but not for a later claim of the same name.
        guard self.claim.isEmpty else { return self.claim == key && (claimUID.isEmpty || claimUID == claim.uid) }
        return isAvailable && className == claim.className && (claim.selector?.matches(labels) ?? true)
    }
}

/// An unbound claim and the volume that it gets on the pod's node.
package struct VolumeChoice: Sendable, Hashable {
    /// `namespace/name`.
    package var claim: String
    /// The name of an existing volume; nil if a provisioner creates one.
    package var volume: String?
}

/// A storage class.
package struct SchedulingStorageClass: Sendable, Hashable {
    /// Whether its volumes are created or chosen only once the first pod has a node (`WaitForFirstConsumer`).
    var waitsForFirstConsumer: Bool
    var hasProvisioner: Bool
    var provisioner: String
    /// The topologies in which volumes can be created; a node must match one. Empty for everywhere.
    var allowedTopologies: [[MatchExpression]]

    package init(_ json: JSON) {
        waitsForFirstConsumer = json["volumeBindingMode"] == "WaitForFirstConsumer"
        provisioner = json["provisioner"]?.string ?? ""
        hasProvisioner = provisioner != "kubernetes.io/no-provisioner"
        allowedTopologies = (json["allowedTopologies"]?.elements ?? []).map { term in
            (term["matchLabelExpressions"]?.elements ?? []).map { expression in
                MatchExpression(
                    key: expression["key"]?.string ?? "", operation: .in,
                    values: (expression["values"]?.elements ?? []).compactMap(\.string))
            }
        }
    }

    func canProvision(on node: SchedulingNode) -> Bool {
        hasProvisioner && !(node.isStock && provisioner == LocalStorage.provisioner)
            && (allowedTopologies.isEmpty || allowedTopologies.contains { $0.allSatisfy { $0.matches(node.labels) } })
    }
}

/// A volume that counts against a CSI driver's attachment limit on a node.
struct AttachableVolume: Sendable, Hashable {
    var driver: String
    /// The volume handle, or the claim's key while the claim has no volume.
    var volume: String
}

/// The maximum number of volumes that each driver can attach to a node, from the node's CSINode.
package struct AttachLimits: Sendable, Hashable {
    /// The attachment limit by driver. Drivers without a limit have no entry.
    var counts: [String: Int] = [:]

    package init(_ json: JSON) {
        for driver in json["spec", "drivers"]?.elements ?? [] {
            guard let name = driver["name"]?.string, let count = driver["allocatable", "count"]?.int else { continue }
            counts[name] = Int(clamping: count)
        }
    }
}

/// A CSIStorageCapacity: a driver's capacity for new volumes of one class, and the nodes that can access it.
package struct SchedulingStorageCapacity: Sendable, Hashable {
    var className: String
    /// The size of the largest volume that can be created; nil if it is unknown, which allows none.
    var maximumVolumeSize: Quantity?
    /// The nodes that can reach this storage; nil if none can.
    var nodes: MatchSelector?

    package init(_ json: JSON) {
        className = json["storageClassName"]?.string ?? ""
        maximumVolumeSize = Quantity(json["maximumVolumeSize"]) ?? Quantity(json["capacity"])
        nodes = json["nodeTopology"].flatMap { $0.isNull ? nil : MatchSelector($0) }
    }
}

/// The claims, volumes, storage classes and driver limits that scheduling needs, by key.
package struct StorageInventory: Sendable {
    package var claims: [String: SchedulingClaim] = [:]
    package var volumes: [String: SchedulingVolume] = [:]
    package var classes: [String: SchedulingStorageClass] = [:]
    /// The attachment limits by node.
    package var limits: [String: AttachLimits] = [:]
    package var capacities: [String: SchedulingStorageCapacity] = [:]
    /// Whether each driver reports its storage capacity.
    package var driverReportsCapacity: [String: Bool] = [:]
    /// The number of scheduled pods that use each claim.
    private(set) var podCountByClaim: [String: Int] = [:]
    /// The claim for which each volume was chosen, from the decision until the end of the pod's binding.
    var heldVolumes: [String: String] = [:]

    mutating func hold(_ choice: VolumeChoice) { if let name = choice.volume { heldVolumes[name] = choice.claim } }

    /// The volumes that the claim `key` may get, the smallest first. One that is reserved for it rules out the others.
    func candidates(for claim: SchedulingClaim, _ key: String) -> [SchedulingVolume] {
        let suitable = volumes.values.filter { $0.canBind(claim, key) && heldVolumes[$0.name, default: key] == key }
        let reserved = suitable.filter { $0.claim == key || heldVolumes[$0.name] == key }
        return (reserved.isEmpty ? suitable : reserved).sorted { ($0.capacity, $0.name) < ($1.capacity, $1.name) }
    }

    /// Returns the attachment that a claim's volume needs, or nil if no CSI driver attaches the volume.
    func attachableVolume(of claim: String) -> AttachableVolume? {
        guard let storedClaim = claims[claim] else { return nil }
        if !storedClaim.volumeName.isEmpty { return volumes[storedClaim.volumeName]?.attachment }
        return classes[storedClaim.className].map { AttachableVolume(driver: $0.provisioner, volume: claim) }
    }

    /// Counts the pod as a user of its claims (`sign` is 1), or undoes that (-1).
    mutating func count(_ pod: SchedulingPod, by sign: Int) {
        for claim in pod.claims {
            let count = (podCountByClaim[claim.key] ?? 0) + sign
            podCountByClaim[claim.key] = count > 0 ? count : nil
        }
    }
}

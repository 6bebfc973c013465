// The scheduler's volume filter (VolumeBinding, VolumeRestrictions and VolumeZone in kube-scheduler). The node must
// reach the pod's bound volumes, and volumes for its unbound claims must be available there. No I/O.

import API

/// A claim that a pod uses.
package struct PodClaim: Sendable, Hashable {
    /// `namespace/name`.
    package var key: String
    /// Whether the claim was created for the pod and is deleted with it.
    package var isOwnedByPod: Bool

    var name: String { String(key.split(separator: "/").last ?? "") }

    /// Reads the claims of the pod `json`, including those of its generic ephemeral volumes.
    static func all(of json: JSON) -> [PodClaim] {
        (json["spec", "volumes"]?.elements ?? []).compactMap { volume in
            if let name = volume["persistentVolumeClaim", "claimName"]?.string {
                return PodClaim(key: "\(json.namespace)/\(name)", isOwnedByPod: false)
            }
            guard volume["ephemeral"] != nil else { return nil }
            return PodClaim(key: "\(json.namespace)/\(json.name)-\(volume["name"]?.string ?? "")", isOwnedByPod: true)
        }
    }
}

extension Refusal {
    static let volumeAffinity = Refusal("node(s) didn't match PersistentVolume's node affinity", isUnresolvable: true)
    static let volumeZone: Refusal = Refusal("node(s) had no available volume zone", isUnresolvable: true)
    static let noVolume = Refusal("node(s) didn't find available persistent volumes to bind", isUnresolvable: true)
    static let noCapacity = Refusal("node(s) did not have enough free storage", isUnresolvable: true)
    static let volumeCount = Refusal("node(s) exceed max volume count")
    static let volumeInUse = Refusal(
        "node(s) unavailable due to PersistentVolumeClaim with ReadWriteOncePod access mode already in-use by "
            + "another pod"
    )
}

/// The requirements of a pod's claims for its node; computed once for a decision.
struct VolumeFilter: Sendable {
    /// The reason why the pod is unschedulable on every node; "" if the claims have no such problem.
    private(set) var problem = ""
    private var boundVolumes: [SchedulingVolume] = []
    /// The claims that wait for the pod's node (`WaitForFirstConsumer`), the smallest first.
    private var unboundClaims: [UnboundClaim] = []
    private struct UnboundClaim: Sendable {
        var key: String
        var claim: SchedulingClaim
        /// The existing volumes to which the claim could be bound, on any node.
        var volumes: [SchedulingVolume]
        var storageClass: SchedulingStorageClass
        /// The nodes for which the driver has capacity; nil if it does not report any.
        var nodesWithCapacity: NodesWithCapacity?
    }
    /// How often other pods use each ReadWriteOncePod claim of this pod.
    private var usersByClaim: [String: Int] = [:]
    /// The pod's attachable volumes, and the `StorageInventory` in which to look up those of other pods. Nil if the pod
    /// has none or no node has an attachment limit.
    private var attachments: (podVolumes: Set<AttachableVolume>, inventory: StorageInventory)?

    init(_ pod: SchedulingPod, _ inventory: StorageInventory) {
        for claim in pod.claims where problem.isEmpty { add(claim, pod, inventory) }
        unboundClaims.sort { $0.claim.storage < $1.claim.storage }
        // `inventory.limits` has one entry per node, whose `counts` are the attachment limits by CSI driver.
        let podVolumes = Set(pod.claims.compactMap { inventory.attachableVolume(of: $0.key) })
        if !podVolumes.isEmpty && inventory.limits.values.contains(where: { !$0.counts.isEmpty }) {
            attachments = (podVolumes, inventory)
        }
    }

    /// Classifies one of the pod's claims as bound or unbound, or records the problem that it has.
    private mutating func add(_ podClaim: PodClaim, _ pod: SchedulingPod, _ inventory: StorageInventory) {
        let name = Go.quote(podClaim.name)
        guard let claim = inventory.claims[podClaim.key] else {
            problem =
                podClaim.isOwnedByPod
                ? "waiting for ephemeral volume controller to create the persistentvolumeclaim \(name)"
                : "persistentvolumeclaim \(name) not found"
            return
        }
        if claim.isLost {
            problem =
                "persistentvolumeclaim \(name) bound to non-existent persistentvolume \(Go.quote(claim.volumeName))"
        } else if claim.isBeingDeleted {
            problem = "persistentvolumeclaim \(name) is being deleted"
        } else if podClaim.isOwnedByPod && claim.ownerUID != pod.uid {
            problem = "PVC \(podClaim.key) was not created for pod \(pod.key) (pod is not owner)"
        } else if claim.isBound {
            if let volume = inventory.volumes[claim.volumeName] {
                boundVolumes.append(volume)
            } else {
                problem = "persistentvolume \(Go.quote(claim.volumeName)) not found"
            }
        } else if let storageClass = inventory.classes[claim.className], storageClass.waitsForFirstConsumer,
            claim.volumeName.isEmpty
        {
            // A pod may name one claim in several volumes.
            if unboundClaims.contains(where: { $0.key == podClaim.key }) { return }
            unboundClaims.append(
                UnboundClaim(
                    key: podClaim.key, claim: claim, volumes: inventory.candidates(for: claim, podClaim.key),
                    storageClass: storageClass, nodesWithCapacity: NodesWithCapacity(claim, storageClass, inventory)))
        } else {
            problem = "pod has unbound immediate PersistentVolumeClaims"
        }
        if claim.isReadWriteOncePod { usersByClaim[podClaim.key] = inventory.podCountByClaim[podClaim.key] ?? 0 }
    }

    /// Simulates adding a pod (`sign` is 1) or removing one (-1).
    mutating func change(_ other: SchedulingPod, by sign: Int) {
        for claim in other.claims { usersByClaim[claim.key]? += sign }
    }

    /// The reason why the pod's volumes rule out the node; nil if they do not.
    func refusal(of state: NodeState) -> Refusal? {
        let node = state.view
        if usersByClaim.values.contains(where: { $0 > 0 }) { return .volumeInUse }
        if exceedsLimit(of: state) { return .volumeCount }
        if !boundVolumes.allSatisfy({ $0.isReachable(from: node) }) { return .volumeAffinity }
        if !boundVolumes.allSatisfy({ $0.isInZone(of: node) }) { return .volumeZone }
        var hasCapacity = true
        for (unbound, choice) in zip(unboundClaims, choices(on: node)) {
            // An earlier decision may have set the claim's `selected-node` annotation.
            let selected = unbound.claim.selectedNode
            if !selected.isEmpty && selected != node.name { return .noVolume }
            if choice.volume != nil { continue }
            guard unbound.storageClass.canProvision(on: node) else { return .noVolume }
            hasCapacity = hasCapacity && (unbound.nodesWithCapacity?.contains(node) ?? true)
        }
        return hasCapacity ? nil : .noCapacity
    }

    /// The volumes that the unbound claims get on the node that was chosen.
    func choices(on node: String, in snapshot: Snapshot) -> [VolumeChoice] {
        unboundClaims.isEmpty ? [] : snapshot.node(node).map { choices(on: $0.view) } ?? []
    }

    /// Gives each unbound claim the smallest volume that the node reaches and that no other claim of the pod gets.
    private func choices(on node: SchedulingNode) -> [VolumeChoice] {
        var taken: Set<String> = []
        return unboundClaims.map { unbound in
            let volume = unbound.volumes.first { $0.isReachable(from: node) && taken.insert($0.name).inserted }
            return VolumeChoice(claim: unbound.key, volume: volume?.name)
        }
    }

    /// Whether the pod's volumes, added to those already on the node, would exceed a CSI driver's attachment limit.
    private func exceedsLimit(of node: NodeState) -> Bool {
        guard let attachments, let limits = attachments.inventory.limits[node.view.name]?.counts else { return false }
        let podVolumes = attachments.podVolumes.filter { limits[$0.driver] != nil }
        if podVolumes.isEmpty { return false }
        let attached = Set(
            node.pods.values.flatMap(\.claims).compactMap { attachments.inventory.attachableVolume(of: $0.key) }
                .filter { limits[$0.driver] != nil })
        let volumesByDriver = Dictionary(grouping: attached.union(podVolumes), by: \.driver)
        let driversWithNewVolumes = Set(podVolumes.subtracting(attached).map(\.driver))
        return driversWithNewVolumes.contains { volumesByDriver[$0, default: []].count > (limits[$0] ?? 0) }
    }
}

/// The nodes on which a CSI driver reports enough capacity for a new volume. Most CSIStorageCapacity objects select
/// nodes by a single label, so these are indexed by that label.
struct NodesWithCapacity: Sendable {
    /// The accepted values, by label key. A node needs to match only one key, or one of `otherSelectors`.
    private var byLabel: [String: Set<String>] = [:]
    private var otherSelectors: [MatchSelector] = []

    /// Finds the nodes with enough storage capacity for a claim. Returns nil if the claim requests no storage or the
    /// driver does not report capacity.
    init?(_ claim: SchedulingClaim, _ storageClass: SchedulingStorageClass, _ inventory: StorageInventory) {
        guard !claim.storage.isZero, inventory.driverReportsCapacity[storageClass.provisioner] == true else {
            return nil
        }
        for capacity in inventory.capacities.values where capacity.className == claim.className {
            guard let maximumVolumeSize = capacity.maximumVolumeSize, maximumVolumeSize >= claim.storage,
                let nodes = capacity.nodes
            else { continue }
            if let requirement = nodes.requirements?.first, nodes.requirements?.count == 1, requirement.operation == .in
            {
                byLabel[requirement.key, default: []].formUnion(requirement.values)
            } else {
                otherSelectors.append(nodes)
            }
        }
    }

    func contains(_ node: SchedulingNode) -> Bool {
        byLabel.contains { key, values in node.labels[key].map(values.contains) ?? false }
            || otherSelectors.contains { $0.matches(node.labels) }
    }
}

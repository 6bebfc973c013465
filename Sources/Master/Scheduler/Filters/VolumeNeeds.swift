// The scheduler's volume filter (VolumeBinding and VolumeRestrictions in kube-scheduler). The node must reach the pod's
// bound volumes, and volumes for its unbound claims must be available there. No I/O.

import API

/// A claim that a pod uses.
package struct PodClaim: Sendable, Hashable {
    /// `namespace/name`.
    package var key: String
    /// Whether the claim was created for the pod and is deleted with it.
    package var isOwn: Bool

    var name: String { String(key.split(separator: "/").last ?? "") }

    static func all(of tree: JSON) -> [PodClaim] {
        (tree["spec", "volumes"]?.elements ?? []).compactMap { volume in
            if let name = volume["persistentVolumeClaim", "claimName"]?.string {
                return PodClaim(key: "\(tree.namespace)/\(name)", isOwn: false)
            }
            guard volume["ephemeral"] != nil else { return nil }
            return PodClaim(key: "\(tree.namespace)/\(tree.name)-\(volume["name"]?.string ?? "")", isOwn: true)
        }
    }
}

extension Refusal {
    static let volumeAffinity = Refusal("node(s) didn't match PersistentVolume's node affinity", isUnresolvable: true)
    static let noVolume = Refusal("node(s) didn't find available persistent volumes to bind", isUnresolvable: true)
    static let noRoom = Refusal("node(s) did not have enough free storage", isUnresolvable: true)
    static let volumeCount = Refusal("node(s) exceed max volume count")
    static let volumeInUse = Refusal(
        "node(s) unavailable due to PersistentVolumeClaim with ReadWriteOncePod access mode already in-use by "
            + "another pod"
    )
}

/// The requirements of a pod's claims for its node; computed once for a decision.
struct VolumeNeeds: Sendable {
    /// The reason why the pod is unschedulable on every node; "" if the claims have no such problem.
    private(set) var problem = ""
    /// The keys of the unbound claims that wait for the pod's node (`WaitForFirstConsumer`).
    private(set) var open: [String] = []
    private var bound: [SchedulingVolume] = []
    /// For each unbound claim, its class and the volumes that suit it.
    private var choices: [Choice] = []
    private struct Choice: Sendable {
        var claim: SchedulingClaim
        var volumes: [SchedulingVolume]
        var storageClass: SchedulingStorageClass
        /// The nodes for which the driver has capacity; nil if it does not report any.
        var room: NodesWithRoom?
    }
    /// Whether another pod already uses a ReadWriteOncePod claim of this pod.
    private var isInUse = false
    /// The pod's attachable volumes, and the `VolumeBook` in which to look up those of other pods. Nil if the pod has
    /// none or no node has an attachment limit.
    private var shares: (own: Set<AttachedShare>, book: VolumeBook)?

    init(_ pod: SchedulingPod, _ book: VolumeBook) {
        for claim in pod.claims where problem.isEmpty { add(claim, pod, book) }
        let own = Set(pod.claims.compactMap { book.share(of: $0.key) })
        if !own.isEmpty && book.limits.values.contains(where: { !$0.counts.isEmpty }) { shares = (own, book) }
    }

    private mutating func add(_ used: PodClaim, _ pod: SchedulingPod, _ book: VolumeBook) {
        let name = Go.quote(used.name)
        guard let claim = book.claims[used.key] else {
            problem =
                used.isOwn
                ? "waiting for ephemeral volume controller to create the persistentvolumeclaim \(name)"
                : "persistentvolumeclaim \(name) not found"
            return
        }
        if claim.isLost {
            problem =
                "persistentvolumeclaim \(name) bound to non-existent persistentvolume \(Go.quote(claim.volumeName))"
        } else if claim.isBeingDeleted {
            problem = "persistentvolumeclaim \(name) is being deleted"
        } else if used.isOwn && claim.ownerUID != pod.uid {
            problem = "PVC \(used.key) was not created for pod \(pod.key) (pod is not owner)"
        } else if claim.isBound {
            if let volume = book.volumes[claim.volumeName] { bound.append(volume) }
        } else if let storageClass = book.classes[claim.className], storageClass.waits, claim.volumeName.isEmpty {
            open.append(used.key)
            choices.append(
                Choice(
                    claim: claim, volumes: book.volumes.values.filter { $0.suits(claim, used.key) },
                    storageClass: storageClass, room: NodesWithRoom(claim, storageClass, book)))
        } else {
            problem = "pod has unbound immediate PersistentVolumeClaims"
        }
        if claim.isExclusive && book.users[used.key] != nil { isInUse = true }
    }

    func refusal(of state: NodeState) -> Refusal? {
        let node = state.view
        if isInUse { return .volumeInUse }
        if exceedsLimit(of: state) { return .volumeCount }
        if !bound.allSatisfy({ $0.isReachable(from: node) }) { return .volumeAffinity }
        var hasRoom = true
        for choice in choices {
            let selected = choice.claim.selectedNode
            if !selected.isEmpty && selected != node.name { return .noVolume }
            if choice.volumes.contains(where: { $0.isReachable(from: node) }) { continue }
            guard choice.storageClass.provisions(on: node) else { return .noVolume }
            hasRoom = hasRoom && choice.room?.contains(node) ?? true
        }
        return hasRoom ? nil : .noRoom
    }

    /// Whether the pod's volumes, added to those already on the node, would exceed a CSI driver's attachment limit.
    private func exceedsLimit(of node: NodeState) -> Bool {
        guard let shares, let limits = shares.book.limits[node.view.name]?.counts else { return false }
        let own = shares.own.filter { limits[$0.driver] != nil }
        if own.isEmpty { return false }
        let present = Set(
            node.pods.values.flatMap(\.claims).compactMap { shares.book.share(of: $0.key) }
                .filter { limits[$0.driver] != nil })
        let all = Dictionary(grouping: present.union(own), by: \.driver)
        return Set(own.subtracting(present).map(\.driver)).contains { all[$0, default: []].count > limits[$0] ?? 0 }
    }
}

/// The nodes on which a CSI driver reports enough capacity for a new volume. Most CSIStorageCapacity objects select
/// nodes by a single label, so these are indexed by that label.
struct NodesWithRoom: Sendable {
    private var byLabel: [String: Set<String>] = [:]
    private var others: [MatchSelector] = []

    /// Finds the nodes with enough storage capacity for a claim. Returns nil if the claim requests no storage or the
    /// driver does not report capacity.
    init?(_ claim: SchedulingClaim, _ storageClass: SchedulingStorageClass, _ book: VolumeBook) {
        guard !claim.storage.isZero, book.drivers[storageClass.provisioner] == true else { return nil }
        for room in book.rooms.values where room.className == claim.className {
            guard let largest = room.largest, largest >= claim.storage, let nodes = room.nodes else { continue }
            if let only = nodes.requirements?.first, nodes.requirements?.count == 1, only.operation == .in {
                byLabel[only.key, default: []].formUnion(only.values)
            } else {
                others.append(nodes)
            }
        }
    }

    func contains(_ node: SchedulingNode) -> Bool {
        byLabel.contains { key, values in node.labels[key].map(values.contains) ?? false }
            || others.contains { $0.matches(node.labels) }
    }
}

// The controllers' views of a Node and of its Lease: only the fields that they read.

import API
import LocalVolumes

/// A condition of a node.
package struct NodeCondition: Sendable, Hashable {
    package var status: String
    package var reason: String
    /// The condition's `lastHeartbeatTime`.
    package var heartbeat: String
}

/// A taint and when it was set.
package struct TimedTaint: Sendable, Hashable {
    package var taint: Taint
    /// The taint's `timeAdded` in milliseconds since 1970; nil if it has none.
    package var since: Int64?

    package init(_ taint: Taint, since: Int64? = nil) {
        self.taint = taint
        self.since = since
    }

    package init(_ json: JSON) {
        taint = Taint(json)
        since = Timestamp.milliseconds(json["timeAdded"]?.string ?? "")
    }

    package var json: JSON {
        var json: JSON = ["key": .string(taint.key), "effect": .string(taint.effect)]
        if !taint.value.isEmpty { json["value"] = .string(taint.value) }
        if let since { json["timeAdded"] = .string(Timestamp.seconds(since)) }
        return json
    }
}

/// An address in the status of a node.
package struct NodeAddress: Sendable, Hashable {
    /// `InternalIP`, `ExternalIP`, `Hostname`.
    package var type: String
    package var address: String

    package init(type: String, address: String) {
        self.type = type
        self.address = address
    }

    package var json: JSON { ["type": .string(type), "address": .string(address)] }
}

/// A node as the controllers see it.
package final class NodeView: Sendable {
    package let name: String
    package let uid: String
    package let resourceVersion: String
    package let labels: [String: String]
    package let taints: [TimedTaint]
    package let unschedulable: Bool
    static let turnCordonAnnotation: String = "tern.local/cordoned-for-turn"
    /// Whether planned work has cordoned it.
    let hasTurnCordon: Bool
    package let podCIDRs: [String]
    /// Each of `podCIDRs`; nil for one that cannot be parsed.
    let podRanges: [CIDR?]
    /// The machine's ID at the cloud provider; "" if it has none.
    package let providerID: String
    /// The conditions by type.
    package let conditions: [String: NodeCondition]
    /// Milliseconds since 1970.
    package let createdAt: Int64
    /// The node's `status.addresses`.
    package let statusAddresses: [NodeAddress]
    /// The node's IP addresses in canonical form.
    package let addresses: [String]
    package let kubeletVersion: String
    let isStock: Bool
    package let traits: Set<WorkerTrait>
    /// Whether its worker reports the `VolumePresence` of claims.
    let reportsVolumes: Bool
    /// The names in `status.volumesAttached`.
    let attachedVolumes: [String]
    /// The allocatable CPUs.
    let cpus: Double
    /// The value of `cacheTimeAnnotation`.
    let cacheSeconds: Int?
    /// Tells a kubelet for how many seconds it may cache Secrets and ConfigMaps that it does not watch.
    static let cacheTimeAnnotation: String = "node.alpha.kubernetes.io/ttl"
    let spareImages: SpareImages
    /// The entries of `spareDigestsAnnotation`, each as `OWNER-UID/repository:tag@digest`.
    let spareDigests: Set<String>
    /// Tells a worker which spare image stands for a tag in the pods of a workload.
    static let spareDigestsAnnotation: String = "tern.local/spare-digests"
    /// The taint of a node whose machine other workers no longer reach. Its key and effect are Kubernetes', so a leader
    /// of an earlier release removes it too.
    package static let confirmedLoss: Taint = Taint(
        key: "node.kubernetes.io/unreachable", value: "confirmed", effect: "NoSchedule")

    package init(_ json: JSON) {
        name = json.name
        uid = json.uid
        resourceVersion = json.resourceVersion
        labels = json.labels
        taints = (json["spec", "taints"]?.elements ?? []).map { TimedTaint($0) }
        unschedulable = json["spec", "unschedulable"]?.bool ?? false
        hasTurnCordon = json["metadata", "annotations", Self.turnCordonAnnotation] != nil
        let ranges = (json["spec", "podCIDRs"]?.elements ?? []).compactMap(\.string)
        podCIDRs = ranges.isEmpty ? [json["spec", "podCIDR"]?.string].compactMap { $0 }.filter { !$0.isEmpty } : ranges
        podRanges = podCIDRs.map { CIDR($0) }
        providerID = json["spec", "providerID"]?.string ?? ""
        var conditions: [String: NodeCondition] = [:]
        for condition in json["status", "conditions"]?.elements ?? [] {
            conditions[condition["type"]?.string ?? ""] = NodeCondition(
                status: condition["status"]?.string ?? "Unknown", reason: condition["reason"]?.string ?? "",
                heartbeat: condition["lastHeartbeatTime"]?.string ?? "")
        }
        self.conditions = conditions
        createdAt = json.createdAt
        statusAddresses = (json["status", "addresses"]?.elements ?? []).map {
            NodeAddress(type: $0["type"]?.string ?? "", address: $0["address"]?.string ?? "")
        }
        addresses = statusAddresses.compactMap { IPAddress($0.address)?.description }
        kubeletVersion = json["status", "nodeInfo", "kubeletVersion"]?.string ?? ""
        isStock = json.isStockNode
        traits = WorkerTrait.declared(by: json)
        reportsVolumes = VolumePresence.isReported(by: json)
        attachedVolumes = AttachedVolume.attached(to: json)
        cpus = Quantity(json["status", "allocatable", "cpu"])?.double ?? 0
        cacheSeconds = json["metadata", "annotations", Self.cacheTimeAnnotation]?.string.flatMap { Int($0) }
        spareImages = SpareImages(of: json)
        let digests: String = json["metadata", "annotations", Self.spareDigestsAnnotation]?.string ?? ""
        spareDigests = Set(digests.split(separator: ",").map(String.init))
    }

    var isConfirmedLost: Bool { taints.contains { $0.taint == Self.confirmedLoss } }

    package var zone: String? { labels["topology.kubernetes.io/zone"] }

    /// The node's first InternalIP; "" until the kubelet has reported one.
    package var internalAddress: String { statusAddresses.first { $0.type == "InternalIP" }?.address ?? "" }

    /// The status of the Ready condition: `True`, `False` or `Unknown`.
    /// A node without that condition counts as `Unknown`.
    package var ready: String { conditions["Ready"]?.status ?? "Unknown" }

    var target: Target { Target(namespace: "", name: name, uid: uid) }

    var reference: ObjectReference {
        ObjectReference(apiVersion: "v1", kind: "Node", namespace: "", name: name, uid: uid, resourceVersion: "")
    }
}

/// A kubelet's heartbeat Lease.
struct LeaseView: Sendable, Hashable {
    var name: String
    var renewTime: String
    /// `leaseDurationSeconds`. A node chooses it itself, so it counts for at most five minutes.
    var milliseconds: Int64

    init(_ json: JSON) {
        name = json.name
        renewTime = json["spec", "renewTime"]?.string ?? ""
        milliseconds = 1000 * min(max(0, json["spec", "leaseDurationSeconds"]?.int ?? 0), 300)
    }
}

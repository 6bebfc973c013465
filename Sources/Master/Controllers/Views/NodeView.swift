// The controllers' cached views of a Node and of its Lease: only the fields that they read.

import API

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

    package init(_ tree: JSON) {
        taint = Taint(tree)
        since = Timestamp.milliseconds(tree["timeAdded"]?.string ?? "")
    }

    package var tree: JSON {
        var tree: JSON = ["key": .string(taint.key), "effect": .string(taint.effect)]
        if !taint.value.isEmpty { tree["value"] = .string(taint.value) }
        if let since { tree["timeAdded"] = .string(Timestamp.seconds(since)) }
        return tree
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

    package var tree: JSON { ["type": .string(type), "address": .string(address)] }
}

/// A node as the controllers see it.
package final class NodeView: Sendable {
    package let name: String
    package let uid: String
    package let resourceVersion: String
    package let labels: [String: String]
    package let taints: [TimedTaint]
    package let unschedulable: Bool
    package let podCIDRs: [String]
    /// The machine's ID at the cloud provider; "" if it has none.
    package let providerID: String
    package let conditions: [String: NodeCondition]
    package let createdAt: Int64
    /// The node's `status.addresses`.
    package let reported: [NodeAddress]
    /// The node's IP addresses in canonical form.
    package let addresses: [String]
    package let kubeletVersion: String

    package init(_ tree: JSON) {
        name = tree.name
        uid = tree.uid
        resourceVersion = tree.resourceVersion
        labels = tree.labels
        taints = (tree["spec", "taints"]?.elements ?? []).map { TimedTaint($0) }
        unschedulable = tree["spec", "unschedulable"]?.bool ?? false
        let ranges = (tree["spec", "podCIDRs"]?.elements ?? []).compactMap(\.string)
        podCIDRs = ranges.isEmpty ? [tree["spec", "podCIDR"]?.string].compactMap { $0 }.filter { !$0.isEmpty } : ranges
        providerID = tree["spec", "providerID"]?.string ?? ""
        var conditions: [String: NodeCondition] = [:]
        for condition in tree["status", "conditions"]?.elements ?? [] {
            conditions[condition["type"]?.string ?? ""] = NodeCondition(
                status: condition["status"]?.string ?? "Unknown", reason: condition["reason"]?.string ?? "",
                heartbeat: condition["lastHeartbeatTime"]?.string ?? "")
        }
        self.conditions = conditions
        createdAt = tree.createdAt
        reported = (tree["status", "addresses"]?.elements ?? []).map {
            NodeAddress(type: $0["type"]?.string ?? "", address: $0["address"]?.string ?? "")
        }
        addresses = reported.compactMap { IPAddress($0.address)?.description }
        kubeletVersion = tree["status", "nodeInfo", "kubeletVersion"]?.string ?? ""
    }

    package var zone: String? { labels["topology.kubernetes.io/zone"] }

    /// The node's first InternalIP; "" until the kubelet has reported one.
    package var internalAddress: String { reported.first { $0.type == "InternalIP" }?.address ?? "" }

    /// The status of the Ready condition: `True`, `False` or `Unknown`.
    package var ready: String { conditions["Ready"]?.status ?? "Unknown" }

    var target: Target { Target(namespace: "", name: name, uid: uid) }

    var reference: ObjectReference {
        ObjectReference(apiVersion: "v1", kind: "Node", namespace: "", name: name, uid: uid, resourceVersion: "")
    }
}

/// A kubelet's heartbeat Lease.
struct LeaseView: Sendable, Hashable {
    var name: String
    var uid: String
    var renewTime: String

    init(_ tree: JSON) {
        name = tree.name
        uid = tree.uid
        renewTime = tree["spec", "renewTime"]?.string ?? ""
    }
}

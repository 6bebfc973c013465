// Turns a cloud provider's responses into object changes: addresses, IDs and labels for nodes, and ingress addresses
// for Services. No I/O.

import API

package enum CloudPlan {
    static let uninitializedTaint = "node.cloudprovider.kubernetes.io/uninitialized"
    static let shutdownTaint = "node.cloudprovider.kubernetes.io/shutdown"
    /// The finalizer that keeps a Service until its load balancer has been deleted.
    static let finalizer = "service.kubernetes.io/load-balancer-cleanup"

    /// Plans a node from the provider's answer about its machine. A Node that is Ready is never deleted.
    package static func node(_ node: NodeView, _ answer: InstanceLookup) -> [Change] {
        switch answer {
        case .notManaged: return []
        case .gone: return node.ready == "True" ? [] : deleteNode(node)
        case .found(let instance): return [nodePatch(node, instance), addressPatch(node, instance)].compactMap { $0 }
        }
    }

    /// Deletes the Node, but only in the observed version, so that a node that has posted a new status is kept.
    private static func deleteNode(_ node: NodeView) -> [Change] {
        let text = "Deleting node \(node.name) because it does not exist in the cloud provider"
        return [
            .delete(.nodes, node.target, DeleteOptions(uid: node.uid, resourceVersion: node.resourceVersion)),
            .event(NewEvent(node.reference, "DeletingNode", text))
        ]
    }

    /// Sets the labels, the provider ID and the shutdown taint, and removes the taint `uninitialized`. Returns nil if
    /// nothing changes.
    private static func nodePatch(_ node: NodeView, _ instance: CloudInstance) -> Change? {
        var labels: JSON = [:]
        for (key, value) in [
            ("node.kubernetes.io/instance-type", instance.instanceType), ("topology.kubernetes.io/zone", instance.zone),
            ("topology.kubernetes.io/region", instance.region)
        ] where !value.isEmpty && node.labels[key] != value { labels[key] = .string(value) }
        var taints = node.taints.filter {
            $0.taint.key != uninitializedTaint && ($0.taint.key != shutdownTaint || instance.isShutDown)
        }
        if instance.isShutDown && !taints.contains(where: { $0.taint.key == shutdownTaint }) {
            taints.append(TimedTaint(Taint(key: shutdownTaint, effect: "NoSchedule")))
        }
        var patch: JSON = [:]
        if labels.object?.isEmpty == false { patch["metadata", "labels"] = labels }
        if taints != node.taints { patch["spec", "taints"] = taints.isEmpty ? .null : .array(taints.map(\.json)) }
        if node.providerID.isEmpty && !instance.providerID.isEmpty {
            patch["spec", "providerID"] = .string(instance.providerID)
        }
        guard patch.object?.isEmpty == false else { return nil }
        patch["metadata", "resourceVersion"] = .string(node.resourceVersion)
        return .patch(.nodes, node.target, .merge, patch)
    }

    private static func addressPatch(_ node: NodeView, _ instance: CloudInstance) -> Change? {
        guard !instance.addresses.isEmpty, node.statusAddresses != instance.addresses else { return nil }
        let wanted = JSON.array(instance.addresses.map(\.json))
        return .patch(.nodes, node.target, subresource: "status", .strategic, ["status": ["addresses": wanted]])
    }

    /// Whether two versions of a Node are equal in all fields that matter to the cloud provider.
    static func isSame(_ old: NodeView, _ new: NodeView) -> Bool {
        old.labels == new.labels && old.taints == new.taints && old.unschedulable == new.unschedulable
            && old.podCIDRs == new.podCIDRs && old.providerID == new.providerID
    }

    /// Whether a Service is of type LoadBalancer, or has a finalizer and so may still have a load balancer to delete.
    @Sendable static func mayHaveLoadBalancer(_ service: JSON) -> Bool {
        service["spec", "type"]?.string == "LoadBalancer" || !service.finalizers.isEmpty
    }

    /// Whether a Service needs a load balancer from this provider.
    package static func needsLoadBalancer(_ service: JSON) -> Bool {
        service["spec", "type"]?.string == "LoadBalancer" && !service.isBeingDeleted
            && (service["spec", "loadBalancerClass"]?.string ?? "").isEmpty
    }

    package static func addresses(of service: JSON) -> [String] {
        (service["status", "loadBalancer", "ingress"]?.elements ?? []).compactMap { $0["ip"]?.string }
    }

    /// Writes the load balancer's addresses into a Service's status. The finalizer is added first, so that the Service
    /// outlives its load balancer. `now` is in milliseconds since 1970.
    package static func assign(
        _ service: JSON, _ addresses: [String], _ announcement: Announcement, now: Int64
    ) -> [Change] {
        var assigned = service
        if !service.finalizers.contains(finalizer) {
            assigned["metadata", "finalizers"] = .array((service.finalizers + [finalizer]).map(JSON.string))
        }
        assigned.setValue(nil, at: ["metadata", "annotations", AnnouncedAddress.annotation])
        let metadataUpdate: [Change] = assigned == service ? [] : [.update(.services, assigned)]
        announcement.setCondition(of: &assigned, addresses, now: now)
        guard Self.addresses(of: service) != addresses else {
            return metadataUpdate
                + (assigned["status"] == service["status"] ? [] : [.updateStatus(.services, assigned)])
        }
        let ingress: [JSON] = addresses.map { ["ip": .string($0), "ipMode": "VIP"] }
        assigned["status", "loadBalancer"] = ingress.isEmpty ? [:] : ["ingress": .array(ingress)]
        return metadataUpdate + [
            .event(service, "EnsuringLoadBalancer", "Ensuring load balancer"),
            .updateStatus(.services, assigned),
            .event(service, "EnsuredLoadBalancer", "Ensured load balancer")
        ]
    }

    /// Removes the addresses and then the finalizer from a Service whose load balancer has been deleted.
    package static func release(_ service: JSON) -> [Change] {
        var released = service
        var changes: [Change] = []
        let hasStatus: Bool = !addresses(of: service).isEmpty || AnnouncedAddress.textInStatus(of: service) != nil
        let outlivesRelease: Bool = !service.isBeingDeleted || service.finalizers != [finalizer]
        if outlivesRelease && hasStatus {
            released["status", "loadBalancer"] = [:]
            Announcement.unneeded.setCondition(of: &released, [], now: 0)
            changes.append(.updateStatus(.services, released))
        }
        released["metadata", "finalizers"] = .array(service.finalizers.filter { $0 != finalizer }.map(JSON.string))
        released.setValue(nil, at: ["metadata", "annotations", AnnouncedAddress.annotation])
        return changes + [
            .update(.services, released), .event(service, "DeletedLoadBalancer", "Deleted load balancer")
        ]
    }
}

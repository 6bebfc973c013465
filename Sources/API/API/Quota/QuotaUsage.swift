// Computes an object's usage of the resources that quotas limit. The API server adds it when an object is created, and
// the quota controller when it recounts, so both must agree. Pure.

/// The usage of one object, by quota resource name: `pods`, `requests.cpu`, `count/secrets`.
package enum QuotaUsage {
    /// Resources that quotas can also name without the prefix `count/`.
    private static let legacyCountedResources: Set<String> = [
        "configmaps", "secrets", "replicationcontrollers", "resourcequotas"
    ]

    package static func countName(_ resource: GroupVersionResource) -> String { "count/\(resource.groupResource)" }

    /// The usage of an object. `now` is in seconds since 1970, for `isCharged`.
    package static func of(_ object: JSON, _ resource: GroupVersionResource, now: Double) -> [String: Quantity] {
        var usage = [countName(resource): Quantity(1)]
        // A ResourceClaim is also charged for the devices that it requests.
        if DeviceQuota.applies(to: resource) { usage.merge(DeviceQuota.usage(object["spec"] ?? [:])) { $1 } }
        guard resource.group.isEmpty else { return usage }
        switch resource.resource {
        case "pods": if isCharged(object, now: now) { usage.merge(podUsage(object["spec"] ?? [:])) { $1 } }
        case "services": usage.merge(serviceUsage(object["spec"] ?? [:])) { $1 }
        case "persistentvolumeclaims": usage.merge(claimUsage(object)) { $1 }
        default: if legacyCountedResources.contains(resource.resource) { usage[resource.resource] = Quantity(1) }
        }
        return usage
    }

    /// Whether the pod's resources count. A pod that has ended, or whose grace period is over, counts only as an
    /// object.
    private static func isCharged(_ pod: JSON, now: Double) -> Bool {
        if ["Failed", "Succeeded"].contains(pod["status", "phase"]?.string ?? "") { return false }
        return now <= chargedUntil(pod) ?? now
    }

    /// When a pod that is being deleted stops counting, in seconds since 1970; nil for any other pod.
    package static func chargedUntil(_ pod: JSON) -> Double? {
        guard let text = pod["metadata", "deletionTimestamp"]?.string, let deletion = Timestamp.parse(text),
            let grace = pod["metadata", "deletionGracePeriodSeconds"]?.int
        else { return nil }
        return deletion + Double(grace)
    }

    private static func podUsage(_ spec: JSON) -> [String: Quantity] {
        var usage = ["pods": Quantity(1)]
        // The effective amounts are the totals of the whole pod, including its overhead.
        for (name, amount) in PodResources.effectiveAmounts(spec, "requests").byName {
            if ["cpu", "memory", "ephemeral-storage"].contains(name) || name.hasPrefix("hugepages-") {
                usage[name] = amount
                usage["requests.\(name)"] = amount
            } else if name.contains("/") {
                usage["requests.\(name)"] = amount
            }
        }
        for (name, amount) in PodResources.effectiveAmounts(spec, "limits").byName
        where ["cpu", "memory", "ephemeral-storage"].contains(name) {
            usage["limits.\(name)"] = amount
        }
        return usage
    }

    private static func serviceUsage(_ spec: JSON) -> [String: Quantity] {
        let ports = spec["ports"]?.elements ?? []
        var usage = ["services": Quantity(1), "services.nodeports": .zero, "services.loadbalancers": .zero]
        switch spec["type"]?.string {
        case "NodePort": usage["services.nodeports"] = Quantity(Int64(ports.count))
        case "LoadBalancer":
            let allocatesNodePorts = spec["allocateLoadBalancerNodePorts"]?.bool != false
            let nodePortCount =
                allocatesNodePorts ? ports.count : ports.filter { ($0["nodePort"]?.int ?? 0) != 0 }.count
            usage["services.nodeports"] = Quantity(Int64(nodePortCount))
            usage["services.loadbalancers"] = Quantity(1)
        default: break
        }
        return usage
    }

    private static func claimUsage(_ claim: JSON) -> [String: Quantity] {
        var usage = ["persistentvolumeclaims": Quantity(1)]
        let requested = Quantity(claim["spec", "resources", "requests", "storage"])
        let allocated = Quantity(claim["status", "allocatedResources", "storage"])
        if let storage = [requested, allocated].compactMap({ $0 }).max() {
            // `value` rounds up to whole bytes.
            usage["requests.storage"] = Quantity(storage.value, format: storage.format)
        }
        let annotation = claim.annotations["volume.beta.kubernetes.io/storage-class"]
        let name = annotation ?? claim["spec", "storageClassName"]?.string ?? ""
        if name.isEmpty { return usage }
        // Each amount counts a second time, under the name of the storage class.
        for (resource, amount) in usage { usage["\(name).storageclass.storage.k8s.io/\(resource)"] = amount }
        return usage
    }

    /// Whether objects of `resource` can consume the quota resource `name`.
    package static func canUse(_ name: String, _ resource: GroupVersionResource) -> Bool {
        if name == countName(resource) { return true }
        if DeviceQuota.applies(to: resource) { return DeviceQuota.canUse(name) }
        guard resource.group.isEmpty else { return false }
        switch resource.resource {
        case "pods":
            let isNative = !name.contains("/") || name.contains("kubernetes.io/")
            return podResourceNames.contains(name) || name.hasPrefix("hugepages-")
                || name.hasPrefix("requests.hugepages-")
                || (name.hasPrefix("requests.") && !isNative)
        case "services": return ["services", "services.nodeports", "services.loadbalancers"].contains(name)
        case "persistentvolumeclaims":
            return ["persistentvolumeclaims", "requests.storage"].contains { name == $0 || name.hasSuffix("/\($0)") }
        default: return legacyCountedResources.contains(name) && name == resource.resource
        }
    }

    /// The resources for which `canUse` is true, each as its `groupResource`.
    package static func users(of name: String) -> [String] {
        let named: [GroupVersionResource] = [
            .pods, .services, .persistentVolumeClaims, .resourceClaims, GroupVersionResource("", "", name)
        ]
        let counted: [String] = name.hasPrefix("count/") ? [String(name.dropFirst("count/".count))] : []
        return counted + named.filter { canUse(name, $0) }.map(\.groupResource)
    }

    private static let podResourceNames: Set<String> = [
        "pods", "cpu", "memory", "ephemeral-storage", "requests.cpu", "requests.memory", "requests.ephemeral-storage",
        "limits.cpu", "limits.memory", "limits.ephemeral-storage"
    ]
}

// Computes the resource requests of a pod, for quotas, the scheduler and the kubelet's admission. They must agree, or a
// kubelet would reject pods after they were bound. The rule is upstream's (component-helpers/resource). Pure.

package enum PodResources {
    /// The containers' total for `listName`, which is `requests` or `limits`. For each resource it is the greater of
    /// two amounts: the sum over containers and sidecars, and the largest init container plus the sidecars that start
    /// before it.
    package static func containerTotals(_ spec: JSON, _ listName: String) -> ResourceAmounts {
        var total = ResourceAmounts()
        for container in spec["containers"]?.elements ?? [] {
            total.add(ResourceAmounts(container["resources", listName]))
        }
        var sidecars = ResourceAmounts()
        // The most that is needed at once during initialization. `raise(to:)` takes the maximum for each resource.
        var peak = ResourceAmounts()
        for container in spec["initContainers"]?.elements ?? [] {
            var needed = ResourceAmounts(container["resources", listName])
            // Such an init container is a sidecar, which keeps running.
            if container["restartPolicy"] == "Always" {
                total.add(needed)
                sidecars.add(needed)
                needed = sidecars
            } else {
                needed.add(sidecars)
            }
            peak.raise(to: needed)
        }
        total.raise(to: peak)
        return total
    }

    /// The pod's effective `requests` or `limits`: the pod-level amount where one is set, otherwise the containers'
    /// total. With `withOverhead`, the overhead of the RuntimeClass is added.
    package static func effectiveAmounts(_ spec: JSON, _ listName: String, withOverhead: Bool = true) -> ResourceAmounts
    {
        var total = containerTotals(spec, listName)
        for member in spec["resources", listName]?.object ?? [:] where isPodLevel(member.key) {
            total[member.key] = Quantity(member.value)
        }
        guard withOverhead else { return total }
        for member in spec["overhead"]?.object ?? [:] {
            guard let overhead = Quantity(member.value) else { continue }
            // Overhead is not added to a limit that the pod does not have.
            if listName == "limits" && (total[member.key]?.isZero ?? true) { continue }
            total[member.key] = (total[member.key] ?? .zero) + overhead
        }
        return total
    }

    /// The resources that the pod occupies on its node. During a resize this is the maximum of the requested, the
    /// allocated and the actual amounts. The requested amount does not count if the resize is infeasible.
    package static func occupiedAmounts(_ pod: JSON) -> ResourceAmounts {
        let requested = effectiveAmounts(pod["spec"] ?? .null, "requests")
        let (allocated, actual) = (pod["status", "allocatedResources"], pod["status", "resources", "requests"])
        guard allocated != nil || actual != nil else { return requested }
        var occupied = ResourceAmounts(allocated)
        if actual != allocated { occupied.raise(to: ResourceAmounts(actual)) }
        if occupied != requested && !isResizeInfeasible(pod) { occupied.raise(to: requested) }
        return occupied
    }

    private static func isResizeInfeasible(_ pod: JSON) -> Bool {
        (pod["status", "conditions"]?.elements ?? []).contains {
            $0["type"]?.string == "PodResizePending" && $0["reason"]?.string == "Infeasible"
        }
    }

    /// Whether the resource may be specified at pod level.
    package static func isPodLevel(_ name: String) -> Bool {
        name == "cpu" || name == "memory" || name.hasPrefix("hugepages-")
    }
}

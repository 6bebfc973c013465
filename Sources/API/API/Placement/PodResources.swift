// Computes the resource requests of a pod, for quotas, the scheduler and the kubelet's admission. They must agree, or a
// kubelet would reject pods after they were bound. The rule is upstream's (component-helpers/resource). Pure.

package enum PodResources {
    /// The containers' total for `list`, which is `requests` or `limits`. For each resource it is the greater of two
    /// amounts: the sum over containers and sidecars, and the largest init container plus the sidecars that start
    /// before it.
    package static func ofContainers(_ spec: JSON, _ list: String) -> ResourceAmounts {
        var total = ResourceAmounts()
        for container in spec["containers"]?.elements ?? [] { total.add(ResourceAmounts(container["resources", list])) }
        var sidecars = ResourceAmounts()
        var peak = ResourceAmounts()
        for container in spec["initContainers"]?.elements ?? [] {
            var needed = ResourceAmounts(container["resources", list])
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
    package static func demand(_ spec: JSON, _ list: String, withOverhead: Bool = true) -> ResourceAmounts {
        var total = ofContainers(spec, list)
        for member in spec["resources", list]?.object ?? [:] where isPodLevel(member.key) {
            total[member.key] = Quantity(member.value)
        }
        guard withOverhead else { return total }
        for member in spec["overhead"]?.object ?? [:] {
            guard let extra = Quantity(member.value) else { continue }
            // Overhead is not added to a limit that the pod does not have.
            if list == "limits" && total[member.key]?.isZero ?? true { continue }
            total[member.key] = (total[member.key] ?? .zero) + extra
        }
        return total
    }

    /// The resources that the pod occupies on its node. During a resize this is the maximum of the requested, the
    /// allocated and the actual amounts. The requested amount does not count if the resize is infeasible.
    package static func held(_ pod: JSON) -> ResourceAmounts {
        let asked = demand(pod["spec"] ?? .null, "requests")
        let (promised, inPlace) = (pod["status", "allocatedResources"], pod["status", "resources", "requests"])
        guard promised != nil || inPlace != nil else { return asked }
        var held = ResourceAmounts(promised)
        if inPlace != promised { held.raise(to: ResourceAmounts(inPlace)) }
        if held != asked && !isResizeRefused(pod) { held.raise(to: asked) }
        return held
    }

    private static func isResizeRefused(_ pod: JSON) -> Bool {
        (pod["status", "conditions"]?.elements ?? []).contains {
            $0["type"]?.string == "PodResizePending" && $0["reason"]?.string == "Infeasible"
        }
    }

    /// Whether the resource may be specified at pod level.
    package static func isPodLevel(_ name: String) -> Bool {
        name == "cpu" || name == "memory" || name.hasPrefix("hugepages-")
    }
}

// Validation of resource requests and limits of containers and pods: valid names, no negative amounts, integers where
// required, requests not above limits, and huge pages only together with CPU or memory.
import API
import Objects

package struct ResourceValidation {
    /// The names of the pod's resource claims.
    var claims: Set<String>

    private static let containerResources: Set<String> = ["cpu", "memory", "ephemeral-storage"]
    /// All standard resource names, including those that only quotas and limit ranges use.
    private static let standardResources: Set<String> = containerResources.union([
        "storage", "pods", "resourcequotas", "services", "replicationcontrollers", "secrets", "configmaps",
        "persistentvolumeclaims", "services.nodeports", "services.loadbalancers", "requests.cpu", "requests.memory",
        "requests.storage", "requests.ephemeral-storage", "limits.cpu", "limits.memory", "limits.ephemeral-storage"
    ])

    func validateContainerResources(_ resources: JSON?, at path: FieldPath, _ issues: inout Issues) {
        check(resources, at: path, &issues) { name, namePath, issues in
            Self.validateContainerResourceName(name, at: namePath, &issues)
        }
    }

    /// Validates `requests`, `limits` and `claims`. The closure `name` validates each resource's name.
    private func check(
        _ resources: JSON?, at path: FieldPath, _ issues: inout Issues,
        name: (String, FieldPath, inout Issues) -> Void
    ) {
        let limits = resources?["limits"]
        let requests = resources?["requests"]
        for (list, amounts) in [("limits", limits), ("requests", requests)] {
            for entry in amounts?.sortedMembers ?? [] {
                let itemPath = path[list].key(entry.key)
                name(entry.key, itemPath, &issues)
                Self.validateAmount(entry.key, entry.value, at: itemPath, &issues)
                if list == "requests" {
                    Self.validateRequestAgainstLimit(
                        entry.key, entry.value, limit: limits?[entry.key], at: path, &issues)
                }
                Self.validateHugePages(entry.key, entry.value, at: itemPath, &issues)
            }
        }
        let names = Set((limits?.object?.keys ?? []) + (requests?.object?.keys ?? []))
        if names.isDisjoint(with: ["cpu", "memory"]) && names.contains(where: Self.isHugePages) {
            issues.forbidden(path, "HugePages require cpu or memory")
        }
        validateClaims(resources?[list: "claims"] ?? [], at: path["claims"], &issues)
    }

    private func validateClaims(_ list: [JSON], at path: FieldPath, _ issues: inout Issues) {
        var seen = Set<String>()
        for (i, claim) in list.enumerated() {
            let name = claim[text: "name"]
            let request = claim[text: "request"]
            if name.isEmpty {
                issues.required(path[i])
                continue
            }
            // An entry without a request stands for all requests of the claim.
            if !request.isEmpty && !seen.contains(name) {
                // `invalid` adds one error per problem in the list, so none for a valid value.
                issues.invalid(path[i]["request"], .string(request), Names.label(request))
            }
            let key = request.isEmpty ? name : "\(name)/\(request)"
            let isDuplicate =
                seen.contains(name) || seen.contains(key)
                || (request.isEmpty && seen.contains { $0.hasPrefix(name + "/") })
            if isDuplicate { issues.duplicate(path[i], .string(seen.contains(name) ? name : key)) }
            seen.insert(key)
            if claims.contains(name) { continue }
            let suffix = claims.isEmpty ? " which is empty" : ": \(claims.sorted().joined(separator: ", "))"
            issues.notFound(path[i], .string(name), "must be one of the names in pod.spec.resourceClaims" + suffix)
        }
    }

    static func isHugePages(_ name: String) -> Bool { name.hasPrefix("hugepages-") }

    /// Kubernetes' own resources, in contrast to those of devices.
    private static func isNative(_ name: String) -> Bool { !name.contains("/") || name.contains("kubernetes.io/") }

    /// Whether the resource's request may be lower than its limit.
    static func allowsOvercommit(_ name: String) -> Bool { isNative(name) && !isHugePages(name) }

    /// Whether the name is that of an extended resource, such as `example.com/gpu`.
    package static func isExtended(_ name: String) -> Bool {
        !isNative(name) && !name.hasPrefix("requests.") && Names.qualifiedName("requests." + name).isEmpty
    }

    /// Checks that the name is a valid resource name of any kind, and returns whether it is.
    static func validateResourceName(_ name: String, at path: FieldPath, _ issues: inout Issues) -> Bool {
        let problems = Names.qualifiedName(name)
        issues.invalid(path, .string(name), problems)
        if !problems.isEmpty { return false }
        let isKnown =
            name.contains("/") || standardResources.contains(name) || isHugePages(name)
            || name.hasPrefix("requests.hugepages-")
        if !isKnown { issues.invalid(path, .string(name), "must be a standard resource type or fully qualified") }
        return isKnown
    }

    static func validateContainerResourceName(_ name: String, at path: FieldPath, _ issues: inout Issues) {
        _ = validateResourceName(name, at: path, &issues)
        if !name.contains("/") {
            if !containerResources.contains(name) && !isHugePages(name) {
                issues.invalid(path, .string(name), "must be a standard resource for containers")
            }
        } else if !isNative(name) && !isExtended(name) {
            issues.invalid(path, .string(name), "doesn't follow extended resource name standard")
        }
    }

    static func validateAmount(_ name: String, _ value: JSON, at path: FieldPath, _ issues: inout Issues) {
        guard let quantity = Quantity(value) else { return }
        if quantity.isNegative { issues.invalid(path, value, "must be greater than or equal to 0") }
        if (isExtended(name) || isObjectCount(name)) && !quantity.isWhole {
            issues.invalid(path, value, "must be an integer")
        }
    }

    private static func validateHugePages(_ name: String, _ value: JSON, at path: FieldPath, _ issues: inout Issues) {
        guard isHugePages(name), let quantity = Quantity(value) else { return }
        let size = Quantity(String(name.dropFirst("hugepages-".count)))
        if let size, size.isWhole, size.value > 0, quantity.value % size.value == 0 { return }
        issues.invalid(path, value, "\(quantity.text) is not positive integer multiple of \(name)")
    }

    private static func validateRequestAgainstLimit(
        _ name: String, _ request: JSON, limit: JSON?, at path: FieldPath, _ issues: inout Issues
    ) {
        guard let limit else {
            if !allowsOvercommit(name) {
                issues.required(path["limits"], "Limit must be set for non overcommitable resources")
            }
            return
        }
        guard let requestAmount = Quantity(request), let limitAmount = Quantity(limit) else { return }
        if !allowsOvercommit(name) && requestAmount != limitAmount {
            issues.invalid(path["requests"], request, "must be equal to \(name) limit of \(limitAmount.text)")
        } else if limitAmount < requestAmount {
            issues.invalid(
                path["requests"], request, "must be less than or equal to \(name) limit of \(limitAmount.text)")
        }
    }
}

// The resources of a pod as a whole.
extension ResourceValidation {
    func validatePodResources(_ spec: JSON, at path: FieldPath, _ issues: inout Issues) {
        guard let resources = spec["resources"], !resources.isNull else { return }
        let resourcesPath = path["resources"]
        if spec["os", "name"] == "windows" {
            return issues.forbidden(resourcesPath, "may not be set for a windows pod")
        }
        if resources.has("claims") {
            issues.forbidden(resourcesPath["claims"], "claims may not be set for Resources at pod-level")
        }
        check(resources, at: resourcesPath, &issues) { name, namePath, issues in
            if Self.validateResourceName(name, at: namePath, &issues) && !PodResources.isPodLevel(name) {
                issues.unsupported(namePath, .string(name), ["cpu", "hugepages-", "memory"])
            }
        }
        Self.validatePodCoversContainers(spec, resources, at: resourcesPath, &issues)
    }

    /// Checks that the pod-level resources cover the requests and limits of the containers.
    private static func validatePodCoversContainers(
        _ spec: JSON, _ resources: JSON, at path: FieldPath, _ issues: inout Issues
    ) {
        // All requests are compared with the containers' total, but of the limits only huge pages.
        for (list, isCompared) in [("requests", { _ in true }), ("limits", isHugePages)] as [(String, (String) -> Bool)]
        {
            for (name, sum) in PodResources.containerTotals(spec, list).byName.sorted(by: { $0.key < $1.key })
            where isCompared(name) {
                guard let value = resources[list, name], let podAmount = Quantity(value), podAmount < sum else {
                    continue
                }
                let detail = "must be greater than or equal to aggregate container \(list) of \(sum.text)"
                issues.invalid(path[list].key(name), value, detail)
            }
        }
        // No single container may have a higher limit than the pod.
        for (i, container) in spec[list: "containers"].enumerated() {
            for entry in container["resources", "limits"]?.sortedMembers ?? [] {
                guard let limitAmount = Quantity(resources["limits", entry.key]), let limit = Quantity(entry.value),
                    limitAmount < limit
                else { continue }
                issues.invalid(
                    path["containers"][i].key(entry.key)["limits"], entry.value,
                    "must be less than or equal to pod limits of \(limitAmount.text)")
            }
        }
    }
}

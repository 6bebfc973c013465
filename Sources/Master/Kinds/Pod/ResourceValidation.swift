// Validation of resource requests and limits of containers and pods: valid names, no negative amounts, integers where
// required, requests not above limits, and huge pages only together with CPU or memory.
import API
import Objects

struct ResourceValidation {
    /// The names of the pod's resource claims.
    var claims: Set<String>

    private static let standard: Set<String> = ["cpu", "memory", "ephemeral-storage"]
    /// Further names that quotas and limit ranges may use.
    private static let known: Set<String> = standard.union([
        "storage", "pods", "resourcequotas", "services", "replicationcontrollers", "secrets", "configmaps",
        "persistentvolumeclaims", "services.nodeports", "services.loadbalancers", "requests.cpu", "requests.memory",
        "requests.storage", "requests.ephemeral-storage", "limits.cpu", "limits.memory", "limits.ephemeral-storage"
    ])

    func container(_ resources: JSON?, at path: FieldPath, _ issues: inout Issues) {
        check(resources, at: path, &issues) { name, here, issues in
            Self.containerName(name, at: here, &issues)
        }
    }

    private func check(
        _ resources: JSON?, at path: FieldPath, _ issues: inout Issues,
        name: (String, FieldPath, inout Issues) -> Void
    ) {
        let limits = resources?["limits"]
        let requests = resources?["requests"]
        for (list, amounts) in [("limits", limits), ("requests", requests)] {
            for member in amounts?.sortedMembers ?? [] {
                let here = path[list].key(member.key)
                name(member.key, here, &issues)
                Self.amount(member.key, member.value, at: here, &issues)
                if list == "requests" {
                    Self.compare(member.key, member.value, limit: limits?[member.key], at: path, &issues)
                }
                Self.hugePages(member.key, member.value, at: here, &issues)
            }
        }
        let names = Set((limits?.object?.keys ?? []) + (requests?.object?.keys ?? []))
        if names.isDisjoint(with: ["cpu", "memory"]) && names.contains(where: Self.isHugePages) {
            issues.forbidden(path, "HugePages require cpu or memory")
        }
        claimed(resources?[list: "claims"] ?? [], at: path["claims"], &issues)
    }

    private func claimed(_ list: [JSON], at path: FieldPath, _ issues: inout Issues) {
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
                issues.invalid(path[i]["request"], .string(request), Names.label(request))
            }
            let key = request.isEmpty ? name : "\(name)/\(request)"
            let isKnown =
                seen.contains(name) || seen.contains(key)
                || (request.isEmpty && seen.contains { $0.hasPrefix(name + "/") })
            if isKnown { issues.duplicate(path[i], .string(seen.contains(name) ? name : key)) }
            seen.insert(key)
            if claims.contains(name) { continue }
            let rest = claims.isEmpty ? " which is empty" : ": \(claims.sorted().joined(separator: ", "))"
            issues.notFound(path[i], .string(name), "must be one of the names in pod.spec.resourceClaims" + rest)
        }
    }

    static func isHugePages(_ name: String) -> Bool { name.hasPrefix("hugepages-") }

    /// Kubernetes' own resources, in contrast to those of devices.
    private static func isNative(_ name: String) -> Bool { !name.contains("/") || name.contains("kubernetes.io/") }

    static func isOvercommitable(_ name: String) -> Bool { isNative(name) && !isHugePages(name) }

    static func isExtended(_ name: String) -> Bool {
        !isNative(name) && !name.hasPrefix("requests.") && Names.qualifiedName("requests." + name).isEmpty
    }

    /// Checks that the name is a valid resource name of any kind, and returns whether it is.
    static func plainName(_ name: String, at path: FieldPath, _ issues: inout Issues) -> Bool {
        let problems = Names.qualifiedName(name)
        issues.invalid(path, .string(name), problems)
        if !problems.isEmpty { return false }
        let isKnown =
            name.contains("/") || known.contains(name) || isHugePages(name) || name.hasPrefix("requests.hugepages-")
        if !isKnown { issues.invalid(path, .string(name), "must be a standard resource type or fully qualified") }
        return isKnown
    }

    static func containerName(_ name: String, at path: FieldPath, _ issues: inout Issues) {
        _ = plainName(name, at: path, &issues)
        if !name.contains("/") {
            if !standard.contains(name) && !isHugePages(name) {
                issues.invalid(path, .string(name), "must be a standard resource for containers")
            }
        } else if !isNative(name) && !isExtended(name) {
            issues.invalid(path, .string(name), "doesn't follow extended resource name standard")
        }
    }

    static func amount(_ name: String, _ value: JSON, at path: FieldPath, _ issues: inout Issues) {
        guard let quantity = Quantity(value) else { return }
        if quantity.isNegative { issues.invalid(path, value, "must be greater than or equal to 0") }
        if (isExtended(name) || isCounted(name)) && !quantity.isWhole {
            issues.invalid(path, value, "must be an integer")
        }
    }

    private static func hugePages(_ name: String, _ value: JSON, at path: FieldPath, _ issues: inout Issues) {
        guard isHugePages(name), let quantity = Quantity(value) else { return }
        let size = Quantity(String(name.dropFirst("hugepages-".count)))
        if let size, size.isWhole, size.value > 0, quantity.value % size.value == 0 { return }
        issues.invalid(path, value, "\(quantity.text) is not positive integer multiple of \(name)")
    }

    private static func compare(
        _ name: String, _ request: JSON, limit: JSON?, at path: FieldPath, _ issues: inout Issues
    ) {
        guard let limit else {
            if !isOvercommitable(name) {
                issues.required(path["limits"], "Limit must be set for non overcommitable resources")
            }
            return
        }
        guard let wanted = Quantity(request), let most = Quantity(limit) else { return }
        if !isOvercommitable(name) && wanted != most {
            issues.invalid(path["requests"], request, "must be equal to \(name) limit of \(most.text)")
        } else if most < wanted {
            issues.invalid(path["requests"], request, "must be less than or equal to \(name) limit of \(most.text)")
        }
    }
}

// The resources of a pod as a whole.
extension ResourceValidation {
    func pod(_ spec: JSON, at path: FieldPath, _ issues: inout Issues) {
        guard let resources = spec["resources"], !resources.isNull else { return }
        let here = path["resources"]
        if spec["os", "name"] == "windows" { return issues.forbidden(here, "may not be set for a windows pod") }
        if resources.has("claims") {
            issues.forbidden(here["claims"], "claims may not be set for Resources at pod-level")
        }
        check(resources, at: here, &issues) { name, here, issues in
            if Self.plainName(name, at: here, &issues) && !PodResources.isPodLevel(name) {
                issues.unsupported(here, .string(name), ["cpu", "hugepages-", "memory"])
            }
        }
        Self.together(spec, resources, at: here, &issues)
    }

    /// Checks that the pod-level resources cover the requests and limits of the containers.
    private static func together(_ spec: JSON, _ resources: JSON, at path: FieldPath, _ issues: inout Issues) {
        for (list, isCompared) in [("requests", { _ in true }), ("limits", isHugePages)] as [(String, (String) -> Bool)]
        {
            for (name, sum) in PodResources.ofContainers(spec, list).byName.sorted(by: { $0.key < $1.key })
            where isCompared(name) {
                guard let value = resources[list, name], let whole = Quantity(value), whole < sum else { continue }
                let text = "must be greater than or equal to aggregate container \(list) of \(sum.text)"
                issues.invalid(path[list].key(name), value, text)
            }
        }
        for (i, container) in spec[list: "containers"].enumerated() {
            for member in container["resources", "limits"]?.sortedMembers ?? [] {
                guard let most = Quantity(resources["limits", member.key]), let limit = Quantity(member.value),
                    most < limit
                else { continue }
                issues.invalid(
                    path["containers"][i].key(member.key)["limits"], member.value,
                    "must be less than or equal to pod limits of \(most.text)")
            }
        }
    }
}

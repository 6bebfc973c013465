// Defaults and validates the four related Service fields `clusterIP`, `clusterIPs`, `ipFamilies` and `ipFamilyPolicy`.
// As in Kubernetes, omitted fields are filled in first, and then the four are checked together. Nothing may pass that
// would make workers use an unallocated address. No I/O.
import API

struct ServiceFamilies {
    private static let policies = ["PreferDualStack", "RequireDualStack", "SingleStack"]
    private static let families = IPFamily.allCases.map(\.rawValue)

    let service: JSON
    let old: JSON?
    /// The families that Services of this cluster can have, the primary one first.
    let cluster: [IPFamily]

    private var addresses: [String] { Self.texts(service, "clusterIPs") }
    private var given: [String] { Self.texts(service, "ipFamilies") }
    private var policy: String? { service["spec", "ipFamilyPolicy"]?.string }

    private static func texts(_ service: JSON?, _ member: String) -> [String] {
        service?["spec", member]?.elements.map { $0.string ?? "" } ?? []
    }

    /// Whether the Service is headless and has no selector. Its endpoints are then written by hand and may be of either
    /// family.
    private var isHeadlessForHand: Bool {
        ServiceKind.isHeadless(service) && (service["spec", "selector"]?.object?.isEmpty ?? true)
    }

    /// Whether an update leaves the addresses and families of a `PreferDualStack` Service as they are: then the server
    /// does not change them either.
    private var staysAsItIs: Bool {
        guard let old, policy == "PreferDualStack", old["spec", "type"] == service["spec", "type"] else { return false }
        return ["ipFamilyPolicy", "clusterIP", "clusterIPs", "ipFamilies"].allSatisfy {
            old["spec", $0] == service["spec", $0]
        }
    }
}

/// Fills in members that the client left out.
extension ServiceFamilies {
    static func settled(_ service: JSON, old: JSON?, cluster: [IPFamily]) -> JSON {
        let start = ServiceFamilies(service: service, old: old, cluster: cluster)
        guard ServiceKind.needsAddress(service), !start.staysAsItIs else { return service }
        var settled = service
        if start.policy == nil {
            let fallback = start.isHeadlessForHand ? "RequireDualStack" : "SingleStack"
            settled["spec", "ipFamilyPolicy"] = old?["spec", "ipFamilyPolicy"] ?? .string(fallback)
        }
        if let old, settled["spec", "ipFamilyPolicy"] == "SingleStack" {
            for member in ["clusterIPs", "ipFamilies"] where old["spec", member] == settled["spec", member] {
                if let first = texts(settled, member).first { settled["spec", member] = [.string(first)] }
            }
        }
        let families = ServiceFamilies(service: settled, old: old, cluster: cluster).inferred
        if let families { settled["spec", "ipFamilies"] = .array(families.map { .string($0) }) }
        return settled
    }

    /// The families that follow from the addresses and the policy; nil when the members contradict each other or the
    /// cluster, which the check refuses.
    private var inferred: [String]? {
        var found = Issues()
        members(&found)
        if found.isEmpty { counts(&found) }
        guard found.isEmpty else { return nil }
        var families = given
        for address in addresses.dropFirst(families.count) where address != "None" {
            guard let family = IPAddress(address)?.family else { return nil }
            families.append(family.rawValue)
        }
        if families.isEmpty { families = [(cluster.first ?? .v4).rawValue] }
        let isOpenForBoth = isHeadlessForHand || cluster.count == 2
        if policy != "SingleStack", families.count == 1, isOpenForBoth, let family = IPFamily(rawValue: families[0]) {
            families.append(family.other.rawValue)
        }
        return families
    }
}

/// Refuses invalid combinations.
extension ServiceFamilies {
    func check(_ issues: inout Issues) {
        guard ServiceKind.needsAddress(service) else { return }
        var found = Issues()
        members(&found)
        if found.isEmpty && !staysAsItIs { counts(&found) }
        if found.isEmpty && !staysAsItIs && !isHeadlessForHand { availability(&found) }
        issues.add(found.list)
    }

    /// Checks each member for itself, and the addresses against each other.
    private func members(_ issues: inout Issues) {
        let path: FieldPath = "spec.clusterIPs"
        let list = service["spec", "clusterIPs"]
        let first = service["spec", "clusterIP"]?.string ?? ""
        if first.isEmpty && !addresses.isEmpty {
            issues.invalid(path, list, "must be empty when `clusterIP` is not specified")
        } else if let head = addresses.first, head != first {
            issues.invalid(path, list, "first value must match `clusterIP`")
        } else if !first.isEmpty && addresses.isEmpty {
            issues.required(path)
        }
        var seen = Set<String>()
        for (i, family) in given.enumerated() {
            let place = FieldPath("spec.ipFamilies")[i]
            if !Self.families.contains(family) { issues.unsupported(place, .string(family), Self.families) }
            if !seen.insert(family).inserted { issues.duplicate(place, .string(family)) }
        }
        issues.oneOf("spec.ipFamilyPolicy", service["spec", "ipFamilyPolicy"], Self.policies)
        let known = Self.texts(old, "clusterIPs")
        var areAddresses = true
        for (i, address) in addresses.enumerated() where i > 0 || address != "None" {
            let problems = known.contains(address) ? [] : AddressRules.problems(address)
            issues.invalid(path[i], .string(address), problems)
            areAddresses = areAddresses && problems.isEmpty
        }
        if addresses.first == "None" && addresses.count > 1 {
            issues.invalid(path, list, "'None' must be the first and only value")
            areAddresses = false
        }
        if addresses.count > 2 { issues.invalid(path, list, "may only hold up to 2 values") }
        if areAddresses { pairs(&issues) }
    }

    /// Allows one address per family, each of the family at the same index of `ipFamilies`.
    private func pairs(_ issues: inout Issues) {
        let path: FieldPath = "spec.clusterIPs"
        if addresses.count > 1 && (addresses.count > 2 || Set(addresses.map(Names.isIPv4)).count < 2) {
            issues.invalid(
                path, service["spec", "clusterIPs"], "may specify no more than one IP for each IP family")
        }
        if ServiceKind.isHeadless(service) { return }
        for (i, (address, family)) in zip(addresses, given).enumerated()
        where Self.families.contains(family) && Names.isIPv4(address) != (family == "IPv4") {
            issues.invalid(
                path[i], .string(address), "expected an \(family) value as indicated by `ipFamilies[\(i)]`")
        }
    }

    /// Checks that two addresses or families come with a dual-stack policy, and that the cluster has each address's
    /// family.
    private func counts(_ issues: inout Issues) {
        let path: FieldPath = "spec.ipFamilyPolicy"
        let shown = service["spec", "ipFamilyPolicy"]
        if let old, policy != "SingleStack" {
            if !addresses.isEmpty && addresses.count < Self.texts(old, "clusterIPs").count {
                issues.invalid(path, shown, "must be 'SingleStack' to release the secondary cluster IP")
            }
            if !given.isEmpty && given.count < Self.texts(old, "ipFamilies").count {
                issues.invalid(path, shown, "must be 'SingleStack' to release the secondary IP family")
            }
        }
        if policy == "SingleStack" {
            let text = "must be 'RequireDualStack' or 'PreferDualStack' when multiple"
            if addresses.count == 2 { issues.invalid(path, shown, "\(text) cluster IPs are specified") }
            if given.count == 2 { issues.invalid(path, shown, "\(text) IP families are specified") }
        }
        for (i, address) in addresses.enumerated() where i >= given.count && address != "None" {
            let family = IPAddress(address)?.family ?? .v4
            if cluster.contains(family) { continue }
            issues.invalid(
                FieldPath("spec.clusterIPs")[i], service["spec", "clusterIPs"],
                "\(family.rawValue) is not configured on this cluster")
        }
    }

    /// Refuses families that this cluster does not have.
    private func availability(_ issues: inout Issues) {
        if policy == "RequireDualStack" && cluster.count < 2 {
            issues.invalid(
                "spec.ipFamilyPolicy", service["spec", "ipFamilyPolicy"],
                "this cluster is not configured for dual-stack services")
        }
        for (i, family) in given.enumerated() where !cluster.contains(where: { $0.rawValue == family }) {
            issues.invalid(FieldPath("spec.ipFamilies")[i], .string(family), "not configured on this cluster")
        }
    }
}

/// Refuses changes of immutable members.
extension ServiceFamilies {
    func checkUpdate(_ issues: inout Issues) {
        guard let old, ServiceKind.needsAddress(old), ServiceKind.needsAddress(service) else { return }
        let isHeadless = ServiceKind.isHeadless(service)
        let wasHeadless = ServiceKind.isHeadless(old)
        if isHeadless && wasHeadless { return }
        compare(addresses, Self.texts(old, "clusterIPs"), "clusterIPs", &issues)
        if isHeadless == wasHeadless { compare(given, Self.texts(old, "ipFamilies"), "ipFamilies", &issues) }
    }

    private func compare(_ new: [String], _ old: [String], _ member: String, _ issues: inout Issues) {
        let isList = member == "clusterIPs"
        let path = FieldPath("spec.\(member)")
        let shown = service["spec", member]
        for (i, (now, before)) in zip(new, old).enumerated() where now != before {
            if i == 0 || new.count == old.count {
                issues.invalid(path[isList ? i : 0], shown, "may not change once set")
            }
        }
        guard new.count < old.count else { return }
        if new.isEmpty {
            issues.invalid(path[0], shown, "primary \(isList ? "clusterIP" : "ipFamily") can not be unset")
        } else if policy != "SingleStack" {
            issues.invalid(
                "spec.ipFamilyPolicy", service["spec", "ipFamilyPolicy"],
                "must be set to 'SingleStack' when releasing the secondary \(isList ? "clusterIP" : "ipFamily")")
        }
    }
}

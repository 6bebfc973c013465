// Defaults and validates the four related Service fields `clusterIP`, `clusterIPs`, `ipFamilies` and `ipFamilyPolicy`.
// As in Kubernetes, omitted fields are filled in first, and then the four are checked together. Nothing may pass that
// would make workers use an unallocated address. No I/O.
import API

struct ServiceFamilies {
    private static let policies = ["PreferDualStack", "RequireDualStack", "SingleStack"]
    private static let families = IPFamily.allCases.map(\.rawValue)

    let service: JSON
    /// The stored Service; nil on a create.
    let old: JSON?
    /// The families that Services of this cluster can have, the primary one first.
    let clusterFamilies: [IPFamily]

    private var addresses: [String] { Self.strings(service, "clusterIPs") }
    private var requestedFamilies: [String] { Self.strings(service, "ipFamilies") }
    private var policy: String? { service["spec", "ipFamilyPolicy"]?.string }

    private static func strings(_ service: JSON?, _ field: String) -> [String] {
        service?["spec", field]?.elements.map { $0.string ?? "" } ?? []
    }

    /// Whether the Service is headless and has no selector. Its endpoints are then written by hand and may be of either
    /// family.
    private var isHeadlessWithoutSelector: Bool {
        ServiceKind.isHeadless(service) && (service["spec", "selector"]?.object?.isEmpty ?? true)
    }

    /// Whether an update leaves the addresses and families of a `PreferDualStack` Service as they are: then the server
    /// does not change them either.
    private var isUnchangedPreferDualStack: Bool {
        guard let old, policy == "PreferDualStack", old["spec", "type"] == service["spec", "type"] else { return false }
        return ["ipFamilyPolicy", "clusterIP", "clusterIPs", "ipFamilies"].allSatisfy {
            old["spec", $0] == service["spec", $0]
        }
    }
}

/// Fills in fields that the client left out.
extension ServiceFamilies {
    static func defaulted(_ service: JSON, old: JSON?, clusterFamilies: [IPFamily]) -> JSON {
        let original = ServiceFamilies(service: service, old: old, clusterFamilies: clusterFamilies)
        guard ServiceKind.needsClusterIP(service), !original.isUnchangedPreferDualStack else { return service }
        var result = service
        if original.policy == nil {
            let defaultPolicy = original.isHeadlessWithoutSelector ? "RequireDualStack" : "SingleStack"
            result["spec", "ipFamilyPolicy"] = old?["spec", "ipFamilyPolicy"] ?? .string(defaultPolicy)
        }
        // A change to `SingleStack` drops the second entry of each list that the client left unchanged.
        if let old, result["spec", "ipFamilyPolicy"] == "SingleStack" {
            for field in ["clusterIPs", "ipFamilies"] where old["spec", field] == result["spec", field] {
                if let first = strings(result, field).first { result["spec", field] = [.string(first)] }
            }
        }
        let families = ServiceFamilies(service: result, old: old, clusterFamilies: clusterFamilies).inferredFamilies
        if let families { result["spec", "ipFamilies"] = .array(families.map { .string($0) }) }
        return result
    }

    /// The families that follow from the addresses and the policy; nil when the fields contradict each other or the
    /// cluster, which the check refuses.
    private var inferredFamilies: [String]? {
        var fieldIssues = Issues()
        validateFields(&fieldIssues)
        if fieldIssues.isEmpty { validateAgainstPolicy(&fieldIssues) }
        guard fieldIssues.isEmpty else { return nil }
        var families = requestedFamilies
        for address in addresses.dropFirst(families.count) where address != "None" {
            guard let family = IPAddress(address)?.family else { return nil }
            families.append(family.rawValue)
        }
        if families.isEmpty { families = [(clusterFamilies.first ?? .v4).rawValue] }
        let supportsBothFamilies = isHeadlessWithoutSelector || clusterFamilies.count == 2
        if policy != "SingleStack", families.count == 1, supportsBothFamilies,
            let family = IPFamily(rawValue: families[0])
        {
            families.append(family.other.rawValue)
        }
        return families
    }
}

/// Refuses invalid combinations.
extension ServiceFamilies {
    func check(_ issues: inout Issues) {
        guard ServiceKind.needsClusterIP(service) else { return }
        var fieldIssues = Issues()
        validateFields(&fieldIssues)
        if fieldIssues.isEmpty && !isUnchangedPreferDualStack { validateAgainstPolicy(&fieldIssues) }
        if fieldIssues.isEmpty && !isUnchangedPreferDualStack && !isHeadlessWithoutSelector {
            validateAgainstCluster(&fieldIssues)
        }
        issues.add(fieldIssues.list)
    }

    /// Checks each field on its own, and the addresses against each other.
    private func validateFields(_ issues: inout Issues) {
        let path: FieldPath = "spec.clusterIPs"
        let list = service["spec", "clusterIPs"]
        let clusterIP = service["spec", "clusterIP"]?.string ?? ""
        if clusterIP.isEmpty && !addresses.isEmpty {
            issues.invalid(path, list, "must be empty when `clusterIP` is not specified")
        } else if let firstAddress = addresses.first, firstAddress != clusterIP {
            issues.invalid(path, list, "first value must match `clusterIP`")
        } else if !clusterIP.isEmpty && addresses.isEmpty {
            issues.required(path)
        }
        var seen = Set<String>()
        for (i, family) in requestedFamilies.enumerated() {
            let familyPath = FieldPath("spec.ipFamilies")[i]
            if !Self.families.contains(family) { issues.unsupported(familyPath, .string(family), Self.families) }
            if !seen.insert(family).inserted { issues.duplicate(familyPath, .string(family)) }
        }
        issues.oneOf("spec.ipFamilyPolicy", service["spec", "ipFamilyPolicy"], Self.policies)
        let oldAddresses = Self.strings(old, "clusterIPs")
        var areAddressesValid = true
        for (i, address) in addresses.enumerated() where i > 0 || address != "None" {
            let problems = oldAddresses.contains(address) ? [] : AddressRules.problems(address)
            // `invalid` adds one error per problem in the list, so none for a valid value.
            issues.invalid(path[i], .string(address), problems)
            areAddressesValid = areAddressesValid && problems.isEmpty
        }
        if addresses.first == "None" && addresses.count > 1 {
            issues.invalid(path, list, "'None' must be the first and only value")
            areAddressesValid = false
        }
        if addresses.count > 2 { issues.invalid(path, list, "may only hold up to 2 values") }
        if areAddressesValid { validateAddressFamilies(&issues) }
    }

    /// Allows one address per family, each of the family at the same index of `ipFamilies`.
    private func validateAddressFamilies(_ issues: inout Issues) {
        let path: FieldPath = "spec.clusterIPs"
        if addresses.count > 1 && (addresses.count > 2 || Set(addresses.map(Names.isIPv4)).count < 2) {
            issues.invalid(
                path, service["spec", "clusterIPs"], "may specify no more than one IP for each IP family")
        }
        if ServiceKind.isHeadless(service) { return }
        for (i, (address, family)) in zip(addresses, requestedFamilies).enumerated()
        where Self.families.contains(family) && Names.isIPv4(address) != (family == "IPv4") {
            issues.invalid(
                path[i], .string(address), "expected an \(family) value as indicated by `ipFamilies[\(i)]`")
        }
    }

    /// Checks that two addresses or families come with a dual-stack policy, and that the cluster has each address's
    /// family.
    private func validateAgainstPolicy(_ issues: inout Issues) {
        let path: FieldPath = "spec.ipFamilyPolicy"
        let value = service["spec", "ipFamilyPolicy"]
        if let old, policy != "SingleStack" {
            if !addresses.isEmpty && addresses.count < Self.strings(old, "clusterIPs").count {
                issues.invalid(path, value, "must be 'SingleStack' to release the secondary cluster IP")
            }
            if !requestedFamilies.isEmpty && requestedFamilies.count < Self.strings(old, "ipFamilies").count {
                issues.invalid(path, value, "must be 'SingleStack' to release the secondary IP family")
            }
        }
        if policy == "SingleStack" {
            let detail = "must be 'RequireDualStack' or 'PreferDualStack' when multiple"
            if addresses.count == 2 { issues.invalid(path, value, "\(detail) cluster IPs are specified") }
            if requestedFamilies.count == 2 { issues.invalid(path, value, "\(detail) IP families are specified") }
        }
        for (i, address) in addresses.enumerated() where i >= requestedFamilies.count && address != "None" {
            let family = IPAddress(address)?.family ?? .v4
            if clusterFamilies.contains(family) { continue }
            issues.invalid(
                FieldPath("spec.clusterIPs")[i], service["spec", "clusterIPs"],
                "\(family.rawValue) is not configured on this cluster")
        }
    }

    /// Refuses families that this cluster does not have.
    private func validateAgainstCluster(_ issues: inout Issues) {
        if policy == "RequireDualStack" && clusterFamilies.count < 2 {
            issues.invalid(
                "spec.ipFamilyPolicy", service["spec", "ipFamilyPolicy"],
                "this cluster is not configured for dual-stack services")
        }
        for (i, family) in requestedFamilies.enumerated()
        where !clusterFamilies.contains(where: { $0.rawValue == family }) {
            issues.invalid(FieldPath("spec.ipFamilies")[i], .string(family), "not configured on this cluster")
        }
    }
}

/// Refuses changes of immutable fields.
extension ServiceFamilies {
    func checkUpdate(_ issues: inout Issues) {
        guard let old, ServiceKind.needsClusterIP(old), ServiceKind.needsClusterIP(service) else { return }
        let isHeadless = ServiceKind.isHeadless(service)
        let wasHeadless = ServiceKind.isHeadless(old)
        if isHeadless && wasHeadless { return }
        validateListUpdate(addresses, Self.strings(old, "clusterIPs"), "clusterIPs", &issues)
        if isHeadless == wasHeadless {
            validateListUpdate(requestedFamilies, Self.strings(old, "ipFamilies"), "ipFamilies", &issues)
        }
    }

    /// Checks a change of `clusterIPs` or `ipFamilies`: only a second entry may be added or removed.
    private func validateListUpdate(_ new: [String], _ old: [String], _ field: String, _ issues: inout Issues) {
        let isClusterIPs = field == "clusterIPs"
        let path = FieldPath("spec.\(field)")
        let value = service["spec", field]
        for (i, (newValue, oldValue)) in zip(new, old).enumerated() where newValue != oldValue {
            if i == 0 || new.count == old.count {
                issues.invalid(path[isClusterIPs ? i : 0], value, "may not change once set")
            }
        }
        guard new.count < old.count else { return }
        if new.isEmpty {
            issues.invalid(path[0], value, "primary \(isClusterIPs ? "clusterIP" : "ipFamily") can not be unset")
        } else if policy != "SingleStack" {
            issues.invalid(
                "spec.ipFamilyPolicy", service["spec", "ipFamilyPolicy"],
                "must be set to 'SingleStack' when releasing the secondary \(isClusterIPs ? "clusterIP" : "ipFamily")")
        }
    }
}

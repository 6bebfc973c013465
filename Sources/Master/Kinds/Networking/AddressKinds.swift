// Validation of ServiceCIDRs and IPAddresses. The masters' configured Service range appears as the ServiceCIDR
// `kubernetes`.
import API
import Objects

package struct ServiceCIDRKind: StoredKind {
    package init() {}
    package var isNamespaced: Bool { false }
    package var hasStatus: Bool { true }
    package static let defaultName = "kubernetes"

    package func check(_ object: JSON, _ issues: inout Issues) {
        let ranges = object["spec"]?[list: "cidrs"] ?? []
        let path: FieldPath = "spec.cidrs"
        if ranges.isEmpty { return issues.required(path, "at least one CIDR required") }
        if ranges.count > 2 { return issues.invalid(path, object["spec"], "may only hold up to 2 values") }
        for (i, range) in ranges.enumerated() {
            let text = range.string ?? ""
            let problems = AddressRules.rangeProblems(text)
            // `invalid` adds one error per problem in the list, so none for a valid value.
            issues.invalid(path[i], range, problems)
            if problems.isEmpty, let canonical = CIDR(text)?.description, canonical != text {
                issues.invalid(path[i], range, "must be in canonical form (\(Go.quote(canonical)))")
            }
        }
        let families = ranges.compactMap { CIDR($0.string ?? "")?.isV4 }
        if families.count == 2 && families[0] == families[1] {
            let detail = "may specify no more than one IP for each IP family, i.e 192.168.0.0/24 and 2001:db8::/64"
            issues.invalid(path, .array(ranges), detail)
        }
    }

    /// A second range of the other address family may be added; nothing else may change.
    package func checkUpdate(_ new: JSON, _ old: JSON, subresource: String, _ issues: inout Issues) {
        if subresource == "status" { return }
        let path: FieldPath = "spec.cidrs"
        let newRanges = new["spec"]?[list: "cidrs"] ?? []
        let oldRanges = old["spec"]?[list: "cidrs"] ?? []
        let addsSecondFamily = oldRanges.count == 1 && newRanges.count == 2
        guard newRanges.count == oldRanges.count || addsSecondFamily else {
            return issues.invalid(path, .array(newRanges), "field is immutable")
        }
        for (i, range) in oldRanges.enumerated() { issues.immutable(path[i], newRanges[i], range) }
        if addsSecondFamily { check(new, &issues) }
    }
}

struct IPAddressKind: StoredKind {
    var isNamespaced: Bool { false }
    var nameRule: NameRule { .address }

    func check(_ object: JSON, _ issues: inout Issues) {
        guard let parent = object["spec", "parentRef"], !parent.isNull else {
            return issues.required("spec.parentRef")
        }
        let path: FieldPath = "spec.parentRef"
        let group = parent[text: "group"]
        if !group.isEmpty { issues.invalid(path["group"], .string(group), Names.dnsSubdomain(group)) }
        for field in ["resource", "name", "namespace"] {
            let text = parent[text: field]
            if !text.isEmpty {
                issues.invalid(path[field], .string(text), Names.pathSegment(text))
            } else if field != "namespace" {
                issues.required(path[field])
            }
        }
    }

    func checkUpdate(_ new: JSON, _ old: JSON, subresource: String, _ issues: inout Issues) {
        issues.immutable("spec.parentRef", new["spec", "parentRef"], old["spec", "parentRef"])
    }
}

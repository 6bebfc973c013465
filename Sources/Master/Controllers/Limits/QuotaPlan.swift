// Recounts a namespace's usage of a quota. The API server adds each new object to the quota's status in the transaction
// that creates the object; this plan subtracts objects that were deleted or have finished. No I/O.

import API

package enum QuotaPlan {
    /// Returns the quota with a recounted status, or nil if the status is already correct. `objects` holds the
    /// namespace's objects by resource, and must have been listed after `quota` was read.
    /// `fixed` is the usage of further objects, and the resources in `skipped` keep their usage. `now` is in seconds since 1970.
    package static func changes(
        _ quota: JSON, _ objects: [GroupVersionResource: [JSON]], fixed: [String: Quantity] = [:],
        skipped: [GroupVersionResource] = [], now: Double
    ) -> JSON? {
        let hard = quota["spec", "hard"] ?? [:]
        let scopes = QuotaScopes(quota["spec"])
        var used: [String: Quantity] = [:]
        for member in hard.object ?? [:] {
            // A kind that is not served at the moment keeps its count, as in Kubernetes.
            let isUncounted =
                (member.key.hasPrefix("count/") || skipped.contains { QuotaUsage.canUse(member.key, $0) })
                && !objects.keys.contains { QuotaUsage.canUse(member.key, $0) }
            used[member.key] =
                (isUncounted ? Quantity(quota["status", "used", member.key]) : fixed[member.key]) ?? .zero
        }
        for (resource, items) in objects {
            let counted: [JSON] = items.filter { scopes.matches($0, resource) }
            var lenders: [String: JSON] = [:]
            for item in counted where resource == .pods && Replacement(of: item) != nil { lenders[item.name] = item }
            for item in counted {
                let usage: [String: Quantity] = QuotaUsage.of(item, resource, now: now)
                let lent: [String: Quantity] = usage["pods"] == nil ? [:] : borrow(for: item, from: &lenders, now: now)
                for (name, amount) in usage {
                    if let sum = used[name] { used[name] = sum + max(.zero, amount - (lent[name] ?? .zero)) }
                }
            }
        }
        var status: JSON = ["hard": hard]
        for (name, amount) in used.sorted(by: { $0.key < $1.key }) { status["used", name] = .string(amount.text) }
        if status["used"] == nil { status["used"] = [:] }
        guard !areEqual(quota["status"], status) else { return nil }
        var changed = quota
        changed["status"] = status
        return changed
    }

    /// The usage that a replacement shares with its original. Each original lends to one pod.
    private static func borrow(for pod: JSON, from lenders: inout [String: JSON], now: Double) -> [String: Quantity] {
        for name in Replacement.originals(of: pod) where name != pod.name {
            let lent: [String: Quantity] = lenders[name].map { Replacement.quota(lentBy: $0, to: pod, now: now) } ?? [:]
            if lent.isEmpty { continue }
            lenders[name] = nil
            return lent
        }
        return [:]
    }

    /// Compares two statuses by the values of their quantities, so that `1Gi` equals `1024Mi`.
    private static func areEqual(_ old: JSON?, _ new: JSON) -> Bool {
        ["hard", "used"].allSatisfy { list in
            let (left, right) = (old?[list]?.object?.members ?? [], new[list] ?? [:])
            return left.count == right.object?.count
                && left.allSatisfy { member in
                    Quantity(member.value).map { $0 == Quantity(right[member.key]) } ?? false
                }
        }
    }

    /// Whether the quota's usage for this resource is the one in `used`. A new object changes it, and so may a user.
    static func hasUsage(_ quota: JSON, of resource: GroupVersionResource, asIn used: JSON?) -> Bool {
        limits(of: quota, on: resource).allSatisfy { name in
            Quantity(used?[name]).map { $0 == Quantity(quota["status", "used", name]) } ?? false
        }
    }

    /// Whether the quota limits only the number of the resource's objects, so that their metadata is enough.
    static func onlyCounts(_ resource: GroupVersionResource, for quota: JSON) -> Bool {
        quota["spec", "scopes"] == nil && quota["spec", "scopeSelector"] == nil
            && limits(of: quota, on: resource).allSatisfy {
                [resource.resource, QuotaUsage.countName(resource)].contains($0)
            }
    }

    private static func limits(of quota: JSON, on resource: GroupVersionResource) -> [String] {
        let versionless: GroupVersionResource = GroupVersionResource(resource.group, "", resource.resource)
        return (quota["spec", "hard"]?.object ?? [:]).map(\.key).filter { QuotaUsage.canUse($0, versionless) }
    }

    /// Whether objects of the resource can use something that the quota limits.
    private static func counts(_ resource: GroupVersionResource, for quota: JSON) -> Bool {
        !limits(of: quota, on: resource).isEmpty
    }

    /// The resources that must be listed to count a quota.
    static func resources(_ quota: JSON, _ served: [ServedResource]) -> [GroupVersionResource] {
        var listedVersions: [GroupVersionResource: GroupVersionResource] = [:]
        for candidate in served where candidate.isNamespaced && candidate.allows("list") {
            // List only one version of each resource, because all versions contain the same objects.
            let versionless = GroupVersionResource(candidate.resource.group, "", candidate.resource.resource)
            if listedVersions[versionless] == nil && counts(versionless, for: quota) {
                listedVersions[versionless] = candidate.resource
            }
        }
        return listedVersions.values.sorted { $0.description < $1.description }
    }
}

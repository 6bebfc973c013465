// Computes the usage that a write adds to its namespace's ResourceQuotas, and checks it against their limits. It only
// modifies the quota object in memory; `QuotaLedger` writes it.
import API
import Objects

/// A planned write, as quotas see it.
package struct QuotaCharge: Sendable {
    let resource: GroupVersionResource
    package let namespace: String
    private let object: JSON
    private let old: JSON?
    private let usage: [String: Quantity]
    private let now: Double
    private let refuse: @Sendable (String) -> StatusError

    /// The charge for a write; nil if no quota counts it: deletions, cluster-scoped objects and most updates.
    package init?(_ write: WriteRequest) {
        let request = write.attributes
        guard !request.namespace.isEmpty, Self.isCounted(write) else { return nil }
        resource = write.resource.stored
        namespace = request.namespace
        object = write.object
        old = write.old
        now = write.now
        usage = QuotaUsage.of(write.object, resource, now: write.now)
        refuse = { write.forbidden($0) }
    }

    /// Whether quotas must check the write: any create, and those updates of pods, Services and claims that can
    /// increase their usage.
    private static func isCounted(_ write: WriteRequest) -> Bool {
        let request = write.attributes
        if write.operation == .create { return request.subresource.isEmpty }
        guard write.operation == .update, request.group.isEmpty, let old = write.old else { return false }
        switch (request.resource, request.subresource) {
        case ("pods", "resize"): return true
        case ("pods", ""):
            let member = "activeDeadlineSeconds"
            return (write.object["spec", member] == nil) != (old["spec", member] == nil)
        case ("services", ""), ("persistentvolumeclaims", ""): return write.object["spec"] != old["spec"]
        default: return false
        }
    }

    /// The quota after this write; nil if the write does not affect it. Throws if the write exceeds it.
    func applied(to quota: JSON) throws(StatusError) -> JSON? {
        let scopes = QuotaScopes(quota["spec"])
        let names = (quota["status", "hard"]?.sortedMembers ?? []).map(\.key).filter {
            QuotaUsage.canUse($0, resource)
        }
        guard !names.isEmpty, scopes.matches(object, resource) else { return nil }
        try constrain(names, quota)
        let unknown = names.filter { quota["status", "used", $0] == nil }
        if !unknown.isEmpty {
            throw refuse("status unknown for quota: \(quota.name), resources: \(names.joined(separator: ","))")
        }
        var more = usage.filter { names.contains($0.key) }
        if let old, scopes.matches(old, resource) {
            let had = QuotaUsage.of(old, resource, now: now)
            for (name, amount) in more { more[name] = max(.zero, amount - (had[name] ?? .zero)) }
        }
        more = more.filter { !$0.value.isZero }
        if more.isEmpty { return nil }
        return try sum(more, quota)
    }

    private func sum(_ more: [String: Quantity], _ quota: JSON) throws(StatusError) -> JSON {
        var changed = quota
        var exceeded: [(name: String, asked: Quantity, used: Quantity, hard: Quantity)] = []
        for (name, amount) in more.sorted(by: { $0.key < $1.key }) {
            let used = Quantity(quota["status", "used", name]) ?? .zero
            let hard = Quantity(quota["status", "hard", name]) ?? .zero
            let total = used + amount
            if total > hard { exceeded.append((name, amount, used, hard)) }
            changed["status", "used", name] = .string(total.text)
        }
        guard !exceeded.isEmpty else { return changed }
        func list(_ amount: (Int) -> Quantity) -> String {
            exceeded.indices.map { "\(exceeded[$0].name)=\(amount($0).text)" }.joined(separator: ",")
        }
        throw refuse(
            "exceeded quota: \(quota.name), requested: \(list { exceeded[$0].asked }), "
                + "used: \(list { exceeded[$0].used }), limited: \(list { exceeded[$0].hard })")
    }

    private static let mandatory: Set<String> = [
        "cpu", "memory", "requests.cpu", "requests.memory", "limits.cpu", "limits.memory"
    ]

    /// When a quota limits CPU or memory, each container of a pod must state its requests or limits of them.
    private func constrain(_ names: [String], _ quota: JSON) throws(StatusError) {
        let spec = object["spec"] ?? [:]
        let isWhole = ["requests", "limits"].contains { spec["resources", $0]?.object?.isEmpty == false }
        guard resource.resource == "pods", resource.group.isEmpty, !isWhole else { return }
        let containers = ["containers", "initContainers"].flatMap { spec[list: $0] }
        let missing = names.filter(Self.mandatory.contains).compactMap { name -> String? in
            let parts = name.split(separator: ".").map(String.init)
            let list = parts.count == 2 ? parts[0] : "requests"
            let silent = containers.filter { $0["resources", list, parts.last ?? name] == nil }
            if silent.isEmpty { return nil }
            return "\(name) for: \(Set(silent.map { $0[text: "name"] }).sorted().joined(separator: ","))"
        }
        if missing.isEmpty { return }
        throw refuse("failed quota: \(quota.name): must specify \(missing.joined(separator: "; "))")
    }
}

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
    /// The pod that a new pod replaces, and whose quota it uses.
    private var original: JSON?
    /// Builds the write's 403 error from a reason.
    private let forbidden: @Sendable (String) -> StatusError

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
        forbidden = { write.forbidden($0) }
    }

    /// Charges a replacement only what it needs beyond its original, which `pod` finds by name. Only the controllers get
    /// this, because they start one replacement for each pod.
    package mutating func borrow(for user: UserInfo, pod: (String) -> JSON?) {
        guard resource == GroupVersionResource.pods.stored, old == nil, user.groups.contains("system:masters") else {
            return
        }
        original = Replacement.originals(of: object).first.flatMap(pod)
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
            // Setting or removing this field moves the pod between the scopes Terminating and NotTerminating.
            let member = "activeDeadlineSeconds"
            return (write.object["spec", member] == nil) != (old["spec", member] == nil)
        case ("services", ""), ("persistentvolumeclaims", ""): return write.object["spec"] != old["spec"]
        default: return false
        }
    }

    static func limitedNames(of quota: JSON) -> [String] { (quota["status", "hard"]?.sortedMembers ?? []).map(\.key) }

    /// Whether an object of this kind can count towards the limit with this name.
    func canUse(_ name: String) -> Bool { QuotaUsage.canUse(name, resource) }

    /// The quota after this write; nil if the write does not affect it. Throws if the write exceeds it.
    func applied(to quota: JSON) throws(StatusError) -> JSON? {
        let scopes = QuotaScopes(quota["spec"])
        let names = Self.limitedNames(of: quota).filter(canUse)
        guard !names.isEmpty, scopes.matches(object, resource) else { return nil }
        try requireContainerResources(names, quota)
        let unknown = names.filter { quota["status", "used", $0] == nil }
        if !unknown.isEmpty {
            throw forbidden("status unknown for quota: \(quota.name), resources: \(names.joined(separator: ","))")
        }
        var increase = usage.filter { names.contains($0.key) }
        if let old, scopes.matches(old, resource) {
            let oldUsage = QuotaUsage.of(old, resource, now: now)
            for (name, amount) in increase { increase[name] = max(.zero, amount - (oldUsage[name] ?? .zero)) }
        }
        if let original, scopes.matches(original, resource) {
            let lent: [String: Quantity] = Replacement.quota(lentBy: original, to: object, now: now)
            for (name, amount) in increase { increase[name] = max(.zero, amount - (lent[name] ?? .zero)) }
        }
        increase = increase.filter { !$0.value.isZero }
        if increase.isEmpty { return nil }
        return try adding(increase, quota)
    }

    /// The quota with `increase` added to its usage. Throws if that exceeds a hard limit.
    private func adding(_ increase: [String: Quantity], _ quota: JSON) throws(StatusError) -> JSON {
        var changed = quota
        var exceeded: [(name: String, requested: Quantity, used: Quantity, hard: Quantity)] = []
        for (name, amount) in increase.sorted(by: { $0.key < $1.key }) {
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
        throw forbidden(
            "exceeded quota: \(quota.name), requested: \(list { exceeded[$0].requested }), "
                + "used: \(list { exceeded[$0].used }), limited: \(list { exceeded[$0].hard })")
    }

    private static let computeResources: Set<String> = [
        "cpu", "memory", "requests.cpu", "requests.memory", "limits.cpu", "limits.memory"
    ]

    /// When a quota limits CPU or memory, each container of a pod must state its requests or limits of them.
    private func requireContainerResources(_ names: [String], _ quota: JSON) throws(StatusError) {
        let spec = object["spec"] ?? [:]
        let hasPodLevelResources = ["requests", "limits"].contains { spec["resources", $0]?.object?.isEmpty == false }
        guard resource.resource == "pods", resource.group.isEmpty, !hasPodLevelResources else { return }
        let containers = ["containers", "initContainers"].flatMap { spec[list: $0] }
        let missing = names.filter(Self.computeResources.contains).compactMap { name -> String? in
            // `limits.cpu` names the list and the resource; a bare `cpu` means the request.
            let parts = name.split(separator: ".").map(String.init)
            let list = parts.count == 2 ? parts[0] : "requests"
            let unspecified = containers.filter { $0["resources", list, parts.last ?? name] == nil }
            if unspecified.isEmpty { return nil }
            return "\(name) for: \(Set(unspecified.map { $0[text: "name"] }).sorted().joined(separator: ","))"
        }
        if missing.isEmpty { return }
        throw forbidden("failed quota: \(quota.name): must specify \(missing.joined(separator: "; "))")
    }
}

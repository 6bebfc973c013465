// What each pod of a namespace is charged under one quota. It is kept between recounts, so that a recount reads only the
// pods that have changed. No I/O.

import API

package struct PodCharges: Sendable {
    private enum Charge: Sendable {
        /// The amounts that the quota limits.
        case fixed([String: Quantity])
        /// The charge of this pod depends on the time, or on another pod.
        case varying(JSON)
    }

    /// The quota's spec, for which the charges hold.
    package let spec: JSON
    private let scopes: QuotaScopes
    /// By the pod's name.
    private var charges: [String: (version: String, charge: Charge)] = [:]
    /// The sum of the fixed charges.
    package private(set) var fixed: [String: Quantity] = [:]

    package init(spec: JSON) { (self.spec, scopes) = (spec, QuotaScopes(spec)) }

    var count: Int { charges.count }

    /// The pods that `QuotaPlan` must count itself, by name.
    package var varying: [JSON] {
        charges.values.compactMap { (entry: (version: String, charge: Charge)) -> JSON? in
            if case .varying(let pod) = entry.charge { pod } else { .none }
        }.sorted { $0.name < $1.name }
    }

    /// The names of the pods that are new, changed or gone in `pods`, which are all of the namespace.
    package func outdated(among pods: [PodView]) -> [String] {
        var (names, knownCount): ([String], Int) = ([], 0)
        for pod in pods {
            let version: String? = charges[pod.name]?.version
            if version != nil { knownCount += 1 }
            if version != pod.resourceVersion { names.append(pod.name) }
        }
        return knownCount == charges.count ? names : names + Set(charges.keys).subtracting(pods.map(\.name))
    }

    /// `pod` is nil if none has that name.
    package mutating func set(_ pod: JSON?, named name: String) {
        if case .fixed(let amounts)? = charges.removeValue(forKey: name)?.charge {
            for (resource, amount) in amounts { fixed[resource] = (fixed[resource] ?? .zero) - amount }
        }
        guard let pod else { return }
        guard !pod.isBeingDeleted, Replacement(of: pod) == nil, Replacement.originals(of: pod).isEmpty else {
            return charges[name] = (pod.resourceVersion, .varying(pod))
        }
        // Only the charge of a pod that is being deleted depends on the time.
        let usage: [String: Quantity] = scopes.matches(pod, .pods) ? QuotaUsage.of(pod, .pods, now: 0) : [:]
        let amounts: [String: Quantity] = usage.filter { spec["hard"]?[$0.key] != nil }
        for (resource, amount) in amounts { fixed[resource] = (fixed[resource] ?? .zero) + amount }
        charges[name] = (pod.resourceVersion, .fixed(amounts))
    }
}

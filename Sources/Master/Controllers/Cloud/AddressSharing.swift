// Knows which Services have each load balancer address, and decides which may share one. They agree on it with MetalLB's
// annotation, because charts with one Service for TCP and one for UDP already set that. No I/O.
import API

package struct AddressSharing: Sendable {
    /// The terms on which a Service shares its address.
    private struct Offer: Sendable {
        var key: String
        /// Such as `53/UDP`.
        var ports: Set<String>
        /// With the traffic policy `Local`, the namespace and selector of its pods. Only a node with one of them
        /// announces the address, so all that share it need the same pods.
        var localPods: JSON?

        init?(_ service: JSON) {
            guard let key = AddressSharing.annotations.lazy.compactMap({ service.annotations[$0]?.nonEmpty }).first
            else { return nil }
            self.key = key
            let specified: [JSON] = service["spec", "ports"]?.elements ?? []
            ports = Set(specified.map { "\($0["port"]?.int ?? 0)/\($0["protocol"]?.string ?? "TCP")" })
            guard service["spec", "externalTrafficPolicy"] == "Local" else { return }
            // Without a selector, nothing shows that two Services have the same pods.
            let selector: JSON = service["spec", "selector"] ?? .string(service.name)
            localPods = .array([.string(service.namespace), selector])
        }

        func fits(_ other: Offer) -> Bool {
            key == other.key && ports.isDisjoint(with: other.ports) && localPods == other.localPods
        }
    }

    private static let annotations: [String] = ["metallb.io/allow-shared-ip", "metallb.universe.tf/allow-shared-ip"]

    /// These three are by `namespace/name`.
    private var offers: [String: Offer] = [:]
    private var creationTimes: [String: Int64] = [:]
    private var taken: [String: [String]] = [:]
    /// The Services that have each address.
    private var holders: [String: Set<String>] = [:]

    package init() {}

    var keys: [String] { Array(taken.keys) }

    /// Takes the addresses from the Service's status. While that has none, it keeps those that it was assigned. `service`
    /// is nil if there is none that may have a load balancer.
    package mutating func set(_ service: JSON?, key: String) {
        (offers[key], creationTimes[key]) = (service.flatMap(Offer.init), service?.createdAt)
        guard let service else { return assign(nil, to: key) }
        let seen: [String] = CloudPlan.addresses(of: service)
        if !seen.isEmpty { assign(seen, to: key) }
    }

    package mutating func assign(_ addresses: [String]?, to key: String) {
        guard taken[key] != addresses else { return }
        for address in taken[key] ?? [] {
            holders[address]?.remove(key)
            if holders[address]?.isEmpty == true { holders[address] = nil }
        }
        taken[key] = addresses
        for address in addresses ?? [] { holders[address, default: []].insert(key) }
    }

    /// The Services that have one of the addresses of `key`, itself included.
    package func sharers(with key: String) -> [String] { (taken[key] ?? []).flatMap { holders[$0] ?? [] } }

    /// If two Services have one address and no longer fit, the older one keeps it.
    package func choice(for key: String) -> BalancerChoice {
        let own: [String] = taken[key] ?? []
        return BalancerChoice(own: own) { [self] address in
            (holders[address] ?? []).contains { other in
                let fits: Bool = offers[key].flatMap { offers[other].map($0.fits) } ?? false
                return other != key && !fits && !(own.contains(address) && isOlder(key, than: other))
            }
        }
    }

    private func isOlder(_ key: String, than other: String) -> Bool {
        (creationTimes[key] ?? 0, key) < (creationTimes[other] ?? 0, other)
    }
}

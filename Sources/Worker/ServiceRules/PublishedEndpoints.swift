// Decides where the Services `kubernetes` and `kube-dns` lead. DNS goes to the Service's endpoints while it has any. The
// API goes to the masters only for a foreign policy engine, which judges a packet by the published endpoints. The node
// answers everything else itself. No I/O.
import API
import KernelNetwork

package struct PublishedEndpoints: Sendable {
    private static let (apiKey, dnsKey): (String, String) = ("default/kubernetes", "kube-system/kube-dns")
    /// Each endpoint is a rule that a first packet may have to pass.
    package static let endpointsMax: Int = 64

    private let keys: [String]
    private let node: String
    private var states: [IPFamily: ServiceState] = [:]

    package init(node: String, includesAPI: Bool) {
        self.node = node
        keys = includesAPI ? [Self.dnsKey, Self.apiKey] : [Self.dnsKey]
    }

    /// Reads one of the two Services in each of its families, and no other. The label that keeps other proxies away
    /// from it does not apply here.
    package static func read(_ service: JSON) -> [ProxyService] {
        guard [apiKey, dnsKey].contains("\(service.namespace)/\(service.name)") else { return [] }
        var unlabelled = service
        unlabelled["metadata", "labels"] = [:]
        return [IPFamily.v4, .v6].compactMap { ProxyService(unlabelled, $0) }
    }

    package func follows(_ key: String) -> Bool { keys.contains(key) }

    /// `services` come from `read`, and are empty after a deletion.
    package mutating func set(_ services: [ProxyService], key: String) {
        for family in [IPFamily.v4, .v6] {
            states[family, default: ServiceState()].set(services.first { $0.clusterAddress.family == family }, key: key)
        }
    }

    package mutating func replace(_ old: ProxySlice?, by new: ProxySlice?) {
        if let old, follows(old.service) { states[old.family]?.remove(old) }
        if let new, follows(new.service) { states[new.family, default: ServiceState()].set(new) }
    }

    package mutating func avoid(_ suspicion: NodeSuspicion) {
        for family in [IPFamily.v4, .v6] { states[family, default: ServiceState()].avoid(suspicion) }
    }

    /// Gives each Service its endpoints. `failed` are masters that this node cannot use, whatever the list says.
    package func applied(to services: [LocalService], failed: Set<ServiceTarget> = []) -> [LocalService] {
        let own = Set(services.map(\.address))
        return services.map { service in
            var led = service
            led.leadsOnlyPods = states[service.address.family]?.service(Self.apiKey)?.clusterAddress == service.address
            for transport in service.transports {
                let (chosen, avoided) = targets(service, transport)
                let usable = chosen.filter { !failed.contains($0) && !own.contains($0.address) }
                if !avoided.isEmpty { led.avoidedEndpoints[transport] = avoided }
                if !usable.isEmpty { led.endpoints[transport] = Array(usable.prefix(Self.endpointsMax)) }
            }
            return led
        }
    }

    private func targets(
        _ local: LocalService, _ transport: TransportProtocol
    ) -> (chosen: [ServiceTarget], avoided: [ServiceTarget]) {
        guard let state = states[local.address.family],
            let service = keys.compactMap(state.service).first(where: { $0.clusterAddress == local.address }),
            let port = service.ports.first(where: { $0.port == local.port && $0.key.transport == transport })
        else { return ([], []) }
        func choose(from endpoints: [ProxyEndpoint]) -> [ServiceTarget] {
            let choice = EndpointChoice(endpoints, node: node, zone: "")
            return (service.isInternalPolicyLocal ? choice.local : choice.cluster).map(\.target)
        }
        let chosen = choose(from: state.endpoints(service.key, port.key))
        let avoided = Set(choose(from: state.publishedEndpoints(service.key, port.key))).subtracting(chosen)
        return (chosen, avoided.sorted())
    }
}

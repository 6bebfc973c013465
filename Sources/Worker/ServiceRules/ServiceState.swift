// All services and endpoints of one address family that the proxy knows, and which services changed since the last
// update, so that a change of one endpoint does not touch the others. No I/O.
import API
import KernelNetwork

package struct ServiceState: Sendable {
    /// The Services by key, which is `namespace/name`.
    private var services: [String: ProxyService] = [:]
    /// The EndpointSlices, by Service key and then by slice name.
    private var slices: [String: [String: ProxySlice]] = [:]
    private var healthCheckedKeys: Set<String> = []
    /// Services with addresses that workers announce.
    private var announcedKeys: Set<String> = []
    /// The number of uses of each node port.
    private var nodePorts: [UInt16: Int] = [:]
    /// The first port above the lowest node port that no Service has; nil without node ports. A firewall that has one
    /// rule for their range treats it like them.
    package private(set) var spareNodePort: UInt16?
    private var changed: Set<String> = []
    private var suspicion: NodeSuspicion = NodeSuspicion()
    /// The Services that have had an endpoint on an avoided node.
    private var onceAvoidedKeys: Set<String> = []
    /// The node's zone; topology hints are compared with it.
    package private(set) var zone = ""

    package init() {}

    /// Sets a Service. `service` is nil if it was deleted or this proxy does not handle it.
    package mutating func set(_ service: ProxyService?, key: String) {
        guard services[key] != service else { return }
        countNodePorts(of: services[key], replacedBy: service)
        services[key] = service
        if let service, service.healthCheckNodePort != 0 {
            healthCheckedKeys.insert(key)
        } else {
            healthCheckedKeys.remove(key)
        }
        if service?.announcedAddresses.isEmpty == false { announcedKeys.insert(key) } else { announcedKeys.remove(key) }
        changed.insert(key)
    }

    private mutating func countNodePorts(of old: ProxyService?, replacedBy new: ProxyService?) {
        func ports(_ service: ProxyService?) -> [UInt16] {
            service.map { ($0.ports.map(\.nodePort) + [$0.healthCheckNodePort]).filter { $0 != 0 } } ?? []
        }
        guard ports(old) != ports(new) else { return }
        for port in ports(new) { nodePorts[port, default: 0] += 1 }
        for port in ports(old) { nodePorts[port] = nodePorts[port].flatMap { $0 > 1 ? $0 - 1 : nil } }
        spareNodePort = nodePorts.keys.min().flatMap { lowest in (lowest ... .max).first { nodePorts[$0] == nil } }
    }

    package mutating func set(_ slice: ProxySlice) {
        guard slices[slice.service]?[slice.name] != slice else { return }
        slices[slice.service, default: [:]][slice.name] = slice
        changed.insert(slice.service)
        if slice.hasEndpoint(on: suspicion.avoided) { onceAvoidedKeys.insert(slice.service) }
    }

    package mutating func remove(_ slice: ProxySlice) {
        guard slices[slice.service]?.removeValue(forKey: slice.name) != nil else { return }
        if slices[slice.service]?.isEmpty == true {
            slices[slice.service] = nil
            onceAvoidedKeys.remove(slice.service)
        }
        changed.insert(slice.service)
    }

    package mutating func set(zone: String) {
        guard zone != self.zone else { return }
        self.zone = zone
        changed.formUnion(services.keys)
    }

    package mutating func avoid(_ new: NodeSuspicion) {
        let differing = suspicion.avoided.union(new.avoided).filter { suspicion.rank(of: $0) != new.rank(of: $0) }
        suspicion = new
        for (service, byName) in slices where byName.values.contains(where: { $0.hasEndpoint(on: differing) }) {
            changed.insert(service)
            onceAvoidedKeys.insert(service)
        }
    }

    /// The avoided nodes that Services still use, because they have no better ready endpoints.
    package var neededSilentNodes: Set<String> {
        var needed: Set<String> = []
        for (key, service) in suspicion.avoided.isEmpty ? [:] : services {
            for port in service.ports { needed.formUnion(endpoints(key, port.key).filter(\.isReady).map(\.node)) }
        }
        return needed.intersection(suspicion.avoided)
    }

    /// Whether an endpoint of the Service is or was on an avoided node.
    func wasAvoided(_ key: String) -> Bool { onceAvoidedKeys.contains(key) }

    /// The services that changed since the last call.
    package mutating func takeChanges() -> Set<String> {
        defer { changed = [] }
        return changed
    }

    /// The keys of all Services, for rebuilding the whole table.
    package var keys: Set<String> { Set(services.keys) }

    package func service(_ key: String) -> ProxyService? { services[key] }

    /// The endpoints of a Service port for new connections: those on avoided nodes are left out if better ones exist.
    package func endpoints(_ service: String, _ port: PortKey) -> [ProxyEndpoint] {
        Self.distinct(suspicion.preferred(among: listedEndpoints(service, port)))
    }

    /// All endpoints of a Service port, whatever this node suspects.
    func publishedEndpoints(_ service: String, _ port: PortKey) -> [ProxyEndpoint] {
        Self.distinct(listedEndpoints(service, port))
    }

    private func listedEndpoints(_ service: String, _ port: PortKey) -> [ProxyEndpoint] {
        (slices[service] ?? [:]).sorted { $0.key < $1.key }.flatMap { $0.value.endpoints[port] ?? [] }
    }

    /// Sorts the endpoints, and keeps the first for each target.
    private static func distinct(_ endpoints: [ProxyEndpoint]) -> [ProxyEndpoint] {
        var seen: Set<ServiceTarget> = []
        return endpoints.sorted { $0.target < $1.target }.filter { seen.insert($0.target).inserted }
    }

    /// The Services that have a `healthCheckNodePort`, each with its number of ready endpoints on this node.
    package var healthChecks: [ServiceHealth] {
        healthCheckedKeys.sorted().compactMap { key in
            guard let service = services[key] else { return nil }
            return ServiceHealth(
                namespace: service.namespace, name: service.name, port: service.healthCheckNodePort,
                localEndpoints: localAddresses(service).count)
        }
    }

    /// The addresses of this node's ready endpoints.
    private func localAddresses(_ service: ProxyService) -> Set<IPAddress> {
        let local = service.ports.flatMap { endpoints(service.key, $0.key) }.filter { $0.isLocal && $0.isReady }
        return Set(local.map(\.target.address))
    }

    /// Returns the load balancer addresses that workers announce, each with how this node can serve it. Addresses in
    /// `reserved` are left out.
    package func announcedAddresses(except reserved: ReservedAddresses) -> [IPAddress: AddressSupport] {
        var supports: [IPAddress: AddressSupport] = [:]
        for key in announcedKeys {
            guard let service = services[key] else { continue }
            let support = support(of: service)
            for address in service.announcedAddresses where reserved.isUnreserved(address) {
                supports[address] = max(support, supports[address] ?? .unserved)
            }
        }
        return supports
    }

    /// Judges the endpoints to which the rules send the connections of outside clients.
    private func support(of service: ProxyService) -> AddressSupport {
        guard service.isExternalPolicyLocal else { return .served }
        let local = service.ports.flatMap { EndpointChoice(endpoints(service.key, $0.key), node: "", zone: zone).local }
        return local.isEmpty ? .unserved : local.contains(where: \.isReady) ? .served : .draining
    }
}

extension ProxySlice {
    fileprivate func hasEndpoint(on nodes: Set<String>) -> Bool {
        !nodes.isEmpty && endpoints.values.joined().contains { nodes.contains($0.node) }
    }
}

/// How a node can serve the address of a load balancer, from worst to best.
package enum AddressSupport: Comparable, Sendable {
    case unserved
    /// The policy is `Local`, and the node's only pods are terminating but still serve.
    case draining
    case served
}

/// The data that a Service's `healthCheckNodePort` reports.
package struct ServiceHealth: Hashable, Sendable {
    package var namespace: String
    package var name: String
    package var port: UInt16
    package var localEndpoints: Int

    package init(namespace: String, name: String, port: UInt16, localEndpoints: Int) {
        (self.namespace, self.name, self.port, self.localEndpoints) = (namespace, name, port, localEndpoints)
    }
}

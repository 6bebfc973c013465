// All services and endpoints of one address family that the proxy knows, and which services changed since the last
// update, so that a change of one endpoint does not touch the others. No I/O.
import API
import Network

package struct ServiceState: Sendable {
    private var services: [String: ProxyService] = [:]
    private var slices: [String: [String: ProxySlice]] = [:]
    private var healthChecked: Set<String> = []
    /// Services with addresses that workers announce.
    private var announced: Set<String> = []
    private var changed: Set<String> = []
    /// The node's zone; topology hints are compared with it.
    package private(set) var zone = ""

    package init() {}

    /// Sets a Service. `service` is nil if it was deleted or this proxy does not handle it.
    package mutating func set(_ service: ProxyService?, key: String) {
        guard services[key] != service else { return }
        services[key] = service
        if let service, service.healthCheckNodePort != 0 {
            healthChecked.insert(key)
        } else {
            healthChecked.remove(key)
        }
        if service?.announcedAddresses.isEmpty == false { announced.insert(key) } else { announced.remove(key) }
        changed.insert(key)
    }

    package mutating func set(_ slice: ProxySlice) {
        guard slices[slice.service]?[slice.name] != slice else { return }
        slices[slice.service, default: [:]][slice.name] = slice
        changed.insert(slice.service)
    }

    package mutating func remove(_ slice: ProxySlice) {
        guard slices[slice.service]?.removeValue(forKey: slice.name) != nil else { return }
        if slices[slice.service]?.isEmpty == true { slices[slice.service] = nil }
        changed.insert(slice.service)
    }

    package mutating func set(zone: String) {
        guard zone != self.zone else { return }
        self.zone = zone
        changed.formUnion(services.keys)
    }

    /// The services that changed since the last call.
    package mutating func takeChanges() -> Set<String> {
        defer { changed = [] }
        return changed
    }

    /// All services, for rules that are made afresh.
    package var keys: Set<String> { Set(services.keys) }

    package func service(_ key: String) -> ProxyService? { services[key] }

    /// The endpoints of a service's port, each address once.
    package func endpoints(_ service: String, _ port: PortKey) -> [ProxyEndpoint] {
        let all = (slices[service] ?? [:]).sorted { $0.key < $1.key }.flatMap { $0.value.endpoints[port] ?? [] }
        var seen: Set<ServiceTarget> = []
        return all.sorted { $0.target < $1.target }.filter { seen.insert($0.target).inserted }
    }

    /// Services that a load balancer asks this node about: the port, and how many ready endpoints the node has.
    package var healthChecks: [ServiceHealth] {
        healthChecked.sorted().compactMap { key in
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

    /// The addresses that workers announce, and whether this node can serve them: with policy `Local` only while it has
    /// a ready endpoint. An address that the node needs for itself is left out.
    package func announcedAddresses(except reserved: ReservedPlaces) -> [IPAddress: Bool] {
        var found: [IPAddress: Bool] = [:]
        for key in announced {
            guard let service = services[key] else { continue }
            let isServed = !service.keepsExternalLocal || !localAddresses(service).isEmpty
            for address in service.announcedAddresses where reserved.isFree(address) {
                found[address] = isServed || found[address] == true
            }
        }
        return found
    }
}

/// The answer of `healthCheckNodePort` for one service.
package struct ServiceHealth: Hashable, Sendable {
    package var namespace: String
    package var name: String
    package var port: UInt16
    package var localEndpoints: Int

    package init(namespace: String, name: String, port: UInt16, localEndpoints: Int) {
        (self.namespace, self.name, self.port, self.localEndpoints) = (namespace, name, port, localEndpoints)
    }
}

// Translates one Service into nftables map elements and chains, with kube-proxy's behaviour for cluster, external and
// load balancer addresses, node ports, traffic policies, source ranges and affinity. Only Services with affinity,
// source ranges or `externalTrafficPolicy: Local` need their own chains. Reserved addresses and ports are left out. No
// I/O.
import API
import Network

/// The key of an element in any of the table's maps. Fields that the map does not use are ignored.
package struct MapKey: Hashable, Comparable, Sendable {
    package var map: ServiceMap
    package var address: IPAddress
    package var transport: TransportProtocol
    package var port: UInt16

    package init(map: ServiceMap, address: IPAddress, transport: TransportProtocol, port: UInt16) {
        (self.map, self.address, self.transport, self.port) = (map, address, transport, port)
    }

    package static func < (left: Self, right: Self) -> Bool {
        (left.map.rawValue, left.address, left.transport, left.port)
            < (right.map.rawValue, right.address, right.transport, right.port)
    }

    var bytes: [UInt8] {
        let port = [UInt8(port >> 8), UInt8(port & 0xff), 0, 0]
        let end = [transport.number, 0, 0, 0] + port
        switch map {
        case .services, .silentServices, .guardedServices: return address.bytes + end
        case .nodePorts, .silentNodePorts: return end
        case .clusterAddresses, .announcedAddresses: return address.bytes
        case .hairpins: return address.bytes + address.bytes + end
        }
    }
}

/// The addresses and ports that no Service may capture on this node, in addition to special addresses such as loopback.
package struct ReservedPlaces: Sendable {
    /// Service addresses that the node answers itself.
    package var addresses: Set<IPAddress>
    /// The addresses and ports of the masters and of the node's own listeners.
    package var places: Set<ServiceTarget>
    package var nodePorts: Set<UInt16>

    package init(addresses: Set<IPAddress> = [], places: Set<ServiceTarget> = [], nodePorts: Set<UInt16> = []) {
        self.addresses = addresses
        self.places = places
        self.nodePorts = nodePorts
    }

    /// Whether the address is neither special nor used by a master or by this node.
    func isFree(_ address: IPAddress) -> Bool {
        !address.isSpecial && !addresses.contains(address) && !places.contains { $0.address == address }
    }

    func allows(_ address: IPAddress, _ port: UInt16) -> Bool {
        !address.isSpecial && !addresses.contains(address)
            && !places.contains(ServiceTarget(address: address, port: port))
    }
}

/// This node's settings for the rules of one IP family.
package struct ProxyPlace: Sendable {
    package var node: String
    /// The node's address in this family; nil if it has none.
    package var nodeAddress: IPAddress?
    /// The cluster's pod CIDR, which also determines the IP family of the rules.
    package var podNetwork: CIDR
    package var reserved: ReservedPlaces

    package init(
        node: String, nodeAddress: IPAddress?, podNetwork: CIDR,
        reserved: ReservedPlaces = ReservedPlaces()
    ) {
        self.node = node
        self.nodeAddress = nodeAddress
        self.podNetwork = podNetwork
        self.reserved = reserved
    }

    package var family: IPFamily { podNetwork.family }
}

package struct ServiceRules: Hashable, Sendable {
    package private(set) var chains: [String: [ServiceRule]] = [:]
    /// The names of the sets that implement session affinity.
    package private(set) var clientSets: Set<String> = []
    package private(set) var elements: [MapKey: MapValue] = [:]

    package init() {}

    package init(_ service: ProxyService, _ state: ServiceState, _ place: ProxyPlace) {
        guard place.reserved.allows(service.clusterAddress, 0) else { return }
        for port in service.ports {
            let endpoints = state.endpoints(service.key, port.key)
            add(service, port, EndpointChoice(endpoints, node: place.node, zone: state.zone), place)
        }
    }

    private mutating func add(
        _ service: ProxyService, _ port: ServicePort, _ choice: EndpointChoice, _ place: ProxyPlace
    ) {
        let name = "\(service.namespace)/\(service.name)/\(port.key.transport.rawValue)/\(port.key.name)"
        let transport = port.key.transport
        let (cluster, local) = ("cluster/\(name)", "local/\(name)")
        // Decide which chains the port needs. A plain Service uses only the shared chains; session affinity and the
        // external policy `Local` need chains of its own.
        let external = externalAddresses(service, port, place)
        let nodePort = place.reserved.nodePorts.contains(port.nodePort) ? 0 : port.nodePort
        let isExternal = !external.isEmpty || nodePort != 0
        let hasAffinity = service.affinitySeconds > 0
        let needsChain = isExternal && (hasAffinity || service.keepsExternalLocal)
        if needsChain || (hasAffinity && !service.keepsInternalLocal) {
            addChain(cluster, name, choice.cluster, service, transport)
        }
        if (needsChain && service.keepsExternalLocal) || (hasAffinity && service.keepsInternalLocal) {
            addChain(local, name, choice.local, service, transport)
        }
        for endpoint in choice.cluster + choice.local where endpoint.isLocal {
            set(.hairpins, endpoint.target.address, transport, endpoint.target.port, .member)
        }
        set(.clusterAddresses, service.clusterAddress, .tcp, 0, .member)
        for address in service.announcedAddresses where place.reserved.isFree(address) {
            set(.announcedAddresses, address, .tcp, 0, .member)
        }
        // Add the element for the cluster IP, then those for external traffic.
        let inner = service.keepsInternalLocal ? choice.local : choice.cluster
        if inner.isEmpty {
            set(.silentServices, service.clusterAddress, transport, port.port, Self.silence(choice))
        } else {
            let chain = service.keepsInternalLocal ? local : cluster
            set(
                .services, service.clusterAddress, transport, port.port,
                hasAffinity ? .verdict(.goto(chain)) : .spread(inner.map(\.target), .cluster))
        }
        guard isExternal else { return }
        let outer = needsChain ? "external/\(name)" : nil
        if let outer { chains[outer] = externalRules(service, choice, cluster, local, place) }
        addExternal(external, nodePort, port, outer, service, choice)
        guardBalancer(service, port, "sources/\(name)", place)
    }

    private mutating func set(
        _ map: ServiceMap, _ address: IPAddress, _ transport: TransportProtocol, _ port: UInt16,
        _ value: MapValue
    ) {
        elements[MapKey(map: map, address: address, transport: transport, port: port)] = value
    }

    /// The verdict when this node has no usable endpoint: drop if other nodes have one, and otherwise reject.
    private static func silence(_ choice: EndpointChoice) -> MapValue {
        .verdict(choice.isServedSomewhere ? .drop : .goto(ServiceTable.refuse))
    }

    /// Returns the same rules with each endpoint at the index that it has in `old` where possible, which minimizes
    /// updates.
    func placed(like old: Self) -> Self {
        var rules = self
        for (key, value) in elements {
            guard case .spread(let targets, let front) = value, case .spread(let before, _)? = old.elements[key],
                targets != before
            else { continue }
            rules.elements[key] = .spread(targets.placed(like: before), front)
        }
        return rules
    }

    private func externalAddresses(
        _ service: ProxyService, _ port: ServicePort, _ place: ProxyPlace
    ) -> [IPAddress] {
        Set(service.externalAddresses + service.balancerAddresses).sorted().filter {
            place.reserved.allows($0, port.port)
        }
    }

    /// Returns the rules for external traffic. With the policy `Local`, external clients keep their address and reach
    /// only local endpoints. Pods and the node itself reach any endpoint, as they would through the load balancer.
    private func externalRules(
        _ service: ProxyService, _ choice: EndpointChoice, _ cluster: String, _ local: String, _ place: ProxyPlace
    ) -> [ServiceRule] {
        guard service.keepsExternalLocal else {
            return choice.cluster.isEmpty ? [] : [.masquerade(.anywhere), .follow(cluster, .anywhere)]
        }
        var rules: [ServiceRule] = []
        if !choice.cluster.isEmpty {
            rules = [.follow(cluster, .within(place.podNetwork)), .masquerade(.node), .follow(cluster, .node)]
        }
        if !choice.local.isEmpty { rules.append(.follow(local, .anywhere)) }
        return rules
    }

    /// Adds the map elements for a port's external addresses and node port. `chain` is the Service's own chain for
    /// external traffic, or nil if a shared chain is enough.
    private mutating func addExternal(
        _ addresses: [IPAddress], _ nodePort: UInt16, _ port: ServicePort, _ chain: String?,
        _ service: ProxyService, _ choice: EndpointChoice
    ) {
        let transport = port.key.transport
        let isServed = !(service.keepsExternalLocal ? choice.local : choice.cluster).isEmpty
        let hasWay = chain == nil ? isServed : choice.isServedSomewhere
        let targets = choice.cluster.map(\.target)
        func way(_ front: SpreadChain.Front) -> MapValue {
            chain.map { .verdict(.goto($0)) } ?? .spread(targets, front)
        }
        for address in addresses {
            if hasWay { set(.services, address, transport, port.port, way(.external)) }
            if !isServed { set(.silentServices, address, transport, port.port, Self.silence(choice)) }
        }
        guard nodePort != 0 else { return }
        let none = service.clusterAddress.family.zero
        if hasWay { set(.nodePorts, none, transport, nodePort, way(.nodePort)) }
        if !isServed { set(.silentNodePorts, none, transport, nodePort, Self.silence(choice)) }
    }

    /// Adds a chain that enforces `loadBalancerSourceRanges` on the load balancer's addresses.
    private mutating func guardBalancer(
        _ service: ProxyService, _ port: ServicePort, _ chain: String, _ place: ProxyPlace
    ) {
        let addresses = service.balancerAddresses.filter { place.reserved.allows($0, port.port) }
        guard !service.sourceRanges.isEmpty, !addresses.isEmpty else { return }
        var rules = service.sourceRanges.map { ServiceRule.leave(.within($0)) }
        // If the node is allowed, allow the load balancer's addresses too. A node that holds such an address also uses
        // it as the source when it connects to the load balancer.
        if let own = place.nodeAddress, service.sourceRanges.contains(where: { $0.contains(own) }) {
            rules += addresses.map {
                .leave(.within(CIDR($0)))
            }
        }
        chains[chain] = rules + [.drop]
        for address in addresses {
            set(.guardedServices, address, port.key.transport, port.port, .verdict(.goto(chain)))
        }
    }

    /// Adds a chain that forwards each new connection to a random endpoint or, with session affinity, to the endpoint
    /// that the client used before.
    private mutating func addChain(
        _ chain: String, _ name: String, _ endpoints: [ProxyEndpoint], _ service: ProxyService,
        _ transport: TransportProtocol
    ) {
        guard !endpoints.isEmpty else { return }
        guard service.affinitySeconds > 0 else {
            chains[chain] = [.spread(transport, endpoints.map(\.target))]
            return
        }
        var (returning, all): ([ServiceRule], [String]) = ([], [])
        for target in endpoints.map(\.target) {
            // Replace the colons of IPv6 addresses, which nftables does not allow in names.
            let address = String(target.address.description.map { $0 == ":" ? "." : $0 })
            let place = "\(name)/\(address)/\(target.port)"
            let (set, own) = ("clients/\(place)", "endpoint/\(place)")
            clientSets.insert(set)
            chains[own] = [.remember(set: set, seconds: service.affinitySeconds), .spread(transport, [target])]
            returning.append(.returning(set: set, chain: own))
            all.append(own)
        }
        chains[chain] = returning + [.choose(all)]
    }
}

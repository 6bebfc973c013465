// Translates one Service into nftables map elements and chains, with kube-proxy's behaviour for cluster, external and
// load balancer addresses, node ports, traffic policies, source ranges and affinity. Only Services with affinity,
// source ranges or `externalTrafficPolicy: Local` need their own chains. Reserved addresses and ports are left out. No
// I/O.
import API
import KernelNetwork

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
        // Each part of a key is padded to 4 bytes.
        let port = [UInt8(port >> 8), UInt8(port & 0xff), 0, 0]
        let protocolAndPort = [transport.number, 0, 0, 0] + port
        switch map {
        case .services, .noEndpointServices, .sourceRestrictedServices: return address.bytes + protocolAndPort
        case .nodePorts, .noEndpointNodePorts: return protocolAndPort
        case .clusterAddresses, .announcedAddresses: return address.bytes
        case .hairpins: return address.bytes + address.bytes + protocolAndPort
        }
    }
}

/// The addresses and ports that no Service may capture on this node, in addition to special addresses such as loopback.
package struct ReservedAddresses: Sendable {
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

    /// Whether the address is neither special nor used by a master or by this node, on any port.
    func isUnreserved(_ address: IPAddress) -> Bool {
        !address.isSpecial && !addresses.contains(address) && !places.contains { $0.address == address }
    }

    /// Whether a Service may use this address and port. Unlike `isUnreserved`, it accepts the other ports of an address
    /// in `places`.
    func allows(_ address: IPAddress, _ port: UInt16) -> Bool {
        !address.isSpecial && !addresses.contains(address)
            && !places.contains(ServiceTarget(address: address, port: port))
    }
}

/// This node's settings for the rules of one IP family.
package struct ProxySettings: Sendable {
    package var node: String
    /// The node's address in this family; nil if it has none.
    package var nodeAddress: IPAddress?
    /// The cluster's pod CIDR, which also determines the IP family of the rules.
    package var podNetwork: CIDR
    package var reserved: ReservedAddresses

    package init(
        node: String, nodeAddress: IPAddress?, podNetwork: CIDR,
        reserved: ReservedAddresses = ReservedAddresses()
    ) {
        self.node = node
        self.nodeAddress = nodeAddress
        self.podNetwork = podNetwork
        self.reserved = reserved
    }

    package var family: IPFamily { podNetwork.family }
}

/// The chains, sets and map elements of one Service.
package struct ServiceRules: Hashable, Sendable {
    package private(set) var chains: [String: [ServiceRule]] = [:]
    /// The names of the sets that implement session affinity.
    package private(set) var affinitySets: Set<String> = []
    package private(set) var elements: [MapKey: MapValue] = [:]

    package init() {}

    package init(_ service: ProxyService, _ state: ServiceState, _ settings: ProxySettings) {
        // The port 0 matches no entry of `places`, so only the address is checked.
        guard settings.reserved.allows(service.clusterAddress, 0) else { return }
        for port in service.ports {
            let endpoints = state.endpoints(service.key, port.key)
            let choice = EndpointChoice(endpoints, node: settings.node, zone: state.zone)
            var avoided: [ServiceTarget]?
            if service.affinitySeconds > 0, state.wasAvoided(service.key) {
                let published = state.publishedEndpoints(service.key, port.key)
                let used = Set(choice.cluster.map(\.target))
                avoided = EndpointChoice(published, node: settings.node, zone: state.zone).cluster.map(\.target)
                    .filter { !used.contains($0) }
            }
            add(service, port, choice, avoided: avoided, settings)
        }
    }

    /// `avoided` is explained at `addChain`.
    private mutating func add(
        _ service: ProxyService, _ port: ServicePort, _ choice: EndpointChoice, avoided: [ServiceTarget]?,
        _ settings: ProxySettings
    ) {
        let name = "\(service.namespace)/\(service.name)/\(port.key.transport.rawValue)/\(port.key.name)"
        let transport = port.key.transport
        // The names of the port's own chains. `choice.cluster` has the endpoints for the traffic policy `Cluster`, and
        // `choice.local` those for `Local`.
        let (cluster, local) = ("cluster/\(name)", "local/\(name)")
        // Decide which chains the port needs. A plain Service uses only the shared chains; session affinity and the
        // external policy `Local` need chains of its own.
        let external = externalAddresses(service, port, settings)
        // 0 means that there is no node port.
        let nodePort = settings.reserved.nodePorts.contains(port.nodePort) ? 0 : port.nodePort
        let hasExternalAccess = !external.isEmpty || nodePort != 0
        let hasAffinity = service.affinitySeconds > 0
        let needsChain = hasExternalAccess && (hasAffinity || service.isExternalPolicyLocal)
        if needsChain || (hasAffinity && !service.isInternalPolicyLocal) {
            addChain(cluster, name, choice.cluster, avoided: avoided, service, transport)
        }
        if (needsChain && service.isExternalPolicyLocal) || (hasAffinity && service.isInternalPolicyLocal) {
            addChain(local, name, choice.local, avoided: nil, service, transport)
        }
        // `hairpins` lists this node's endpoints, whose connections to themselves must be masqueraded.
        for endpoint in choice.cluster + choice.local where endpoint.isLocal {
            set(.hairpins, endpoint.target.address, transport, endpoint.target.port, .member)
        }
        // These two sets are keyed by address only, so the protocol and port are placeholders.
        set(.clusterAddresses, service.clusterAddress, .tcp, 0, .member)
        for address in service.announcedAddresses where settings.reserved.isUnreserved(address) {
            set(.announcedAddresses, address, .tcp, 0, .member)
        }
        // Add the element for the cluster IP, then those for external traffic.
        let internalEndpoints = service.isInternalPolicyLocal ? choice.local : choice.cluster
        if internalEndpoints.isEmpty {
            set(.noEndpointServices, service.clusterAddress, transport, port.port, Self.noEndpointVerdict(choice))
        } else {
            let chain = service.isInternalPolicyLocal ? local : cluster
            set(
                .services, service.clusterAddress, transport, port.port,
                hasAffinity ? .verdict(.goto(chain)) : .spread(internalEndpoints.map(\.target), .cluster))
        }
        guard hasExternalAccess else { return }
        let externalChain = needsChain ? "external/\(name)" : nil
        if let externalChain { chains[externalChain] = externalRules(service, choice, cluster, local, settings) }
        addExternal(external, nodePort, port, externalChain, service, choice)
        addSourceRangeChain(service, port, "sources/\(name)", settings)
    }

    private mutating func set(
        _ map: ServiceMap, _ address: IPAddress, _ transport: TransportProtocol, _ port: UInt16,
        _ value: MapValue
    ) {
        elements[MapKey(map: map, address: address, transport: transport, port: port)] = value
    }

    /// The verdict when this node has no usable endpoint: drop if other nodes have one, and otherwise reject.
    private static func noEndpointVerdict(_ choice: EndpointChoice) -> MapValue {
        .verdict(choice.hasEndpointOnAnyNode ? .drop : .goto(ServiceTable.refuse))
    }

    /// Returns the same rules with each endpoint at the index that it has in `old` where possible, which minimizes
    /// updates.
    func reordered(like old: Self) -> Self {
        var rules = self
        for (key, value) in elements {
            guard case .spread(let targets, let frontend) = value, case .spread(let before, _)? = old.elements[key],
                targets != before
            else { continue }
            rules.elements[key] = .spread(targets.reordered(like: before), frontend)
        }
        return rules
    }

    private func externalAddresses(
        _ service: ProxyService, _ port: ServicePort, _ settings: ProxySettings
    ) -> [IPAddress] {
        Set(service.externalAddresses + service.loadBalancerAddresses).sorted().filter {
            settings.reserved.allows($0, port.port)
        }
    }

    /// Returns the rules for external traffic. With the policy `Local`, external clients keep their address and reach
    /// only local endpoints. Pods and the node itself reach any endpoint, as they would through the load balancer.
    private func externalRules(
        _ service: ProxyService, _ choice: EndpointChoice, _ cluster: String, _ local: String, _ settings: ProxySettings
    ) -> [ServiceRule] {
        guard service.isExternalPolicyLocal else {
            return choice.cluster.isEmpty ? [] : [.masquerade(.anywhere), .follow(cluster, .anywhere)]
        }
        var rules: [ServiceRule] = []
        if !choice.cluster.isEmpty {
            rules = [.follow(cluster, .within(settings.podNetwork)), .masquerade(.node), .follow(cluster, .node)]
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
        let isServed = !(service.isExternalPolicyLocal ? choice.local : choice.cluster).isEmpty
        // With its own chain, pods and the node can reach remote endpoints even if none is local.
        let isForwarded = chain == nil ? isServed : choice.hasEndpointOnAnyNode
        let targets = choice.cluster.map(\.target)
        func forwarding(_ frontend: SpreadChain.Frontend) -> MapValue {
            chain.map { .verdict(.goto($0)) } ?? .spread(targets, frontend)
        }
        // A key can get both elements. The `noEndpoint` map then stops the packets that the chain does not forward.
        for address in addresses {
            if isForwarded { set(.services, address, transport, port.port, forwarding(.external)) }
            if !isServed { set(.noEndpointServices, address, transport, port.port, Self.noEndpointVerdict(choice)) }
        }
        guard nodePort != 0 else { return }
        let unusedAddress = service.clusterAddress.family.zero
        if isForwarded { set(.nodePorts, unusedAddress, transport, nodePort, forwarding(.nodePort)) }
        if !isServed { set(.noEndpointNodePorts, unusedAddress, transport, nodePort, Self.noEndpointVerdict(choice)) }
    }

    /// Adds a chain that enforces `loadBalancerSourceRanges` on the load balancer's addresses.
    private mutating func addSourceRangeChain(
        _ service: ProxyService, _ port: ServicePort, _ chain: String, _ settings: ProxySettings
    ) {
        let addresses = service.loadBalancerAddresses.filter { settings.reserved.allows($0, port.port) }
        guard !service.sourceRanges.isEmpty, !addresses.isEmpty else { return }
        var rules = service.sourceRanges.map { ServiceRule.returnFromChain(.within($0)) }
        // If the node is allowed, allow the load balancer's addresses too. A node that holds such an address also uses
        // it as the source when it connects to the load balancer.
        if let nodeAddress = settings.nodeAddress, service.sourceRanges.contains(where: { $0.contains(nodeAddress) }) {
            rules += addresses.map {
                .returnFromChain(.within(CIDR($0)))
            }
        }
        chains[chain] = rules + [.drop]
        for address in addresses {
            set(.sourceRestrictedServices, address, port.key.transport, port.port, .verdict(.goto(chain)))
        }
    }

    /// Adds a chain that forwards each new connection to a random endpoint or, with session affinity, to the endpoint
    /// that the client used before. `name` identifies the Service port.
    ///
    /// The clients of an `avoided` endpoint stay in its set, and are meanwhile the guests of another endpoint. So they
    /// return to their endpoint with its machine, and stay with the other one if theirs is removed. With nil, no
    /// endpoint was ever avoided, and the sets for guests are not needed.
    private mutating func addChain(
        _ chain: String, _ name: String, _ endpoints: [ProxyEndpoint], avoided: [ServiceTarget]?,
        _ service: ProxyService, _ transport: TransportProtocol
    ) {
        let (targets, seconds) = (endpoints.map(\.target), service.affinitySeconds)
        guard !targets.isEmpty else { return }
        guard seconds > 0 else {
            chains[chain] = [.spread(transport, targets)]
            return
        }
        func named(_ kind: String, _ target: ServiceTarget) -> String {
            // Replace the colons of IPv6 addresses, which nftables does not allow in names.
            "\(kind)/\(name)/\(String(target.address.description.map { $0 == ":" ? "." : $0 }))/\(target.port)"
        }
        func matches(_ set: String, _ chain: String, of targets: [ServiceTarget]) -> [ServiceRule] {
            targets.map { .matchAffinity(set: named(set, $0), chain: named(chain, $0)) }
        }
        func addRemembering(_ chain: String, _ set: String, _ target: ServiceTarget, then rule: ServiceRule) {
            affinitySets.insert(named(set, target))
            chains[named(chain, target)] = [.remember(set: named(set, target), seconds: seconds), rule]
        }
        for target in targets { addRemembering("endpoint", "clients", target, then: .spread(transport, [target])) }
        var rules = matches("clients", "endpoint", of: targets)
        if let avoided {
            let detour = "detour/\(name)"
            for target in targets { addRemembering("stand-in", "guests", target, then: .spread(transport, [target])) }
            for target in avoided { addRemembering("endpoint", "clients", target, then: .follow(detour, .anywhere)) }
            chains[detour] =
                matches("guests", "stand-in", of: targets) + [.choose(targets.map { named("stand-in", $0) })]
            rules += matches("clients", "endpoint", of: avoided) + matches("guests", "endpoint", of: targets)
        }
        chains[chain] = rules + [.choose(targets.map { named("endpoint", $0) })]
    }
}

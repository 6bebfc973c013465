// The static part of the proxy's nftables table: the entry chains, the maps from Service addresses to chains, and
// masquerading. Hook priorities match kube-proxy's, so that other programs' tables see packets in the state that they
// expect.
import API
import CLinux
import KernelNetwork

/// The table's maps and sets that hold per-Service elements.
package enum ServiceMap: String, CaseIterable, Sendable {
    case services, nodePorts = "node-ports"
    /// The Service ports without usable endpoints. Packets to them are rejected or dropped.
    case noEndpointServices = "silent-services", noEndpointNodePorts = "silent-node-ports"
    /// The load balancer addresses that have `loadBalancerSourceRanges`.
    case sourceRestrictedServices = "guarded-services"
    case clusterAddresses = "cluster-addresses"
    /// The load balancer addresses that workers announce.
    case announcedAddresses = "announced-addresses"
    /// The endpoints on this node. A connection from such an endpoint to itself is masqueraded.
    case hairpins

    var declaration: SetDeclaration {
        switch self {
        case .services, .noEndpointServices, .sourceRestrictedServices:
            SetDeclaration(name: rawValue, key: [.address, .transport, .port], value: .verdict)
        case .nodePorts, .noEndpointNodePorts: SetDeclaration(name: rawValue, key: [.transport, .port], value: .verdict)
        case .clusterAddresses, .announcedAddresses: SetDeclaration(name: rawValue, key: [.address])
        case .hairpins: SetDeclaration(name: rawValue, key: [.address, .address, .transport, .port])
        }
    }
}

package struct ServiceTable: Sendable {
    package static let name = "tern-proxy"
    /// The name of the chain that rejects a packet.
    static let refuse = "refuse"

    var podNetwork: CIDR
    /// Addresses of Services that the node answers itself, of the same family.
    var localAddresses: [IPAddress]

    package init(podNetwork: CIDR, localAddresses: [IPAddress]) {
        self.podNetwork = podNetwork
        self.localAddresses = localAddresses.filter { $0.family == podNetwork.family }.sorted()
    }

    /// Replaces the table with one that has no Services. The caller adds them to the same transaction.
    func write(_ batch: inout RuleBatch) {
        // Add the table before deleting it, so that the deletion cannot fail.
        batch.addTable()
        batch.deleteTable()
        batch.addTable()
        for map in ServiceMap.allCases { batch.addSet(map.declaration) }
        for map in EndpointMap.allCases { batch.addSet(map.declaration) }
        for chain in ["find-service", Self.refuse, "find-silent", "find-silent-node-port", "check-address"] {
            batch.addChain(chain)
        }
        writeServices(&batch)
        writeRefusals(&batch)
        writeHooks(&batch)
    }

    /// Matches the conntrack state `new` (bit value 8).
    private static let isNew: [RuleExpression] = matchStates(8)
    /// Matches the conntrack state `invalid` (bit value 1).
    private static let isInvalid: [RuleExpression] = matchStates(1)
    /// Matches the conntrack status `dnat` (`IPS_DST_NAT`, 0x20).
    private static let isDNATed: [RuleExpression] = [
        .loadConnectionStatus, .bits(mask: RuleExpression.hostOrderBytes(0x20), xor: RuleExpression.hostOrderBytes(0)),
        .compare(RuleExpression.hostOrderBytes(0), isEqual: false)
    ]
    private static func matchStates(_ bits: UInt32) -> [RuleExpression] {
        [
            .loadConnectionState,
            .bits(mask: RuleExpression.hostOrderBytes(bits), xor: RuleExpression.hostOrderBytes(0)),
            .compare(RuleExpression.hostOrderBytes(0), isEqual: false)
        ]
    }
    /// Loads the destination as the key `address . protocol . port`.
    static let loadServiceKey: [RuleExpression] = [
        .load(.destination), .loadProtocol(.atOffset(addresses: 1)),
        .load(.destinationPort, .atOffset(addresses: 1, words: 1))
    ]
    /// Loads the destination as the key `protocol . port`.
    static let loadNodePortKey: [RuleExpression] = [.loadProtocol(), .load(.destinationPort, .atOffset(words: 1))]

    /// Writes the chain that looks up Services. It first returns for loopback and link-local addresses and for those
    /// that the node answers itself, so that no Service can capture them.
    private func writeServices(_ batch: inout RuleBatch) {
        let chain = "find-service"
        for range in [batch.family.loopback, batch.family.linkLocal] {
            batch.addRule(chain, ServiceRule.match(.destination, range, isInside: true), [.verdict(.returnFromChain)])
        }
        for address in localAddresses {
            batch.addRule(chain, [.load(.destination), .compare(address.bytes), .verdict(.returnFromChain)])
        }
        batch.addRule(
            chain,
            // Masquerade connections to a cluster IP that do not come from a pod.
            [.load(.destination), .lookup(ServiceMap.clusterAddresses.rawValue)],
            ServiceRule.match(.source, podNetwork, isInside: false), ServiceRule.mark)
        batch.addRule(chain, Self.loadServiceKey, [.lookup(ServiceMap.services.rawValue, map: .verdict)])
        batch.addRule(
            chain,
            [.loadAddressType(of: .destination), .compare(RuleExpression.localAddressType)], Self.loadNodePortKey,
            [.lookup(ServiceMap.nodePorts.rawValue, map: .verdict)])
    }

    /// Writes the chains that reject or drop packets to Services without endpoints ("silent" in chain names) and to
    /// unknown ports.
    private func writeRefusals(_ batch: inout RuleBatch) {
        batch.addRule(
            Self.refuse, [.loadProtocol(), .compare([TransportProtocol.tcp.number]), .reject(withReset: true)])
        batch.addRule(Self.refuse, [.reject(withReset: false)])
        batch.addRule(
            "find-silent", Self.loadServiceKey, [.lookup(ServiceMap.noEndpointServices.rawValue, map: .verdict)])
        batch.addRule(
            "find-silent-node-port",
            ServiceRule.match(.destination, batch.family.loopback, isInside: false), Self.loadNodePortKey,
            [.lookup(ServiceMap.noEndpointNodePorts.rawValue, map: .verdict)])
        // Reject packets that still have a Service's address after DNAT: their port is not one of the Service's.
        for addresses in [ServiceMap.clusterAddresses, .announcedAddresses] {
            batch.addRule(
                "check-address",
                [.load(.destination), .lookup(addresses.rawValue), .verdict(.goto(Self.refuse))])
        }
    }

    /// Writes the base chains, which netfilter calls. A lower priority runs earlier, so source ranges (-110) are
    /// checked before DNAT (-100).
    private func writeHooks(_ batch: inout RuleBatch) {
        func hook(_ name: String, _ type: String, _ point: ChainHook.Point, _ priority: Int32) {
            batch.addChain(name, hook: ChainHook(type: type, point: point, priority: priority))
        }
        let sourceCheckHooks: [(String, ChainHook.Point)] = [
            ("check-source", .prerouting), ("check-own-source", .output)
        ]
        for (chain, point) in sourceCheckHooks {
            hook(chain, "filter", point, -110)
            batch.addRule(
                chain, Self.isNew, Self.loadServiceKey,
                [.lookup(ServiceMap.sourceRestrictedServices.rawValue, map: .verdict)])
        }
        hook("nat-prerouting", "nat", .prerouting, -100)
        batch.addRule("nat-prerouting", [.verdict(.jump("find-service"))])
        hook("nat-output", "nat", .output, -100)
        batch.addRule("nat-output", [.verdict(.jump("find-service"))])
        hook("filter-input", "filter", .input, 0)
        hook("filter-forward", "filter", .forward, 0)
        hook("filter-output", "filter", .output, 0)
        // Drop packets that conntrack marks as invalid. Their NAT is not reversed, so a pod would answer with a reset.
        batch.addRule(
            "filter-forward",
            ServiceRule.match(.destination, podNetwork, isInside: true), Self.isInvalid, [.verdict(.drop)])
        batch.addRule("filter-input", Self.isNew, [.verdict(.jump("find-silent-node-port"))])
        for chain in ["filter-input", "filter-forward", "filter-output"] {
            batch.addRule(chain, Self.isNew, [.verdict(.jump("find-silent"))])
        }
        for chain in ["filter-forward", "filter-output"] {
            batch.addRule(chain, Self.isNew, [.verdict(.jump("check-address"))])
        }
        hook("nat-postrouting", "nat", .postrouting, 100)
        writeMasquerading(&batch)
    }

    /// Masquerades packets that carry the masquerade mark, and connections from a local endpoint to itself (hairpin).
    private func writeMasquerading(_ batch: inout RuleBatch) {
        let mark = RuleExpression.hostOrderBytes(ServiceRule.masqueradeMark)
        let zero = RuleExpression.hostOrderBytes(0)
        batch.addRule(
            "nat-postrouting",
            [
                // If the mark's bit is set, clear it and masquerade.
                .loadMark, .bits(mask: mark, xor: zero), .compare(zero, isEqual: false), .loadMark,
                .bits(mask: RuleExpression.hostOrderBytes(~0), xor: mark), .storeMark, .masquerade
            ])
        batch.addRule(
            "nat-postrouting",
            Self.isDNATed,
            [
                // The key is `source . destination . protocol . port`. In `hairpins`, both addresses are the
                // endpoint's.
                .load(.source), .load(.destination, .atOffset(addresses: 1)), .loadProtocol(.atOffset(addresses: 2)),
                .load(.destinationPort, .atOffset(addresses: 2, words: 1)),
                .lookup(ServiceMap.hairpins.rawValue), .masquerade
            ])
    }
}

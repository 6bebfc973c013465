// The nftables chains that balance connections over endpoints. All Services with the same number of endpoints share one
// chain, and the endpoints are stored in maps. This makes updates cheap: nftables revalidates all chains when a rule or
// a verdict changes, but not when an address in a map does.
import API
import CLinux
import KernelNetwork

package struct SpreadChain: Hashable, Comparable, Sendable {
    /// The kind of address at which a connection arrived. Connections to external addresses and node ports are
    /// masqueraded, so that the endpoint's replies return through this node.
    package enum Frontend: String, Sendable { case cluster, external, nodePort = "node-port" }

    package var frontend: Frontend
    /// The number of endpoints; at least 1.
    package var count: Int

    package static func < (left: Self, right: Self) -> Bool {
        (left.frontend.rawValue, left.count) < (right.frontend.rawValue, right.count)
    }

    package var name: String { "\(frontend.rawValue)-endpoints-\(count)" }

    /// Writes the chain's rules. The first picks a random index among the endpoints. The second falls back to index 0,
    /// which always exists: the chain and the endpoint are looked up separately, so a packet can pick an index that an
    /// update has just removed.
    func write(_ batch: inout RuleBatch) {
        // `ServiceRule.mark` marks the packet for masquerading.
        if frontend != .cluster { batch.addRule(name, ServiceRule.mark) }
        for choices in count > 1 ? [count, 1] : [1] {
            batch.addRule(name, frontend == .nodePort ? Self.nodePortRule(choices) : Self.serviceRule(choices))
        }
    }

    /// Looks up `address . protocol . port . index`, with a random index below `choices`, and applies DNAT to the
    /// result. `atOffset` is a field's position in the key or result; a word has 4 bytes.
    private static func serviceRule(_ choices: Int) -> [RuleExpression] {
        ServiceTable.loadServiceKey + [
            .random(below: UInt32(choices), .atOffset(addresses: 1, words: 2)),
            .lookup(EndpointMap.services.rawValue, map: .value),
            .dnat(port: .atOffset(addresses: 1), isPortSpecified: false)
        ]
    }

    /// Like `serviceRule`, with the key `protocol . port . index`.
    private static func nodePortRule(_ choices: Int) -> [RuleExpression] {
        ServiceTable.loadNodePortKey + [
            .random(below: UInt32(choices), .atOffset(words: 2)),
            .lookup(EndpointMap.nodePorts.rawValue, map: .value),
            .dnat(port: .atOffset(addresses: 1), isPortSpecified: false)
        ]
    }
}

/// The maps from a Service's key plus an index to an endpoint.
enum EndpointMap: String, CaseIterable, Sendable {
    case services = "endpoints", nodePorts = "node-port-endpoints"

    /// The endpoint map for keys of the map `frontend`.
    init(_ frontend: ServiceMap) { self = frontend == .nodePorts ? .nodePorts : .services }

    var declaration: SetDeclaration {
        let key: [KeyPart] = self == .services ? [.address, .transport, .port] : [.transport, .port]
        return SetDeclaration(name: rawValue, key: key + [.endpointIndex], value: .addressAndPort)
    }
}

extension [ServiceTarget] {
    /// The endpoints, reordered so that those in `old` keep their index where possible. Only the others then change in
    /// the kernel's map. The list must have no duplicates.
    package func reordered(like old: [ServiceTarget]) -> [ServiceTarget] {
        let (present, before) = (Set(self), Set(old))
        // The old list, with a gap where an endpoint was removed. New endpoints, and those beyond the new length, fill
        // the gaps.
        let kept = old.map { present.contains($0) ? $0 : nil }
        var unplaced = filter { !before.contains($0) } + kept.dropFirst(count).compactMap(\.self)
        var placed: [ServiceTarget] = []
        for target in kept.prefix(count) { placed.append(target ?? unplaced.removeLast()) }
        return placed + unplaced
    }
}

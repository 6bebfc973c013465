// The nftables chains that balance connections over endpoints. All Services with the same number of endpoints share one
// chain, and the endpoints are stored in maps. This makes updates cheap: nftables revalidates all chains when a rule or
// a verdict changes, but not when an address in a map does.
import API
import CLinux
import Network

package struct SpreadChain: Hashable, Comparable, Sendable {
    /// The kind of address at which a connection arrived. Connections to external addresses and node ports are
    /// masqueraded, so that the endpoint's replies return through this node.
    package enum Front: String, Sendable { case cluster, external, nodePort = "node-port" }

    package var front: Front
    /// The number of endpoints; at least 1.
    package var count: Int

    package static func < (left: Self, right: Self) -> Bool {
        (left.front.rawValue, left.count) < (right.front.rawValue, right.count)
    }

    package var name: String { "\(front.rawValue)-endpoints-\(count)" }

    /// Writes the chain's rules. The first picks a random index among the endpoints. The second falls back to index 0,
    /// which always exists: the chain and the endpoint are looked up separately, so a packet can pick an index that an
    /// update has just removed.
    func write(_ batch: inout RuleBatch) {
        if front != .cluster { batch.addRule(name, ServiceRule.mark) }
        for choices in count > 1 ? [count, 1] : [1] {
            batch.addRule(name, front == .nodePort ? Self.nodePort(choices) : Self.service(choices))
        }
    }

    private static func service(_ choices: Int) -> [RuleExpression] {
        ServiceTable.service + [
            .random(below: UInt32(choices), .behind(addresses: 1, words: 2)),
            .lookup(EndpointMap.services.rawValue, map: .value),
            .translate(port: .behind(addresses: 1), isRange: false)
        ]
    }

    private static func nodePort(_ choices: Int) -> [RuleExpression] {
        ServiceTable.port + [
            .random(below: UInt32(choices), .behind(words: 2)),
            .lookup(EndpointMap.nodePorts.rawValue, map: .value),
            .translate(port: .behind(addresses: 1), isRange: false)
        ]
    }
}

/// The maps from a Service's key plus an index to an endpoint.
enum EndpointMap: String, CaseIterable, Sendable {
    case services = "endpoints", nodePorts = "node-port-endpoints"

    /// The endpoint map for keys of the map `front`.
    init(_ front: ServiceMap) { self = front == .nodePorts ? .nodePorts : .services }

    var declaration: SetDeclaration {
        let key: [KeyPart] = self == .services ? [.address, .transport, .port] : [.transport, .port]
        return SetDeclaration(name: rawValue, key: key + [.count], value: .addressAndPort)
    }
}

extension [ServiceTarget] {
    /// The endpoints, reordered so that those in `old` keep their index where possible. Only the others then change in
    /// the kernel's map. The list must have no duplicates.
    package func placed(like old: [ServiceTarget]) -> [ServiceTarget] {
        let (present, before) = (Set(self), Set(old))
        let kept = old.map { present.contains($0) ? $0 : nil }
        var moving = filter { !before.contains($0) } + kept.dropFirst(count).compactMap(\.self)
        var placed: [ServiceTarget] = []
        for target in kept.prefix(count) { placed.append(target ?? moving.removeLast()) }
        return placed + moving
    }
}

// The few kinds of rules in a Service's nftables chains, as comparable values. The proxy compares them to find changed
// chains.
import API
import CLinux
import KernelNetwork

/// An address and port to which packets are forwarded.
package struct ServiceTarget: Hashable, Comparable, Sendable, CustomStringConvertible {
    package var address: IPAddress
    package var port: UInt16

    package init(address: IPAddress, port: UInt16) {
        self.address = address
        self.port = port
    }

    package static func < (left: Self, right: Self) -> Bool { (left.address, left.port) < (right.address, right.port) }
    package var description: String { "\(address.host):\(port)" }

    var portBytes: [UInt8] { [UInt8(port >> 8), UInt8(port & 0xff)] }
    /// The target, encoded as the value of an nftables map. The port is padded to 4 bytes.
    var bytes: [UInt8] { address.bytes + portBytes + [0, 0] }
}

/// A condition on a packet's source address.
package enum PacketSource: Hashable, Sendable {
    case anywhere
    /// The source is one of the node's own addresses.
    case node
    case within(CIDR)
    case outside(CIDR)
}

package enum ServiceRule: Hashable, Sendable {
    /// Marks the packet for masquerading, so that the endpoint's replies return through this node.
    case masquerade(PacketSource)
    /// Continues in the named chain (`goto`).
    case follow(String, PacketSource)
    /// Returns from this chain.
    case returnFromChain(PacketSource)
    case drop
    /// Forwards each new connection to one of these endpoints, chosen at random (DNAT).
    case spread(TransportProtocol, [ServiceTarget])
    /// Implements session affinity: if the client's address is in `set`, continues in `chain`.
    case matchAffinity(set: String, chain: String)
    /// Continues in one of these chains, chosen at random.
    case choose([String])
    /// Adds the client's address to a session affinity set for `seconds`.
    case remember(set: String, seconds: UInt32)

    /// The bit of the packet mark that requests masquerading. It is the same bit as kube-proxy's.
    static let masqueradeMark: UInt32 = 0x4000

    /// Appends this rule to `chain`. `.spread` and `.choose` may become several kernel rules.
    func write(to chain: String, _ batch: inout RuleBatch) {
        switch self {
        case .masquerade(let source):
            batch.addRule(chain, Self.match(source), Self.mark)
        case .follow(let target, let source):
            batch.addRule(chain, Self.match(source), [.verdict(.goto(target))])
        case .returnFromChain(let source): batch.addRule(chain, Self.match(source), [.verdict(.returnFromChain)])
        case .drop: batch.addRule(chain, [.verdict(.drop)])
        case .spread(let transport, let targets): Self.writeSpread(transport, targets, chain, &batch)
        case .matchAffinity(let set, let target):
            batch.addRule(chain, [.load(.source), .lookup(set), .verdict(.goto(target))])
        case .choose(let chains): Self.writeChoice(chains, chain, &batch)
        case .remember(let set, let seconds):
            batch.addRule(chain, [.load(.source), .remember(in: set, milliseconds: UInt64(seconds) * 1000)])
        }
    }

    /// Sets `masqueradeMark` in the packet mark.
    static let mark: [RuleExpression] = [
        .loadMark,
        .bits(
            mask: RuleExpression.hostOrderBytes(~masqueradeMark), xor: RuleExpression.hostOrderBytes(masqueradeMark)),
        .storeMark
    ]

    private static func match(_ source: PacketSource) -> [RuleExpression] {
        switch source {
        case .anywhere: []
        case .node: [.loadAddressType(of: .source), .compare(RuleExpression.localAddressType)]
        case .within(let range): match(.source, range, isInside: true)
        case .outside(let range): match(.source, range, isInside: false)
        }
    }

    /// A condition that the address in `field` is inside `range` or, without `isInside`, outside it.
    static func match(_ field: RuleExpression.Field, _ range: CIDR, isInside: Bool) -> [RuleExpression] {
        [
            .load(field), .bits(mask: range.mask, xor: range.family.zero.bytes),
            .compare(range.address.bytes, isEqual: isInside)
        ]
    }

    /// Up to this many endpoints are chosen by a sequence of rules: the first matches with probability 1/n, the next
    /// with 1/(n-1), and so on. Only longer lists use an anonymous map, because the kernel scans all existing maps
    /// whenever one is added; adding 10,000 takes 20 s.
    package static let rulesMax = 16

    /// A condition that matches with the probability 1/`count`.
    private static func matchRandomly(oneOf count: Int) -> [RuleExpression] {
        count > 1 ? [.random(below: UInt32(count)), .compare(RuleExpression.hostOrderBytes(0))] : []
    }

    private static func writeSpread(
        _ transport: TransportProtocol, _ targets: [ServiceTarget], _ chain: String, _ batch: inout RuleBatch
    ) {
        let isTransport: [RuleExpression] = [.loadProtocol(), .compare([transport.number])]
        if targets.count <= rulesMax {
            for (index, target) in targets.enumerated() {
                batch.addRule(
                    chain, isTransport, matchRandomly(oneOf: targets.count - index),
                    [
                        .value(target.address.bytes, .first), .value(target.portBytes, .second),
                        .dnat(port: .second, isPortSpecified: true)
                    ])
            }
            return
        }
        // The kernel replaces `%d` with a free number.
        let map = SetDeclaration(name: "__map%d", key: [.endpointIndex], value: .addressAndPort, isAnonymous: true)
        let elements = targets.enumerated().map { index, target in
            SetElement(
                key: RuleExpression.hostOrderBytes(UInt32(index)),
                value: .bytes(target.bytes))
        }
        let id = batch.addAnonymousMap(map, elements)
        batch.addRule(
            chain, isTransport,
            [
                .random(below: UInt32(targets.count)), .lookup(map.name, map: .value, id: id),
                // The lookup loaded the address and, directly after it, the port.
                .dnat(port: .atOffset(addresses: 1), isPortSpecified: false)
            ])
    }

    private static func writeChoice(_ chains: [String], _ chain: String, _ batch: inout RuleBatch) {
        if chains.count <= rulesMax {
            for (index, target) in chains.enumerated() {
                batch.addRule(chain, matchRandomly(oneOf: chains.count - index), [.verdict(.goto(target))])
            }
            return
        }
        let map = SetDeclaration(name: "__map%d", key: [.endpointIndex], value: .verdict, isAnonymous: true)
        let elements = chains.enumerated().map { index, target in
            SetElement(key: RuleExpression.hostOrderBytes(UInt32(index)), value: .verdict(.goto(target)))
        }
        let id = batch.addAnonymousMap(map, elements)
        batch.addRule(
            chain, [.random(below: UInt32(chains.count)), .lookup(map.name, map: .verdict, id: id)])
    }
}

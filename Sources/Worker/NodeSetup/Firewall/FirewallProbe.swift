// Tests the firewall by sending packets as a pod would, and tracing which chain drops them. Parsing the rules would not
// work, because they jump between chains, use sets, and come from many programs. No probe leaves the machine: a chain
// with the last priority drops every probe that the firewalls have accepted.
import API
import KernelNetwork
import ServiceRules

/// The directions of pod traffic that a firewall can block.
package enum PodTrafficDirection: Hashable, Sendable, CaseIterable {
    /// Traffic to the node itself, which serves DNS and the API.
    case toNode
    /// Traffic from pods to destinations beyond the node.
    case fromPods
    /// Traffic from other machines to a port that the node forwards to a pod.
    case toPods
}

/// A blocked direction, and the base chain at whose start an accept rule would open it. `place` is nil for a table of
/// `iptables-legacy`.
package struct FirewallDrop: Hashable, Sendable {
    package var direction: PodTrafficDirection
    package var place: ChainID?

    package init(_ direction: PodTrafficDirection, _ place: ChainID?) {
        (self.direction, self.place) = (direction, place)
    }
}

struct FirewallProbe {
    static let table = "tern-probe"
    /// An arbitrary destination port for probes that the node forwards.
    private static let port: UInt16 = 8080

    private let family: IPFamily
    private let services: [LocalService]
    /// The addresses of the probes. `pod` is the last address of the pod CIDR, which no real pod has. `world` stands
    /// for another machine and `local` for this node; both are documentation addresses (RFC 5737, RFC 3849).
    private let (pod, world, local): (IPAddress, IPAddress, IPAddress)

    /// `services` are those that the node itself offers to pods.
    init(_ range: CIDR, services: [LocalService]) {
        family = range.family
        self.services = services.filter { $0.address.family == range.family }
        let hostMask: UInt128 = (1 << UInt128(family.bits - range.prefix)) &- 1
        pod = IPAddress(family, number: range.address.number | hostMask) ?? range.address
        // 192.0.2.0 or 2001:db8::
        let documentation = family == .v4 ? IPAddress(v4: 0xc000_0200) : IPAddress(v6: 0x2001_0db8 << 96)
        world = IPAddress(family, number: documentation.number + 1) ?? documentation
        local = IPAddress(family, number: documentation.number + 2) ?? documentation
    }

    /// Sends the probes and returns the directions that the firewall blocks. Throws if the kernel produces no trace,
    /// because that must not count as a pass.
    func run(_ baseChains: [NetfilterSocket.BaseChain], hasLegacyRules: Bool) throws -> [FirewallDrop] {
        // A temporary veth pair, whose two ends stand for a pod's link and for the link to other machines.
        let link = try ProbeLink(pod: pod, world: world, local: local)
        let result = Result { () throws -> [FirewallDrop] in
            try enableForwarding()
            try NFTables().run(script)
            let drops = Result { try sendProbes(link, baseChains, hasLegacyRules) }
            try TableImage.write([TableImage(absent: KernelTable(family: family.number, Self.table))])
            return try drops.get()
        }
        try ProbeLink.remove()
        return try result.get()
    }

    /// Ensures that the probe link forwards packets, which a machine may not do before its worker runs. For IPv4 it
    /// enables forwarding on the link alone. IPv6 has only a machine-wide setting that affects routes, so it throws if
    /// that is off.
    private func enableForwarding() throws {
        guard family == .v4 else {
            guard KernelSetting("net/ipv6/conf/all/forwarding").value != 0 else {
                throw WorkerError("the machine does not forward IPv6 packets before its worker runs")
            }
            return
        }
        for end in ProbeLink.End.allCases { try KernelSetting("net/ipv4/conf/\(end.rawValue)/forwarding").set(1) }
    }

    /// The temporary table. It turns on tracing for the probes before any other chain, forwards the probe from `world`
    /// to the pod, and drops all probes after every other chain.
    private var script: String {
        // `ip` or `ip6`, as nft names the family.
        let ip = family.keyword
        return """
            table \(ip) \(Self.table) {}
            delete table \(ip) \(Self.table)
            table \(ip) \(Self.table) {
              chain start {
                type filter hook prerouting priority -2000000000; policy accept;
                \(ip) saddr { \(pod), \(world) } meta nftrace set 1
              }
              chain translate {
                type nat hook prerouting priority -125; policy accept;
                \(ip) saddr \(world) dnat to \(pod)
              }
              chain input {
                type filter hook input priority 2000000000; policy accept;
                \(ip) saddr { \(pod), \(world) } drop
              }
              chain forward {
                type filter hook forward priority 2000000000; policy accept;
                \(ip) saddr { \(pod), \(world) } drop
              }
            }

            """
    }

    private func sendProbes(
        _ link: ProbeLink, _ baseChains: [NetfilterSocket.BaseChain], _ hasLegacyRules: Bool
    ) throws -> [FirewallDrop] {
        var drops: [FirewallDrop] = []
        for (direction, packet) in try packets() {
            let trace = try RuleTrace()
            try link.send(packet, arrivingAt: direction == .toPods ? .world : .pod)
            let steps = try trace.follow(from: ChainID(family.keyword, Self.table, "start"))
            let drop = try Self.findDrop(direction, steps, baseChains, hasLegacyRules: hasLegacyRules)
            if let drop, !drops.contains(drop) { drops.append(drop) }
        }
        return drops
    }

    /// Returns the probe packets for each direction. If the worker is not running, the node has no Service addresses
    /// yet, so a DNS query to `local` stands in for them.
    private func packets() throws -> [(PodTrafficDirection, ProbePacket)] {
        let own = try LocalAddresses.all()
        var toNode = services.filter { own.contains($0.address) }.flatMap { service in
            service.transports.filter { $0 != .sctp }.map {
                ProbePacket(from: pod, to: service.address, port: service.port, isTCP: $0 == .tcp)
            }
        }
        if toNode.isEmpty { toNode = [ProbePacket(from: pod, to: local, port: 53, isTCP: false)] }
        return toNode.map { (.toNode, $0) } + [
            (.fromPods, ProbePacket(from: pod, to: world, port: Self.port, isTCP: true)),
            (.toPods, ProbePacket(from: world, to: local, port: Self.port, isTCP: true))
        ]
    }

    /// Finds the firewall chain that dropped a traced packet. Returns nil if every firewall accepted it.
    static func findDrop(
        _ direction: PodTrafficDirection, _ steps: [TraceStep], _ baseChains: [NetfilterSocket.BaseChain],
        hasLegacyRules: Bool
    ) throws(WorkerError) -> FirewallDrop? {
        guard !steps.isEmpty else { throw WorkerError("the kernel does not tell the way of packets") }
        guard let last = steps.last, last.isDrop else {
            // The trace ends without a drop. Legacy iptables does not appear in it, so that is the likely cause.
            if hasLegacyRules { return FirewallDrop(direction, nil) }
            throw WorkerError("a packet was lost, and no rule dropped it")
        }
        // The probe's own table drops last, so every firewall has accepted the packet.
        if last.place.table == table { return nil }
        // Find the last base chain in the trace, because the dropping rule may be in a chain that it jumps to.
        guard !last.place.table.hasPrefix("tern-"),
            let chain = steps.compactMap({ step in baseChains.first { $0.place == step.place } }).last
        else { throw WorkerError("\(last.place.table) \(last.place.chain) dropped a packet") }
        // Ignore a drop of `world` in prerouting: many rule sets drop documentation addresses there, but not real ones.
        let isPrerouting = chain.hook == 0
        return direction == .toPods && isPrerouting ? nil : FirewallDrop(direction, chain.place)
    }
}

// Generates the nftables table that enforces NetworkPolicies for this node's pods, one per IP family. A pod without an
// entry is unrestricted. The node's own processes can reach all its pods, which probes need, and replies always pass.
import API
import KernelNetwork

package enum PolicyScript {
    package static let table = "tern-policies"

    /// Returns the script that replaces the family's table, or removes it if no pod is restricted.
    ///
    /// `services` are the Services that the node serves itself, such as `kube-dns`. The node redirects their port (53)
    /// to the port on which it listens (6453) before this table sees a packet. So where a policy allows egress to the
    /// Service's port, the script also allows the listening port.
    package static func text(
        _ firewall: PodFirewall, family: IPFamily = .v4, services: [LocalService] = []
    ) -> String {
        PolicyTable(family: family, services: services.filter { $0.address.family == family }).text(firewall)
    }
}

private struct PolicyTable {
    let family: IPFamily
    /// The node's own services in this family.
    let services: [LocalService]

    /// `ip` or `ip6`, as nftables names the family.
    private var ip: String { family.keyword }

    func text(_ firewall: PodFirewall) -> String {
        let table = PolicyScript.table
        // Deleting a missing table is an error, so the script first declares it, which changes nothing if it exists.
        var lines = ["table \(ip) \(table) {}", "delete table \(ip) \(table)"]
        // `firewall.pods` is keyed by IP address. A pod's `ingress` and `egress` are indexes into `firewall.rules`, or
        // nil if no policy restricts that direction.
        let pods = firewall.pods.compactMap { text, pod in IPAddress(text).map { (address: $0, policy: pod) } }
            .filter { $0.address.family == family }.sorted { $0.address < $1.address }
        guard pods.contains(where: { $0.policy.ingress != nil || $0.policy.egress != nil }) else {
            return lines.joined(separator: "\n") + "\n"
        }
        lines.append("table \(ip) \(table) {")
        for (number, rule) in firewall.rules.enumerated() { lines += sets(number, rule) }
        // In a pod's chain, `return` allows the packet. The first rule lets a pod reach itself.
        for (address, pod) in pods {
            if let numbers = pod.ingress {
                lines.append("  chain to-\(Self.name(address)) {")
                lines.append("    \(ip) saddr \(address) return")
                lines += numbers.flatMap { allowRules($0, firewall.rules[$0], "saddr") } + ["    drop", "  }"]
            }
            if let numbers = pod.egress {
                lines.append("  chain from-\(Self.name(address)) {")
                lines.append("    \(ip) daddr \(address) return")
                lines += numbers.flatMap { allowRules($0, firewall.rules[$0], "daddr") } + ["    drop", "  }"]
            }
        }
        let (senders, receivers) = (pods.filter { $0.policy.egress != nil }, pods.filter { $0.policy.ingress != nil })
        lines += dispatchChain("egress", "saddr", senders.map { "\($0.address) : goto from-\(Self.name($0.address))" })
        lines += dispatchChain("ingress", "daddr", receivers.map { "\($0.address) : goto to-\(Self.name($0.address))" })
        lines += [
            "  chain forward {", "    type filter hook forward priority filter; policy accept;",
            "    ct state established,related accept"
        ]
        lines += neighbourDiscovery + ["    jump egress", "    jump ingress", "  }"]
        // `input` sees a pod's packets to the node itself, so only egress rules apply. With `filter - 1` it runs before
        // the `input` chain of `NodeTable`.
        lines += [
            "  chain input {", "    type filter hook input priority filter - 1; policy accept;",
            "    ct state established,related accept"
        ]
        lines += neighbourDiscovery + ["    jump egress", "  }", "}"]
        return lines.joined(separator: "\n") + "\n"
    }

    /// Accepts router and neighbour solicitations and advertisements, without which pod and node cannot find each
    /// other. Connection tracking does not cover them.
    private var neighbourDiscovery: [String] {
        family == .v6 ? ["    icmpv6 type { 133, 134, 135, 136 } accept"] : []
    }

    /// Formats an address for use in a chain's name, which cannot contain colons.
    private static func name(_ address: IPAddress) -> String {
        String(address.description.map { $0 == ":" ? "." : $0 })
    }

    /// Returns the chain that finds a packet's pod and continues in that pod's chain. Here `peerField` is the field
    /// with the pod's own address: `saddr` for egress, `daddr` for ingress. `entries` have the form `ADDRESS : goto
    /// CHAIN` and make up a verdict map (`vmap`). A packet whose address has no entry passes.
    private func dispatchChain(_ chain: String, _ peerField: String, _ entries: [String]) -> [String] {
        if entries.isEmpty { return ["  chain \(chain) {}"] }
        return ["  chain \(chain) {", "    \(ip) \(peerField) vmap { \(entries.joined(separator: ", ")) }", "  }"]
    }

    /// The addresses of a rule as sets, which several pods share.
    private func sets(_ number: Int, _ rule: PodFirewall.Rule) -> [String] {
        let peers = ranges(rule.peers ?? [])
        var lines = peers.isEmpty ? [] : set("peers-\(number)", peers)
        let except = ranges(rule.except)
        if !except.isEmpty { lines += set("except-\(number)", except) }
        return lines
    }

    private func set(_ name: String, _ ranges: [String]) -> [String] {
        [
            "  set \(name) {", "    type \(family == .v4 ? "ipv4_addr" : "ipv6_addr"); flags interval; auto-merge;",
            "    elements = { \(ranges.joined(separator: ", ")) }", "  }"
        ]
    }

    /// Returns the valid addresses and CIDRs of this family in `texts`, reformatted so that no raw text enters a
    /// script.
    private func ranges(_ texts: [String]) -> [String] {
        texts.compactMap { text in
            let address = IPAddress(text).map { CIDR($0) }
            return (address ?? CIDR(text)).flatMap { $0.family == family ? $0.text : nil }
        }
    }

    /// Returns the nftables rules that allow the connections of one policy rule. `peerField` is the field that holds
    /// the peer: `saddr` for ingress, `daddr` for egress. Egress rules also allow the listening ports of `services`.
    private func allowRules(_ number: Int, _ rule: PodFirewall.Rule, _ peerField: String) -> [String] {
        var peerMatch = ""
        // Nil `peers` allow every address, nil `ports` every port, and a nil `range` every port of its protocol.
        if let peers = rule.peers {
            if ranges(peers).isEmpty { return [] }
            peerMatch = "\(ip) \(peerField) @peers-\(number) "
        }
        if !ranges(rule.except).isEmpty { peerMatch += "\(ip) \(peerField) != @except-\(number) " }
        guard let ports = rule.ports else { return ["    \(peerMatch)return"] }
        return ports.flatMap { port -> [String] in
            guard let transport = TransportProtocol(rawValue: port.transport.lowercased()) else { return [] }
            guard let range = port.range else { return ["    \(peerMatch)meta l4proto \(transport.rawValue) return"] }
            guard let first = UInt16(exactly: range.lowerBound), let last = UInt16(exactly: range.upperBound) else {
                return []
            }
            let redirectedServices = (peerField == "daddr" ? services : []).filter {
                $0.port != $0.listeningPort && $0.transports.contains(transport) && (first...last).contains($0.port)
            }
            let numbers = first == last ? "\(first)" : "\(first)-\(last)"
            return ["    \(peerMatch)\(transport.rawValue) dport \(numbers) return"]
                + redirectedServices.map {
                    "    \(peerMatch)\(ip) daddr \($0.address) \(transport.rawValue) dport \($0.listeningPort) return"
                }
        }
    }
}

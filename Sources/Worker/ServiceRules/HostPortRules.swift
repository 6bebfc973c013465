// The nftables rules for `hostPort`. Each IP family has one small table, which is replaced in one transaction at each
// change. Host ports do not apply to the Service addresses that the node answers itself, although these are local
// addresses.
import API
import KernelNetwork

/// A host port of one pod.
package struct HostPortRule: Hashable, Sendable {
    package var transport: TransportProtocol
    /// The address to match; nil for every address of the node.
    package var hostAddress: IPAddress?
    package var hostPort: UInt16
    package var podAddress: IPAddress
    package var podPort: UInt16

    /// Returns nil for an invalid port, protocol or address, and for a host address of another family than the pod's.
    package init?(transport: String, hostAddress: String, hostPort: Int32, podAddress: String, podPort: Int32) {
        guard let transport = TransportProtocol(rawValue: transport), let pod = IPAddress(podAddress),
            let hostNumber = UInt16(exactly: hostPort), let podNumber = UInt16(exactly: podPort), hostNumber > 0,
            podNumber > 0
        else { return nil }
        self.transport = transport
        (self.hostPort, self.podPort, self.podAddress) = (hostNumber, podNumber, pod)
        if ["", "0.0.0.0", "::"].contains(hostAddress) { return }
        guard let host = IPAddress(hostAddress), host.family == pod.family else { return nil }
        self.hostAddress = host
    }

    package var family: IPFamily { podAddress.family }

    /// Whether programs on the node can reach the port through 127.0.0.1. IPv6 has no equivalent for ::1.
    package var isOnLoopback: Bool {
        family == .v4 && (hostAddress.map { IPFamily.v4.loopback.contains($0) } ?? true)
    }
}

package enum HostPortScript {
    package static let table = "tern-host-ports"

    /// Returns the script that replaces a family's table, or removes it if there are no ports. Host ports do not apply
    /// to `reserved`, the Service addresses that the node answers itself. On loopback they also do not apply to
    /// `ownPorts`, on which the node's own programs listen.
    package static func text(
        _ all: [HostPortRule], family: IPFamily = .v4, reserved: [IPAddress] = [],
        ownPorts: [UInt16] = []
    ) -> String {
        let (rules, ip) = (all.filter { $0.family == family }, family.keyword)
        // Declare the table before deleting it, so that the deletion cannot fail.
        var lines = ["table \(ip) \(table) {}", "delete table \(ip) \(table)"]
        guard !rules.isEmpty else { return lines.joined(separator: "\n") + "\n" }
        // The Service proxy's table masquerades packets that have this mark.
        let (mark, loopback) = (ServiceRule.masqueradeMark, family.loopback.text)
        lines.append("table \(ip) \(table) {")
        for (i, rule) in rules.enumerated() {
            // Hairpin traffic must be masqueraded, so that replies return through the node. So must traffic from
            // 127.0.0.1.
            lines += [
                "  chain port-\(i) {",
                "    \(ip) saddr { \(rule.podAddress), \(loopback) } meta mark set meta mark | \(mark)",
                "    meta l4proto \(rule.transport.rawValue) dnat to \(rule.podAddress.host):\(rule.podPort)", "  }"
            ]
        }
        lines.append("  chain find {")
        lines += reserved.filter { $0.family == family }.sorted().map { "    \(ip) daddr \($0) return" }
        if !ownPorts.isEmpty {
            let ports = ownPorts.sorted().map(String.init).joined(separator: ", ")
            lines.append("    \(ip) daddr \(loopback) th dport { \(ports) } return")
        }
        // Do not forward connections from ::1 to ::1, because the kernel never sends packets from ::1 over a link.
        // Clients that bind another of the node's addresses still reach the pod.
        if family == .v6 { lines.append("    \(ip) saddr \(loopback) \(ip) daddr \(loopback) return") }
        // Put rules for a specific host address before the wildcard rules, so that they take precedence.
        let order = rules.indices.sorted {
            (rules[$0].hostAddress == nil ? 1 : 0, $0) < (rules[$1].hostAddress == nil ? 1 : 0, $1)
        }
        for i in order {
            let addressMatch = rules[i].hostAddress.map { "\(ip) daddr \($0)" } ?? "fib daddr type local"
            let portMatch = "meta l4proto \(rules[i].transport.rawValue) th dport \(rules[i].hostPort)"
            lines.append("    \(addressMatch) \(portMatch) goto port-\(i)")
        }
        lines += [
            "  }", "  chain prerouting { type nat hook prerouting priority -110; policy accept; jump find; }",
            "  chain output { type nat hook output priority -110; policy accept; jump find; }", "}"
        ]
        return lines.joined(separator: "\n") + "\n"
    }
}

// The node's own nftables table, one per IP family. It redirects the Services `kubernetes` and `kube-dns` to this
// worker's ports, so that ports 443 and 53 stay free for other programs, or to their endpoints. It also blocks other
// machines and pods from 127.0.0.1. A second table drops packets that a pod sends with a spoofed source address.
import API
import KernelNetwork

/// A Service that this node answers itself, and the local port that serves it.
package struct LocalService: Hashable, Sendable {
    package var address: IPAddress
    package var port: UInt16
    package var transports: [TransportProtocol]
    /// The port to which connections are redirected. The address stays the same.
    package var listeningPort: UInt16
    /// Where connections go instead. The node answers a protocol that has none.
    package var endpoints: [TransportProtocol: [ServiceTarget]] = [:]
    /// The endpoints that serve but get no new connections, because this node suspects their machines.
    package var avoidedEndpoints: [TransportProtocol: [ServiceTarget]] = [:]
    /// Whether only pods are led to `endpoints`. No policy judges the node's own processes, and the agents of network
    /// plugins among them learn of a dead master only if the balancer closes their connections to it.
    package var leadsOnlyPods: Bool = false

    package init(address: IPAddress, port: UInt16, transports: [TransportProtocol], listeningPort: UInt16) {
        self.address = address
        self.port = port
        self.transports = transports
        self.listeningPort = listeningPort
    }

    /// The places that serve a protocol; never empty.
    func targets(_ transport: TransportProtocol) -> [ServiceTarget] {
        let published: [ServiceTarget] = endpoints[transport] ?? []
        return published.isEmpty ? [ServiceTarget(address: address, port: listeningPort)] : published
    }
}

package enum NodeTable {
    package static let name = "tern-node"
    package static let antiSpoofingName = "tern-origin"

    /// Returns the script for the tables of all IP families that `services` use.
    package static func text(_ services: [LocalService]) -> String {
        families(services).map { family in text(services.filter { $0.address.family == family }, family) }.joined()
    }

    package static func families(_ services: [LocalService]) -> [IPFamily] {
        Set(services.map(\.address.family)).sorted()
    }

    /// Returns the script for the anti-spoofing tables. They are separate because they need `nft_fib`, which some
    /// kernels lack; such a node still works, but its pods can send from any address. The check runs after DNAT,
    /// because a machine may have different routes for its additional addresses. IPv6 neighbour discovery needs the
    /// unspecified and link-local sources, so they are exempt.
    package static func antiSpoofingScript(_ services: [LocalService]) -> String {
        families(services).map { family in
            let (ip, exemptSources) = (family.keyword, family == .v4 ? "" : " ip6 saddr != { ::, fe80::/10 }")
            return """
                table \(ip) \(antiSpoofingName) {}
                delete table \(ip) \(antiSpoofingName)
                table \(ip) \(antiSpoofingName) {
                  chain origin {
                    type filter hook prerouting priority -90; policy accept;
                    iifname "\(podInterfacePattern)"\(exemptSources) fib saddr . iif oif missing drop
                  }
                }

                """
        }.joined()
    }

    /// Matches the node's ends of the pods' links, as the `ptp` plugin names them. A packet from such a link is
    /// accepted only if the route to its source leads back to that link, so giving a pod a second address takes only a
    /// route. Links of other plugins are not checked, because they have other names or belong to a bridge.
    private static let podInterfacePattern = "veth*"

    /// Returns the script for one family's table. Its chains run before those for host ports and Services, so its
    /// redirects take precedence. The chain `input` rejects new connections to the Services' addresses that were not
    /// redirected, because these addresses are local and would otherwise expose all of the node's ports. The firewall's
    /// probe always takes the way to the node's own ports.
    private static func text(_ services: [LocalService], _ family: IPFamily) -> String {
        let ip = family.keyword
        let unled: [LocalService] = services.map { service in
            var unled = service
            unled.endpoints = [:]
            return unled
        }
        let addresses = Set(services.map(\.address)).sorted().map(\.description).joined(separator: ", ")
        return """
            table \(ip) \(name) {}
            delete table \(ip) \(name)
            table \(ip) \(name) {
              chain translate {
            \(rules(services))
              }
              chain answer {
            \(rules(unled))
              }
              chain prerouting {
                type nat hook prerouting priority -120; policy accept;
                iifname "\(ProbeLink.End.pod.rawValue)" jump answer
                jump translate
              }
              chain output {
                type nat hook output priority -120; policy accept;
            \(rules(unled.filter(\.leadsOnlyPods)))
                jump translate
              }
            \(masquerading(services, addresses, ip))
              chain loopback {
                type filter hook prerouting priority -300; policy accept;
                iifname != "lo" \(ip) daddr \(family.loopback.text) drop
                iifname != "lo" \(ip) saddr \(family.loopback.text) drop
              }
              chain input {
                type filter hook input priority filter; policy accept;
                \(ip) daddr { \(addresses) } ct state new ct status & dnat == 0 \
                  meta l4proto { tcp, udp, sctp } goto refuse
              }
              chain refuse {
                meta l4proto tcp reject with tcp reset
                reject
              }
            }

            """
    }

    private static func rules(_ services: [LocalService]) -> String {
        services.flatMap { service in service.transports.flatMap { rules(service, $0) } }.joined(separator: "\n")
    }

    /// Of n targets, the first is taken with the probability 1/n, the next with 1/(n-1), and so on.
    private static func rules(_ service: LocalService, _ transport: TransportProtocol) -> [String] {
        let match =
            "\(service.address.family.keyword) daddr \(service.address) \(transport.rawValue) dport \(service.port)"
        let targets: [ServiceTarget] = service.targets(transport)
        return targets.enumerated().map { index, target in
            let left: Int = targets.count - index
            return "    \(match) \(left > 1 ? "numgen random mod \(left) == 0 " : "")dnat to \(target)"
        }
    }

    /// Replies would not return to the node's own processes, which send from the Service's address, nor through the
    /// node from an endpoint that has reached itself.
    private static func masquerading(_ services: [LocalService], _ addresses: String, _ ip: String) -> String {
        let endpoints: [IPAddress] = Set(services.flatMap { $0.endpoints.values.joined().map(\.address) }).sorted()
        guard !endpoints.isEmpty else { return "" }
        return """
              chain postrouting {
                type nat hook postrouting priority 90; policy accept;
                \(ip) saddr { \(addresses) } \(ip) daddr != { \(addresses) } ct status dnat masquerade
                \(ip) saddr . \(ip) daddr { \(endpoints.map { "\($0) . \($0)" }.joined(separator: ", ")) } \
            ct original \(ip) daddr { \(addresses) } masquerade
              }
            """
    }
}

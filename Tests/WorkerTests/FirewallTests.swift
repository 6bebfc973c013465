// Whether a machine's firewall drops packets of pods, and the commands that open it: as the kernel tells it, and on
// real rule sets in namespaces of the test.
import API
import KernelNetwork
import NodeSetup
import ServiceRules
import System
import Testing

struct FirewallRemedyTests {
    private let range = CIDR(IPAddress(v4: 0x0af4_0000), clamping: 16)

    private func commands(
        _ chain: ChainID?, direction: PodTrafficDirection = .toNode, _ remedy: FirewallRemedy
    ) -> [String] {
        remedy.commands(FirewallDrop(direction, chain), range).map { $0.joined(separator: " ") }
    }

    @Test func `a rule goes into the chain that drops`() {
        let (input, forward) = (ChainID("inet", "filter", "input"), ChainID("ip", "filter", "FORWARD"))
        let remedy = FirewallRemedy(chains: [input, forward])
        #expect(
            commands(input, remedy) == [
                "nft insert rule inet filter input ip saddr 10.244.0.0/16 accept comment tern-pods"
            ])
        #expect(
            commands(forward, direction: .toPods, remedy) == [
                "nft insert rule ip filter FORWARD ip daddr 10.244.0.0/16 accept comment tern-pods"
            ])
        #expect(
            commands(forward, direction: .fromPods, FirewallRemedy(chains: [input, forward], hasNft: false)) == [
                "iptables-nft -w -I FORWARD -s 10.244.0.0/16 -m comment --comment tern-pods -j ACCEPT"
            ])
    }

    @Test func `firewalld and ufw write their rules themselves`() {
        let zone = "--zone=trusted --add-source=10.244.0.0/16"
        let own = ChainID("inet", "firewalld", "filter_INPUT")
        #expect(
            commands(own, FirewallRemedy(chains: [own])) == ["firewall-cmd --permanent \(zone)", "firewall-cmd \(zone)"]
        )
        let chains = ["INPUT", "FORWARD", "ufw-user-input"].map { ChainID("ip", "filter", $0) }
        let remedy = FirewallRemedy(chains: chains)
        #expect(commands(chains[0], remedy) == ["ufw allow from 10.244.0.0/16 comment tern-pods"])
        #expect(
            commands(chains[1], direction: .toPods, remedy) == ["ufw route allow to 10.244.0.0/16 comment tern-pods"])
        // A table of another family is another program's.
        #expect(FirewallRemedy(chains: chains).manager(of: ChainID("ip6", "filter", "INPUT")) == .nft)
    }

    @Test func `a rule of the old kind is not written twice`() {
        let command = "-w -I INPUT -s 10.244.0.0/16 -m comment --comment tern-pods -j ACCEPT"
        #expect(
            commands(nil, FirewallRemedy(chains: [], legacyRules: "-P INPUT DROP\n")) == ["iptables-legacy \(command)"])
        let after = "-P INPUT DROP\n-A INPUT -s 10.244.0.0/16 -m comment --comment tern-pods -j ACCEPT\n"
        #expect(commands(nil, FirewallRemedy(chains: [], legacyRules: after)).isEmpty)
        #expect(FirewallRemedy(chains: [], legacyRules: "-N ufw-after-input\n").manager(of: nil) == .ufw)
    }

    @Test func `a command that would replace a rule of ufw's owner is known`() {
        let command = "ufw allow from 10.244.0.0/16 comment tern-pods".split(separator: " ").map(String.init)
        func replaces(_ rule: String) -> Bool {
            FirewallRemedy.replaces(command, added: "Added user rules (see 'ufw status'):\n\(rule)\n")
        }
        #expect(replaces("ufw deny from 10.244.0.0/16") && replaces("ufw reject from 10.244.0.0/16 comment 'no'"))
        #expect(!replaces("ufw deny from 10.244.1.0/24") && !replaces("ufw allow from 10.244.0.0/16"))
        #expect(!replaces("ufw route deny from 10.244.0.0/16"))
    }
}

/// A firewall as its program writes it, in the test's namespace.
enum TestFirewall: String, CaseIterable {
    case nftables, iptables, legacy, ufw

    var isThere: Bool {
        let program =
            switch self {
            case .nftables: "nft"
            case .iptables: "iptables-nft"
            case .legacy: "iptables-legacy"
            case .ufw: "ufw"
            }
        return Subprocess.find(program) != nil
    }

    /// Debian's `/etc/nftables.conf`, with dropping policies and the rules that every such machine needs.
    private static let configuration = """
        table inet filter {
          chain input {
            type filter hook input priority filter; policy drop;
            ct state established,related accept
            iif lo accept
            icmpv6 type { nd-neighbor-solicit, nd-neighbor-advert, nd-router-advert } accept
            tcp dport 22 accept
          }
          chain forward { type filter hook forward priority filter; policy drop; }
          chain output { type filter hook output priority filter; }
        }
        """

    /// A script for the node.
    var start: String {
        func tables(_ kind: String) -> String {
            ["iptables-\(kind)", "ip6tables-\(kind)"].map { program in
                """
                \(program) -w -A INPUT -m conntrack --ctstate RELATED,ESTABLISHED -j ACCEPT
                \(program) -w -P INPUT DROP
                \(program) -w -P FORWARD DROP

                """
            }.joined() + "ip6tables-\(kind) -w -A INPUT -p icmpv6 -j ACCEPT\n"
        }
        return switch self {
        case .nftables: "nft -f - <<'END'\n\(Self.configuration)\nEND"
        case .iptables: tables("nft")
        case .legacy: tables("legacy")
        case .ufw: "ufw --force enable"
        }
    }
}

/// A copy of ufw's settings, which `ip netns exec` shows as /etc/ufw.
private final class SettingsCopy {
    private let folder: String

    init(_ namespace: String) throws {
        folder = "/etc/netns/\(namespace)"
        guard Files.exists("/etc/ufw") else { return }
        try Subprocess.run(["mkdir", "-p", folder])
        try Subprocess.run(["cp", "-a", "/etc/ufw", "\(folder)/ufw"])
    }

    deinit { do { try Subprocess.run(["rm", "-rf", folder]) } catch { Issue.record(error) } }
}

@Suite(.serialized, .enabled(if: canMakeNamespaces, "needs root and ip"))
struct FirewallTests {
    private static let (dns, dnsV6) = ("10.96.0.10", "fd00:10:96::a")
    private let node: TestNode
    private let servers: [TestServer]
    private let checks: [FirewallCheck]
    private let settings: SettingsCopy

    init() throws {
        let node = try TestNode(isDual: true)
        let services = try [Self.dns, Self.dnsV6].map {
            LocalService(
                address: try #require(IPAddress($0)), port: 53, transports: [.udp, .tcp], listeningPort: 6453)
        }
        try node.inside {
            try LocalAddresses.add(services.map(\.address.description))
            try NFTables().run(NodeTable.text(services))
            try NFTables().run(NodeTable.antiSpoofingScript(services))
        }
        servers =
            try [Self.dns, Self.dnsV6].map { try node.serve(.node, $0, 6453, as: "dns") } + [
                try node.serve(.outside, "::", 8080, as: "world"),
                try node.serve(.pod("10.244.1.2"), "::", 8080, as: "pod")
            ]
        checks = try ["10.244.0.0/16", "fd00:10:244::/48"].map {
            FirewallCheck(try #require(CIDR($0)), services: services)
        }
        self.node = node
        settings = try SettingsCopy(node.name)
    }

    /// As an operator of the node does.
    private func shell(_ script: String) throws {
        try Subprocess.run(["ip", "netns", "exec", node.name, "sh", "-ec", script])
    }

    /// Which ways of pods' packets are open, for one family.
    private func open(_ isV6: Bool) throws -> Set<PodTrafficDirection> {
        let pod = TestNode.Place.pod("10.244.1.2")
        let service = isV6 ? Self.dnsV6 : Self.dns
        var open: Set<PodTrafficDirection> = []
        if try node.ask(pod, service, 53, udp: true) != nil, try node.ask(pod, service, 53) != nil {
            open.insert(.toNode)
        }
        if try node.ask(pod, isV6 ? TestNode.outsideV6 : TestNode.outside, 8080) != nil { open.insert(.fromPods) }
        if try node.ask(.outside, isV6 ? "fd00:10:244:1::2" : "10.244.1.2", 8080) != nil { open.insert(.toPods) }
        return open
    }

    private func findBlockage(_ check: FirewallCheck) throws -> FirewallCheck.Blockage? {
        try node.inside { try check.findBlockage() }
    }

    @Test(arguments: TestFirewall.allCases.filter(\.isThere))
    func `the printed commands open a firewall for pods`(_ firewall: TestFirewall) throws {
        defer { withExtendedLifetime(servers) {} }
        for check in checks {
            #expect(try open(check.range.family == .v6) == Set(PodTrafficDirection.allCases))
            #expect(try findBlockage(check) == nil)
        }
        try shell(firewall.start)
        for check in checks {
            let isV6 = check.range.family == .v6
            #expect(try open(isV6) == [])
            let trouble = try #require(try findBlockage(check))
            #expect(Set(trouble.drops.map(\.direction)) == Set(PodTrafficDirection.allCases), "\(trouble)")
            try shell(trouble.remedy)
            #expect(try open(isV6) == Set(PodTrafficDirection.allCases), "\(trouble.remedy)")
            #expect(try findBlockage(check) == nil)
        }
        if firewall == .ufw {
            try shell("ufw reload")
            #expect(
                try open(false) == Set(PodTrafficDirection.allCases) && open(true) == Set(PodTrafficDirection.allCases))
        }
    }

    @Test(.enabled(if: TestFirewall.nftables.isThere && TestFirewall.iptables.isThere, "needs nft and iptables"))
    func `a second firewall behind the first is opened too, and rules of others stay`() throws {
        try shell(TestFirewall.nftables.start + "\n" + TestFirewall.iptables.start)
        let before = try node.inside { try Subprocess.run(["nft", "list", "ruleset"]) }
        for check in checks {
            try node.inside {
                try check.open(try #require(try check.findBlockage())) { _ in }
                #expect(try check.findBlockage() == nil)
            }
            #expect(try open(check.range.family == .v6) == Set(PodTrafficDirection.allCases))
        }
        let after = try node.inside { try Subprocess.run(["nft", "list", "ruleset"]) }
        let kept = after.split(separator: "\n").filter { !$0.contains("tern-pods") }
        #expect(Self.withoutCounts(kept) == Self.withoutCounts(before.split(separator: "\n")))
        withExtendedLifetime(servers) {}
    }

    private static func withoutCounts(_ lines: [Substring]) -> [String] {
        lines.map { String($0).replacing(#/packets \d+ bytes \d+/#, with: "") }
    }

    @Test func `packets are followed through hundreds of rules, and on a machine that does not forward yet`() throws {
        try shell("echo 0 > /proc/sys/net/ipv4/ip_forward")
        try node.inside {
            try runNft("table ip own { chain forward { type filter hook forward priority 5; }; }")
            try runNft(String(repeating: "add rule ip own forward counter\n", count: 400))
        }
        #expect(try findBlockage(checks[0]) == nil)
        try node.inside { try runNft("add rule ip own forward drop") }
        #expect(try findBlockage(checks[0])?.drops.map(\.direction) == [.fromPods, .toPods])
    }

    @Test func `a rule that drops one port alone is found, and one that drops other packets is not`() throws {
        try node.inside {
            try runNft(
                "table ip own { chain input { type filter hook input priority 5; jump more; }; chain more { }; }")
            try runNft("add rule ip own more tcp dport 22 drop")
        }
        #expect(try findBlockage(checks[0]) == nil)
        try node.inside { try runNft("add rule ip own more udp dport 6453 drop") }
        let trouble = try #require(try findBlockage(checks[0]))
        #expect(trouble.drops == [FirewallDrop(.toNode, ChainID("ip", "own", "input"))])
        #expect(try findBlockage(checks[1]) == nil)
    }
}

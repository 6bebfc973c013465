// Whose packets a node believes: those of a pod's own address, and those of nodes in the tunnel.
import API
import CLinux
import Glibc
import KernelNetwork
import NetworkAgents
import ServiceRules
import System
import Testing

@Suite(.serialized, .enabled(if: canMakeNamespaces, "needs root and ip"))
struct OriginTests {
    private let node: TestNode
    private let one = "10.244.1.2"
    private let two = "10.244.1.3"

    init() throws {
        node = try TestNode(isDual: true)
        let services = try ["10.96.0.10", "fd00:10:96::a"].map {
            LocalService(
                address: try #require(IPAddress($0)), port: 53, transports: [.udp], listeningPort: 6453)
        }
        try node.inside {
            try LocalAddresses.add(services.map(\.address.description))
            try NFTables().run(NodeTable.text(services))
            try NFTables().run(NodeTable.antiSpoofingScript(services))
        }
    }

    /// Gives the pod a further address, and sends from there. A second packet from the pod's own address, which always
    /// arrives, tells that the first one is lost.
    private func arrives(from address: String, at place: TestNode.Place, _ target: String) throws -> Bool {
        let (isV6, port) = (address.contains(":"), UInt16(4000))
        let own = isV6 ? "fd00:10:244:1::2" : one
        let receiver = try node.inside(place) { try bound(SOCK_DGRAM, target, port) }
        defer { close(receiver) }
        try node.inside(.pod(one)) {
            // Without `nodad`, nothing can bind an IPv6 address until a thread of the kernel has looked at it.
            try Subprocess.run(["ip", "addr", "replace", address, "dev", "eth0"] + (isV6 ? ["nodad"] : []))
            for (source, text) in [(address, "?"), (own, ".")] {
                let sender = try bound(SOCK_DGRAM, source, 0)
                defer { close(sender) }
                _ = withAddress(target, port) { connect(sender, $0, $1) }
                send(sender, text, 1, 0)
            }
        }
        var (byte, wait) = (UInt8(0), pollfd(fd: receiver, events: Int16(POLLIN), revents: 0))
        try #require(poll(&wait, 1, 10_000) == 1)
        recv(receiver, &byte, 1, 0)
        return byte == UInt8(ascii: "?")
    }

    @Test(arguments: [("10.244.1.2", "10.244.1.3"), ("fd00:10:244:1::2", "fd00:10:244:1::3")])
    func `a pod sends from its own address only`(_ own: String, _ target: String) throws {
        let isV6 = own.contains(":")
        #expect(try arrives(from: own, at: .pod(two), target))
        // Another pod's address, one of a pod elsewhere, the node's, and one of the world.
        let others =
            isV6
            ? ["fd00:10:244:1::9", "fd00:10:244:2::5", "fd00:99::1"]
            : ["10.244.1.9", "10.244.2.5", "192.0.2.7"]
        for other in others { #expect(try !arrives(from: other, at: .pod(two), target), "\(other)") }
        #expect(try arrives(from: own, at: .outside, isV6 ? TestNode.outsideV6 : TestNode.outside))
    }

    @Test func `a second address that the node routes to the pod is its own too`() throws {
        #expect(try !arrives(from: "10.244.1.99", at: .pod(two), two))
        try node.inside { try Subprocess.run(["ip", "route", "add", "10.244.1.99", "dev", "veth0"]) }
        #expect(try arrives(from: "10.244.1.99", at: .pod(two), two))
    }

    @Test func `a pod reaches itself through its node, and the node reaches the pod`() throws {
        let server = try node.serve(.pod(one), "::", 80, as: "one")
        #expect(try node.ask(.node, one, 80) != nil && node.ask(.outside, one, 80) != nil)
        #expect(try node.ask(.pod(two), "fd00:10:244:1::2", 80) != nil)
        // Neighbour discovery begins anew.
        for place in [TestNode.Place.node, .pod(one), .pod(two)] {
            try node.inside(place) { try Subprocess.run(["ip", "-6", "neigh", "flush", "all"]) }
        }
        #expect(try node.ask(.pod(two), "fd00:10:244:1::2", 80) != nil)
        withExtendedLifetime(server) {}
    }

    @Test(arguments: [("10.244.0.0/16", "10.244.1.2"), ("fd00:10:244::/56", "fd00:10:244:1::2")])
    func `a neighbour reaches a shielded pod only through a translated port or the tunnel`(
        _ range: String, _ pod: String
    ) throws {
        let pods: CIDR = try #require(CIDR(range))
        let isV6: Bool = pods.family == .v6
        let (own, outside) = isV6 ? (TestNode.addressV6, TestNode.outsideV6) : (TestNode.address, TestNode.outside)
        let servers = [
            try node.serve(.pod(one), pod, 80, as: "one"), try node.serve(.outside, outside, 80, as: "outside")
        ]
        let hostPort: String = """
            table \(isV6 ? "ip6" : "ip") port {
              chain translate { type nat hook prerouting priority -110; tcp dport 30080 dnat to \(isV6 ? "[\(pod)]" : pod):80; }
            }

            """
        try node.inside { try NFTables().run(hostPort + NetworkAgent.masqueradeScript(pods)) }
        try #require(try node.ask(.outside, pod, 80) != nil)
        try node.inside { try NFTables().run(NetworkAgent.masqueradeScript(pods, isShielded: true)) }
        #expect(try node.ask(.outside, pod, 80) == nil && node.ask(.outside, pod, 80, udp: true) == nil)
        #expect(try node.ask(.outside, own, 30080) != nil)
        #expect(try node.ask(.node, pod, 80) != nil && node.ask(.pod(two), pod, 80) != nil)
        #expect(try node.ask(.pod(one), outside, 80) != nil)
        // The rule knows the tunnel by the name of its device.
        try node.inside {
            try writeKernelSetting("net/ipv6/conf/eth0/keep_addr_on_down", "1")
            for words in [["eth0", "down"], ["eth0", "name", Overlay.device], [Overlay.device, "up"]] {
                try Subprocess.run(["ip", "link", "set"] + words)
            }
        }
        #expect(try (1...10).contains { _ in try node.ask(.outside, pod, 80) != nil })
        withExtendedLifetime(servers) {}
    }

    @Test(arguments: [(TestNode.address, TestNode.outside), (TestNode.addressV6, TestNode.outsideV6)])
    func `the tunnel's port takes packets of nodes only`(_ own: String, _ other: String) throws {
        let peer = try #require(IPAddress(other))
        let server = try node.serve(.node, own, Overlay.vxlanPort, as: "tunnel")
        func isOpen(_ peers: Set<IPAddress>, others: [CIDR] = [], number: UInt8 = 1) throws -> Bool {
            try node.inside { try NFTables().run(NetworkAgent.tunnelScript(peers, peer.family, others: others)) }
            return try node.inside(.outside) {
                // The header of a tunnel's packet.
                try askHere(own, Overlay.vxlanPort, udp: true, sending: [8, 0, 0, 0, 0, 0, number, 0]) != nil
            }
        }
        #expect(try isOpen([peer]))
        #expect(try !isOpen([]))
        #expect(try isOpen([], number: 7), "the tunnel of another network has the same port")
        #expect(try isOpen([], others: [CIDR(peer)]))
        #expect(try !isOpen(Set(["10.89.77.9", "fd89:77::9"].compactMap { IPAddress($0) })))
        #expect(try isOpen([peer]))
        withExtendedLifetime(server) {}
    }
}

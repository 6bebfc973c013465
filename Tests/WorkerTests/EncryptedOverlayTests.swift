// Two nodes that encrypt their overlay, on the real kernel: with its WireGuard if it has one, else with `wireguard-go`.
// A counter on the wire between them sees all that could be read there.
import API
import Glibc
import KernelNetwork
import Logging
import NetworkAgents
import NodeSetup
import ServiceRules
import System
import TestSupport
import Testing

@Suite(
    .serialized,
    .enabled(if: canMakeNamespaces && Subprocess.find("wireguard-go") != nil, "needs root and wireguard-go"))
struct EncryptedOverlayTests {
    /// One node. Only one thread uses it at a time.
    private final class End: @unchecked Sendable {
        let (machines, place): (TestNode, TestNode.Place)
        /// `wireguard-go` has one folder of sockets for all network namespaces.
        let device: String
        var own: OverlayPeer
        var configuration: WorkerConfiguration
        var parts: (overlay: Overlay, keeper: TunnelKeeper)?

        init(_ number: Int, _ machines: TestNode, _ family: IPFamily, in folder: String) throws {
            (self.machines, place, device) = (machines, number == 1 ? .node : .outside, "tern.\(getpid()).\(number)")
            let address: String = family == .v4 ? "10.89.77.\(number)" : "fd89:77::\(number)"
            let ranges: [CIDR] = ["10.244.\(number).0/24", "fd00:10:244:\(number)::/64"].compactMap { CIDR($0) }
            own = try #require(
                OverlayPeer(node: "w\(number)", podNetworks: ranges, addresses: [address].compactMap { IPAddress($0) }))
            let network = try NodeNetwork(
                nodeIP: address, clusterCIDR: "10.244.0.0/16,fd00:10:244::/56", serviceAddress: "10.96.0.1",
                clusterDNS: "10.96.0.10")
            configuration = WorkerConfiguration(
                name: own.node, network: network, dataDirectory: "\(folder)/\(own.node)", masters: [])
        }

        func start(hasFlag: Bool) throws {
            configuration.encryptsPodTraffic = hasFlag
            try machines.inside(place) { [self] in
                let keeper = TunnelKeeper(
                    configuration, isNew: false, device: device, tables: KeptTables(), logger: Logger(label: "test"))
                parts = (try Overlay(me: own, backend: .vxlan), keeper)
            }
        }

        func update(_ other: End) throws {
            try machines.inside(place) { [self] in
                let (overlay, keeper) = try #require(parts)
                let outcome = keeper.update(overlay.peers(among: [own, other.own]), overlay)
                try overlay.reconcile(outcome.peers)
                try NFTables().run(
                    NetworkAgent.tunnelScript(
                        overlay.tunnelPeers ?? [], overlay.address.family, entrance: keeper.onlyEntrance))
                if let failure = outcome.failure { throw failure }
                own.offer = outcome.offer
            }
        }

        @discardableResult func run(_ script: String) throws -> String {
            try machines.inside(place) { try Subprocess.run(["sh", "-ec", script]) }
        }
    }

    private final class Pair {
        static let pods: [(near: String, far: String)] = [
            ("10.244.1.2", "10.244.2.5"), ("fd00:10:244:1::2", "fd00:10:244:2::5")
        ]

        let machines: TestNode
        let (near, far): (End, End)
        private let folder: String = "/tmp/tern-encryption-\(getpid())"
        private var servers: [TestServer] = []

        init(_ family: IPFamily) throws {
            machines = try TestNode(pods: ["10.244.1.2"], isDual: true)
            (near, far) = (try End(1, machines, family, in: folder), try End(2, machines, family, in: folder))
            try far.run("ip addr add 10.244.2.5 dev lo; ip addr add fd00:10:244:2::5 dev lo nodad")
            servers = try Self.pods.map { try machines.serve(.outside, $0.far, 8080, as: "far") }
            for end in [near, far] {
                try end.run("echo 1 >/proc/sys/net/ipv4/conf/all/rp_filter")
                try end.start(hasFlag: false)
            }
            try settle(at: nil)
            try near.run("ip link set veth0 mtu \(try #require(near.parts).overlay.mtu)")
        }

        deinit {
            do {
                for end in [near, far] { try machines.inside(end.place) { try WireGuard.remove(end.device) } }
                try Files.removeTree(folder)
            } catch { Issue.record(error) }
        }

        /// Updates both nodes until they publish this stage and their pods meet.
        func settle(at stage: TunnelOffer.Stage?) throws {
            for _ in 0..<300 {
                let hadStage: Bool = [near, far].allSatisfy { $0.own.offer?.stage == stage }
                try near.update(far)
                try far.update(near)
                if hadStage, try podsMeet() { return }
                usleep(100_000)
            }
            Issue.record("the nodes have the offers \([near, far].map(\.own.offer)), or their pods do not meet")
        }

        func encrypt() throws {
            for end in [near, far] { try end.start(hasFlag: true) }
            try settle(at: .required)
        }

        func podsMeet(udp: Bool = false) throws -> Bool {
            try Self.pods.map { try machines.ask(.pod("10.244.1.2"), $0.far, 8080, udp: udp) == "far \($0.near)" }
                == [true, true]
        }

        /// A datagram needs no handshake, so it reaches the wire also where no answer comes.
        func showsClearText(asPodsMeet isExpected: Bool) throws -> Bool {
            var hasMet: Bool = !isExpected
            let isShown: Bool = try showsClearText { hasMet = try podsMeet(udp: !isExpected) }
            #expect(hasMet == isExpected)
            return isShown
        }

        /// Whether a packet of VXLAN or for a pod arrives over the wire during `body`.
        func showsClearText(_ body: () throws -> Void) throws -> Bool {
            let rules: String = ["udp dport 8472", "ip daddr 10.244.0.0/16", "ip6 daddr fd00:10:244::/56"]
                .map { "iifname eth0 \($0) counter;" }.joined(separator: " ")
            try far.run("nft 'table inet wire { chain c { type filter hook prerouting priority -500; \(rules) }; }'")
            try body()
            return try far.run("nft list table inet wire; nft delete table inet wire").contains(#/packets [1-9]/#)
        }
    }

    @Test(arguments: [IPFamily.v4, .v6])
    func `pods of both families meet through the tunnel, and in clear text after its end`(_ family: IPFamily) throws {
        let pair = try Pair(family)
        #expect(try pair.showsClearText(asPodsMeet: true))
        try pair.encrypt()
        #expect(try !pair.showsClearText(asPodsMeet: true))
        // A pod from before the switch fills its packets, and never learns of a smaller MTU.
        let bytes: Int = Int(try #require(pair.near.parts).overlay.mtu) - 28
        let answer: String? = try pair.machines.inside(.pod("10.244.1.2")) {
            try askHere(
                "10.244.2.5", 8080, udp: true, milliseconds: 5000, sending: [UInt8](repeating: 63, count: bytes))
        }
        #expect(answer == "far 10.244.1.2")
        for end in [pair.near, pair.far] { try end.start(hasFlag: false) }
        try pair.settle(at: nil)
        #expect(try pair.showsClearText(asPodsMeet: true))
        #expect(
            try !pair.near.run("ip link; ls \(pair.near.configuration.dataDirectory)").contains(#/tern\.\d+\.|wire/#))
    }

    @Test(arguments: [IPFamily.v4, .v6])
    func `a node without its devices or its worker sends no clear text`(_ family: IPFamily) throws {
        let pair = try Pair(family)
        try pair.encrypt()
        for damage in ["ip link set \(pair.near.device) down", "ip link delete \(pair.near.device)"] {
            try pair.near.run(damage)
            #expect(try !pair.showsClearText(asPodsMeet: false), "\(damage)")
        }
        try pair.near.start(hasFlag: true)
        #expect(try !pair.showsClearText { try pair.settle(at: .required) })
        try pair.near.run("ip link delete \(Overlay.device)")
        #expect(try pair.showsClearText { _ = try pair.podsMeet(udp: true) }, "the default route leads to the wire")
        let script: String = pair.near.configuration.network.podNetworks.map(TunnelKeeper.guardScript).joined()
        try pair.machines.inside { try NFTables().run(script) }
        #expect(try !pair.showsClearText(asPodsMeet: false))
    }

    @Test func `after the switch a node accepts no clear text, and follows a new key`() throws {
        let pair = try Pair(.v4)
        try pair.encrypt()
        try pair.near.run("bridge fdb replace 02:74:0a:f4:02:00 dev \(Overlay.device) dst \(TestNode.outside)")
        #expect(try pair.showsClearText(asPodsMeet: false))
        let earlier: TunnelKey? = pair.near.own.offer?.key
        try pair.near.run("rm \(pair.near.configuration.dataDirectory)/wireguard/*.key")
        try pair.near.start(hasFlag: true)
        #expect(try !pair.showsClearText { try pair.settle(at: .required) })
        #expect(pair.near.own.offer?.key != earlier)
    }
}

// Acts of other programs on the overlay on a real kernel: routes and devices that vanish, and a tunnel of another
// network that has the same number.
import API
import KernelNetwork
import NetworkAgents
import ServiceRules
import System
import Testing

@Suite(.serialized, .enabled(if: canMakeNamespaces, "needs root and ip"))
struct OverlayRepairTests {
    private func peer(_ node: String, _ network: String, _ address: String) throws -> OverlayPeer {
        let ranges = [network].compactMap { CIDR($0) }
        return try #require(
            OverlayPeer(node: node, podNetworks: ranges, addresses: [address].compactMap { IPAddress($0) }))
    }

    private func peers() throws -> [OverlayPeer] {
        [
            try peer("w1", "10.244.1.0/24", TestNode.address), try peer("w2", "10.244.2.0/24", TestNode.outside),
            try peer("w3", "10.244.3.0/24", "10.89.77.3")
        ]
    }

    /// The routes to other nodes' pods, in the caller's namespace.
    private static func ways() throws -> [String] {
        try Subprocess.run(["ip", "route"]).split(separator: "\n").map(String.init).filter { $0.contains("10.244.") }
    }

    @Test(arguments: [(OverlayBackend.vxlan, ["10.244.2.0", "10.244.3.0"]), (.hostGateway, [])])
    func `the ends of a node's tunnel are read from the kernel`(_ backend: OverlayBackend, _ wanted: [String]) throws {
        let (node, peers) = (try TestNode(pods: []), try peers())
        let ends = try node.inside {
            try Overlay(me: peers[0], backend: backend).reconcile(peers)
            return try Overlay.tunnelRoutes().map(\.gateway.description)
        }
        #expect(ends == wanted)
    }

    @Test(arguments: [OverlayBackend.vxlan, .hostGateway])
    func `a route that another program removes comes back, and one that it replaces stays`(
        _ backend: OverlayBackend
    ) throws {
        let (node, peers) = (try TestNode(pods: []), try peers())
        try node.inside {
            let losses = try LinkLossMonitor()
            let overlay = try Overlay(me: peers[0], backend: backend)
            try overlay.reconcile(peers)
            let devices = Set(overlay.devices.values)
            #expect(!losses.hasLoss(on: [4711]), "no device has this number")
            let before = try Self.ways()
            try Subprocess.run(["ip", "route", "replace", "blackhole", "10.244.3.0/24"])
            try Subprocess.run(["ip", "route", "delete", "10.244.2.0/24"])
            #expect(losses.hasLoss(on: devices))
            #expect(try overlay.restore() == .restored)
            #expect(try overlay.restore() == .whole)
            let after = try Self.ways()
            #expect(before.count == 2 && after.contains(before[0]) && after.contains { $0.hasPrefix("blackhole") })
        }
    }

    @Test(arguments: [
        (OverlayBackend.vxlan, "ip link delete tern.1", Overlay.Loss.gone),
        (.vxlan, "ip link set tern.1 down", .restored), (.vxlan, "ip address flush dev tern.1", .restored),
        (.hostGateway, "ip link set eth0 down; ip link set eth0 up", .restored),
        (.hostGateway, "ip address flush dev eth0; ip address add 10.89.77.1/24 dev eth0", .restored)
    ])
    func `pods of other nodes are reached again after their device was lost`(
        _ backend: OverlayBackend, _ loss: String, _ wanted: Overlay.Loss
    ) throws {
        let (node, peers) = (try TestNode(pods: []), try peers())
        try node.inside {
            let losses = try LinkLossMonitor()
            var overlay = try Overlay(me: peers[0], backend: backend)
            try overlay.reconcile(peers)
            let before = try Self.ways()
            try Subprocess.run(["sh", "-c", loss])
            #expect(try Self.ways() == [])
            #expect(losses.hasLoss(on: Set(overlay.devices.values)))
            let found = try overlay.restore()
            #expect(found == wanted)
            if found == .gone {
                overlay = try Overlay(me: peers[0], backend: backend)
                try overlay.reconcile(peers)
            }
            #expect(try Self.ways() == before && before.count == 2)
        }
        guard backend == .vxlan else { return }
        // The way through the tunnel needs more than routes.
        let pod = "10.244.2.5"
        try node.inside(.outside) {
            try Subprocess.run(["ip", "addr", "add", pod, "dev", "lo"])
            try Overlay(me: peers[1], backend: backend).reconcile(peers)
        }
        let server = try node.serve(.outside, pod, 8080, as: "far")
        #expect(try node.ask(.node, pod, 8080) == "far 10.244.1.0")
        withExtendedLifetime(server) {}
    }

    @Test func `a node whose tunnel's number another network has takes the next one, and tells it`() throws {
        let (node, pod) = (try TestNode(pods: ["10.244.1.2"]), "10.244.2.5")
        let peers = try peers()
        let words = "type vxlan id 1 local \(TestNode.address) dev eth0 dstport 8472 nolearning"
        try node.inside { try Subprocess.run(["sh", "-c", "ip link add flannel.1 \(words); ip link set flannel.1 up"]) }
        let number = try node.inside {
            let refusal = #expect(throws: NetlinkError.self) {
                try Overlay(me: peers[0], backend: .vxlan, number: 1)
            }
            #expect(refusal?.description.contains("flannel.1 has the tunnel number 1") == true)
            let overlay = try Overlay(me: peers[0], backend: .vxlan)
            try overlay.reconcile(peers)
            #expect(overlay.rival == "flannel.1")
            let nodes = try #require(overlay.tunnelPeers)
            try NFTables().run(NetworkAgent.tunnelScript(nodes, .v4, number: overlay.tunnelNumber ?? 0))
            return overlay.tunnelNumber
        }
        #expect(number == 84)
        // The other node has the usual number, and learns this one from the Node.
        let told = OverlayPeer([
            "metadata": ["name": "w1", "annotations": .object([OverlayPeer.tunnelAnnotation: "84"])],
            "spec": ["podCIDR": "10.244.1.0/24"],
            "status": ["addresses": [["type": "InternalIP", "address": .string(TestNode.address)]]]
        ])
        let first = try #require(told)
        try node.inside(.outside) {
            try Subprocess.run(["ip", "addr", "add", pod, "dev", "lo"])
            try Overlay(me: peers[1], backend: .vxlan).reconcile([first, peers[1]])
        }
        let server = try node.serve(.outside, pod, 8080, as: "far")
        #expect(try node.ask(.pod("10.244.1.2"), pod, 8080) == "far 10.244.1.2")
        withExtendedLifetime(server) {}
        try node.inside {
            try Subprocess.run(["ip", "link", "delete", "flannel.1"])
            #expect(try Overlay(me: peers[0], backend: .vxlan).tunnelNumber == 1)
        }
    }

    @Test(arguments: ["0", "16777216", "-1", "x", "", "1e3", " 7"])
    func `a Node with a number that no tunnel can have counts as one without`(_ text: String) {
        let node: JSON = [
            "metadata": ["name": "w1", "annotations": .object([OverlayPeer.tunnelAnnotation: .string(text)])],
            "spec": ["podCIDR": "10.244.1.0/24"],
            "status": ["addresses": [["type": "InternalIP", "address": "10.0.0.1"]]]
        ]
        #expect(OverlayPeer(node)?.tunnelNumber == 1)
    }
}

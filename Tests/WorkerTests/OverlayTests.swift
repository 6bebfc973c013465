import API
import KernelNetwork
import System
import Testing

/// A node with the ranges and addresses that the texts name.
private func overlayPeer(_ node: String, _ networks: String..., at addresses: String...) throws -> OverlayPeer {
    let peer = OverlayPeer(
        node: node, podNetworks: networks.compactMap { CIDR($0) },
        addresses: addresses.compactMap { IPAddress($0) })
    return try #require(peer)
}

@Suite struct OverlayTests {
    func peer(_ node: String, _ network: String, _ last: UInt8) throws -> OverlayPeer {
        try overlayPeer(node, network, at: "10.89.0.\(last)")
    }

    @Test func `the plan adds what is missing and removes what is gone, never this node`() throws {
        let a = try peer("a", "10.244.0.0/24", 1)
        let b = try peer("b", "10.244.1.0/24", 2)
        let c = try peer("c", "10.244.2.0/24", 3)
        #expect(OverlayChange.plan(current: [b], desired: [a, c], except: "a") == OverlayChange(remove: [b], add: [c]))
    }

    @Test func `a moved node is removed before it is added`() throws {
        let old = try peer("b", "10.244.1.0/24", 2)
        let new = try peer("b", "10.244.1.0/24", 9)
        #expect(
            OverlayChange.plan(current: [old], desired: [new], except: "a") == OverlayChange(remove: [old], add: [new]))
    }

    @Test func `two nodes never share a pod network`() throws {
        let b = try peer("b", "10.244.1.0/24", 2)
        let c = try peer("c", "10.244.1.0/24", 3)
        #expect(OverlayChange.plan(current: [], desired: [c, b], except: "a").add == [b])
    }

    @Test(arguments: ["10.244.1.0/24", "10.244.1.0/25", "10.244.1.128/25", "10.244.0.0/16", "10.244.1.7/32"])
    func `the older of two nodes keeps its pod network when the ranges overlap`(_ range: String) throws {
        var old = try peer("w2", "10.244.1.0/24", 2)
        var new = try peer("aaa", range, 77)
        let other = try peer("w3", "10.244.2.0/24", 3)
        (old.since, new.since) = ("2026-01-01T00:00:00Z", "2026-01-01T00:00:01Z")
        for desired in [[new, old, other], [other, old, new]] {
            let plan = OverlayChange.plan(current: [old, other], desired: desired, except: "w1")
            // The other node is older than both: it has no time.
            #expect(plan.remove.isEmpty && plan.add.isEmpty)
        }
        let own = try #require(CIDR("10.244.1.0/24"))
        #expect(OverlayChange.plan(current: [], desired: [new], except: "w1", own: [own]).add.isEmpty)
    }

    @Test func `a node's peer knows its age, and no address that means another machine each time`() {
        let node: JSON = [
            "metadata": ["name": "w1", "creationTimestamp": "2026-01-01T00:00:00Z"],
            "spec": ["podCIDR": "10.244.7.0/24"],
            "status": [
                "addresses": [
                    ["type": "InternalIP", "address": "127.0.0.1"], ["type": "InternalIP", "address": "10.89.0.7"]
                ]
            ]
        ]
        #expect(OverlayPeer(node)?.since == "2026-01-01T00:00:00Z")
        #expect(OverlayPeer(node)?.tunnelNumber == 1)
        #expect(OverlayPeer(node)?.addresses.map(\.description) == ["10.89.0.7"])
    }

    @Test func `bad networks are refused`() {
        for text in [
            "", "10.244.0.0", "10.244.0.0/33", "10.244.0/24", "x/24", "fd00::/129", "fd00::1%eth0/64", "fd00::/-1",
            "::ffff:10.0.0.0/104"
        ] { #expect(CIDR(text) == nil) }
    }

    @Test func `a node's peer has the first range and address of each family, in the API's order`() throws {
        let node: JSON = [
            "metadata": ["name": "w1"],
            "spec": ["podCIDR": "fd00:1:0:7::/64", "podCIDRs": ["fd00:1:0:7::/64", "10.244.7.0/24"]],
            "status": [
                "addresses": [
                    ["type": "InternalIP", "address": "fd89::7"], ["type": "InternalIP", "address": "10.89.0.7"],
                    ["type": "InternalIP", "address": "10.89.0.8"], ["type": "Hostname", "address": "w1"]
                ]
            ]
        ]
        let peer = try overlayPeer("w1", "fd00:1:0:7::/64", "10.244.7.0/24", at: "fd89::7", "10.89.0.7")
        #expect(OverlayPeer(node) == peer)
        #expect(OverlayPeer(["metadata": ["name": "w1"], "spec": ["podCIDR": "10.244.7.0/24"]]) == nil)
    }

    @Test(arguments: ["fd00:10:244:%::/64", "fd00:10:%::/48", "fd00:10:244:1%0::/60", "fd00::%:0/112", "10.%.0.0/24"])
    func `nodes of one cluster have different link addresses`(_ form: String) throws {
        let links = try (0..<16).map { number in
            let range = form.map { $0 == "%" ? String(number, radix: form.contains(":") ? 16 : 10) : String($0) }
            return try overlayPeer("w", range.joined(), at: "10.89.0.1").mac
        }
        #expect(Set(links).count == 16 && links.allSatisfy { $0.count == 6 && $0[0] == 2 })
    }
}

/// The overlay's device and routes on a real kernel.
@Suite(.serialized, .enabled(if: canMakeNamespaces, "needs root and ip"))
struct OverlayKernelTests {
    let node: TestNode
    init() throws { node = try TestNode(pods: []) }

    func peer(_ name: String, _ network: String, _ address: String) throws -> OverlayPeer {
        try overlayPeer(name, network, at: address)
    }

    func routes() throws -> String { try node.inside { try Subprocess.run(["ip", "route"]) } }

    @Test(arguments: [OverlayBackend.vxlan, .hostGateway])
    func
        `a restart keeps the routes to other nodes until it knows the nodes, then removes those of nodes that are gone`(
            _ backend: OverlayBackend
        ) throws
    {
        let me = try peer("w1", "10.244.1.0/24", TestNode.address)
        let others = [try peer("w2", "10.244.2.0/24", "10.89.77.2"), try peer("w3", "10.244.3.0/24", "10.89.77.3")]
        try node.inside { try Overlay(me: me, backend: backend).reconcile([me] + others) }
        let before = try routes()
        #expect(before.contains("10.244.2.0/24") && before.contains("10.244.3.0/24"))
        try node.inside { _ = try Overlay(me: me, backend: backend) }
        #expect(try routes() == before)
        try node.inside { try Overlay(me: me, backend: backend).reconcile([me, others[0]]) }
        let after = try routes()
        #expect(after.contains("10.244.2.0/24") && !after.contains("10.244.3.0/24"))
    }

    @Test(arguments: [OverlayBackend.vxlan, .hostGateway], ["10.244.2.0/24", "10.244.2.0/25"])
    func `a wrong node that comes and goes leaves the way to the others as it was`(
        _ backend: OverlayBackend, _ range: String
    ) throws {
        let me = try peer("w1", "10.244.1.0/24", TestNode.address)
        let known = (try peer("w2", "10.244.2.0/24", TestNode.outside), try peer("aaa", range, "10.89.77.9"))
        @Sendable func ways() throws -> String {
            let forwarding =
                backend == .vxlan ? try Subprocess.run(["bridge", "fdb", "show", "dev", Overlay.device]) : ""
            return try Subprocess.run(["ip", "route"]) + Subprocess.run(["ip", "neigh", "show", "nud", "permanent"])
                + forwarding
        }
        // Also when the wrong one is the older of the two.
        for (one, another) in [("1", "2"), ("2", "1")] {
            let (before, after) = try node.inside {
                var (right, wrong) = known
                (right.since, wrong.since) = (one, another)
                let overlay = try Overlay(me: me, backend: backend)
                try overlay.reconcile([me, right])
                let before = try ways()
                try overlay.reconcile([me, wrong, right])
                if right.since < wrong.since { #expect(try ways() == before) }
                try overlay.reconcile([me, right])
                return (before, try ways())
            }
            #expect(before.contains(TestNode.outside) && after == before)
        }
    }

    /// The outside machine is the other node; its pod's addresses are its own.
    @Test(arguments: [
        (OverlayBackend.vxlan, [TestNode.address, TestNode.addressV6]),
        (OverlayBackend.vxlan, [TestNode.addressV6, TestNode.address]),
        (OverlayBackend.hostGateway, [TestNode.addressV6, TestNode.address])
    ])
    func `a tunnel of either family carries both, and so do direct routes`(
        _ backend: OverlayBackend, _ addresses: [String]
    ) throws {
        let node = try TestNode(pods: ["10.244.1.2"], isDual: true)
        let me = try overlayPeer(
            "w1", "10.244.1.0/24", "fd00:10:244:1::/64", at: addresses[0], addresses[1])
        let others = addresses.map { $0 == TestNode.address ? TestNode.outside : TestNode.outsideV6 }
        let other = try overlayPeer("w2", "10.244.2.0/24", "fd00:10:244:2::/64", at: others[0], others[1])
        let pods = ["10.244.2.5", "fd00:10:244:2::5"]
        try node.inside(.outside) {
            for pod in pods {
                try Subprocess.run(["ip", "addr", "add", pod, "dev", "lo"] + (pod.contains(":") ? ["nodad"] : []))
            }
            try Overlay(me: other, backend: backend).reconcile([me, other])
        }
        let mtu = try node.inside {
            let overlay = try Overlay(me: me, backend: backend)
            try overlay.reconcile([me, other])
            return overlay.mtu
        }
        let headers: UInt32 = addresses[0] == TestNode.address ? 50 : 70
        #expect(mtu == (backend == .vxlan ? 1500 - headers : 1500))
        for (pod, own) in zip(pods, ["10.244.1.2", "fd00:10:244:1::2"]) {
            let server = try node.serve(.outside, pod, 8080, as: "far")
            #expect(try node.ask(.pod("10.244.1.2"), pod, 8080) == "far \(own)")
            let way = try node.inside { try Subprocess.run(["ip", "route", "get", pod]) }
            #expect(way.contains(backend == .vxlan ? Overlay.device : "eth0"))
            withExtendedLifetime(server) {}
        }
        try node.inside { try Overlay(me: me, backend: backend).reconcile([me]) }
        let left = try node.inside { try Subprocess.run(["ip", "-6", "route"]) }
        #expect(!left.contains("fd00:10:244:2::/64"))
    }

    @Test(arguments: [OverlayBackend.vxlan, .hostGateway])
    func `the route to a node that gets a second range and another address is not touched`(
        _ backend: OverlayBackend
    ) throws {
        let dual = try TestNode(pods: [], isDual: true)
        let me = try overlayPeer(
            "w1", "10.244.1.0/24", "fd00:10:244:1::/64", at: TestNode.address, TestNode.addressV6)
        let first = try overlayPeer("w2", "10.244.2.0/24", at: TestNode.outside)
        let second = try overlayPeer(
            "w2", "10.244.2.0/24", "fd00:10:244:2::/64", at: TestNode.outside, TestNode.outsideV6)
        let routes = try dual.inside {
            let overlay = try Overlay(me: me, backend: backend)
            try overlay.reconcile([me, first])
            let shown = try Subprocess.run(["ip", "route", "show", "10.244.2.0/24"])
            // A route that is set again loses this mark.
            let words = shown.split(whereSeparator: \.isWhitespace).map(String.init)
            try Subprocess.run(["ip", "route", "change"] + words + ["mtu", "1333"])
            try overlay.reconcile([me, second])
            return try Subprocess.run(["ip", "route"]) + Subprocess.run(["ip", "-6", "route"])
        }
        #expect(routes.contains("mtu 1333") && routes.contains("fd00:10:244:2::/64"), "\(routes)")
    }

    @Test func `a node that gets another pod range gets another device`() throws {
        let old = try peer("w1", "10.244.1.0/24", TestNode.address)
        let new = try peer("w1", "10.244.9.0/24", TestNode.address)
        let other = try peer("w2", "10.244.2.0/24", "10.89.77.2")
        try node.inside { try Overlay(me: old, backend: .vxlan).reconcile([old, other]) }
        try node.inside { try Overlay(me: new, backend: .vxlan).reconcile([new, other]) }
        let device = try node.inside { try Subprocess.run(["ip", "addr", "show", Overlay.device]) }
        #expect(
            device.contains("02:74:0a:f4:09:00") && device.contains("10.244.9.0/32")
                && !device.contains("10.244.1.0/32"))
        #expect(try routes().contains("10.244.2.0/24"))
    }
}

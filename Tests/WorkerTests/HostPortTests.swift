import API
import CRI
import KernelNetwork
import Logging
import Pods
import ServiceRules
import Testing

struct HostPortTests {
    private let pod = testPod([
        "containers": [
            [
                "name": "c", "image": "img",
                "ports": [
                    ["containerPort": 8080, "hostPort": 80],
                    ["containerPort": 53, "hostPort": 53, "protocol": "UDP", "hostIP": "10.89.0.21"],
                    ["containerPort": 9000]
                ]
            ]
        ]
    ])

    @Test func `the ports of a pod lead to it while its sandbox runs`() {
        var pods = NodePods(hostIPs: ["10.89.0.21"])
        pods.sync([pod], now: 1)
        #expect(pods.hostPorts == [])
        var sandbox = Sandbox()
        sandbox.id = "s"
        sandbox.isReady = true
        let seen = ObservedPod(sandboxes: [sandbox], ips: ["10.244.1.5"])
        pods.observe(["u1": seen], epochs: pods.epochs, now: 2)
        #expect(pods.hostPorts.map(\.hostPort) == [80, 53])
        #expect(pods.hostPorts.map(\.transport) == ["tcp", "udp"])
        #expect(pods.hostPorts.allSatisfy { $0.podAddress == "10.244.1.5" })
        sandbox.isReady = false
        pods.observe(["u1": ObservedPod(sandboxes: [sandbox])], epochs: pods.epochs, now: 3)
        #expect(pods.hostPorts == [])
    }

    static func rule(
        _ port: Int32, host: String = "", transport: String = "tcp", to pod: String = "10.244.1.2"
    ) -> HostPortRule? {
        HostPortRule(transport: transport, hostAddress: host, hostPort: port, podAddress: pod, podPort: 8080)
    }

    @Test func `a UDP connection to a host port is stale when the port leads to another pod`() throws {
        func flow(_ destination: String, _ server: String) throws -> TrackedFlow {
            TrackedFlow(
                transport: 17, destination: try #require(IPAddress(destination)), destinationPort: 53,
                server: try #require(IPAddress(server)), serverPort: 8080, isAnswered: true)
        }
        var stale = StaleFlows()
        stale.add(try #require(Self.rule(53, transport: "udp", to: "10.244.1.3")))
        let present = stale.at(nodeAddresses: [try #require(IPAddress("10.89.0.21"))])
        let (old, new) = (try flow("10.89.0.21", "10.244.1.2"), try flow("10.89.0.21", "10.244.1.3"))
        #expect(present.isStale(old))
        #expect(!present.isStale(new))
        let elsewhere = try flow("192.0.2.1", "10.244.1.2")
        #expect(!present.isStale(elsewhere))
    }

    @Test func `a malformed address, port or protocol makes no rule`() {
        #expect(Self.rule(80) != nil && Self.rule(80, host: "0.0.0.0")?.hostAddress == nil)
        #expect(Self.rule(80, host: "1.1.1.1; flush ruleset") == nil)
        #expect(Self.rule(0) == nil && Self.rule(70000) == nil && Self.rule(80, transport: "icmp") == nil)
        #expect(Self.rule(80, to: "10.244.1") == nil)
        #expect(!HostPortScript.text([]).contains("chain"))
    }
}

/// Host ports and the services that a node answers itself, on a real kernel.
@Suite(.serialized, .enabled(if: canMakeNamespaces, "needs root and ip"))
struct HostPortTrafficTests {
    let node: TestNode
    let local: [LocalService]

    init() throws {
        node = try TestNode()
        local = [
            LocalService(
                address: try #require(IPAddress("10.96.0.1")), port: 443, transports: [.tcp], listeningPort: 6444),
            LocalService(
                address: try #require(IPAddress("10.96.0.10")), port: 53, transports: [.udp, .tcp],
                listeningPort: 6453)
        ]
        let local = local
        try node.inside {
            try LocalAddresses.add(["10.96.0.1", "10.96.0.10"])
            try NFTables().run(NodeTable.text(local))
        }
    }

    func apply(_ rules: [HostPortRule?]) throws {
        let (rules, reserved) = (rules.compactMap(\.self), local.map(\.address))
        try node.inside { try NFTables().run(HostPortScript.text(rules, reserved: reserved, ownPorts: [6444])) }
    }

    @Test func `host ports 443 and 53 leave the API's and the DNS server's addresses alone`() throws {
        let servers = [
            try node.serve(.node, "10.96.0.1", 6444, as: "api"), try node.serve(.node, "10.96.0.10", 6453, as: "dns"),
            try node.serve(.pod("10.244.1.2"), "0.0.0.0", 8080, as: "pod")
        ]
        try apply([HostPortTests.rule(443), HostPortTests.rule(53, transport: "udp"), HostPortTests.rule(53)])
        for place in [TestNode.Place.pod("10.244.1.3"), .node] {
            #expect(try node.ask(place, "10.96.0.1", 443)?.hasPrefix("api") == true)
            #expect(try node.ask(place, "10.96.0.10", 53)?.hasPrefix("dns") == true)
            #expect(try node.ask(place, "10.96.0.10", 53, udp: true)?.hasPrefix("dns") == true)
            #expect(try node.ask(place, TestNode.address, 443)?.hasPrefix("pod") == true)
        }
        #expect(try node.ask(.outside, TestNode.address, 53, udp: true)?.hasPrefix("pod") == true)
        withExtendedLifetime(servers) {}
    }

    @Test
    func `another program may listen on ports 443 and 53 of every address, and is not reached through a Service's`()
        throws
    {
        let servers = [
            try node.serve(.node, "10.96.0.1", 6444, as: "api"), try node.serve(.node, "0.0.0.0", 443, as: "ingress"),
            try node.serve(.node, "0.0.0.0", 53, as: "resolver")
        ]
        #expect(try node.ask(.pod("10.244.1.2"), "10.96.0.1", 443)?.hasPrefix("api") == true)
        #expect(try node.ask(.outside, TestNode.address, 443)?.hasPrefix("ingress") == true)
        #expect(try node.ask(.pod("10.244.1.2"), "10.96.0.1", 53) == nil)
        #expect(try node.ask(.pod("10.244.1.2"), "10.96.0.10", 443) == nil)
        withExtendedLifetime(servers) {}
    }

    @Test func `a host port is reached through 127_0_0_1, the node's own ports stay its own`() throws {
        let servers = [
            try node.serve(.pod("10.244.1.2"), "0.0.0.0", 8080, as: "one"),
            try node.serve(.pod("10.244.1.3"), "0.0.0.0", 8080, as: "two"),
            try node.serve(.node, "127.0.0.1", 6444, as: "balancer")
        ]
        // As upstream's conformance test has it: one port, two addresses of the node.
        try apply([
            HostPortTests.rule(54323, host: "127.0.0.1"),
            HostPortTests.rule(54323, host: TestNode.address, to: "10.244.1.3"),
            HostPortTests.rule(6444), HostPortTests.rule(8081)
        ])
        // The test sets `route_localnet` in place of the host port agent; the table of the proxy masquerades.
        let place = try Sample.place()
        try node.inside {
            let device = try LocalAddresses.device(towards: try #require(IPAddress("10.244.1.2")))
            #expect(device == "veth0")
        }
        try node.inside { [node] in try node.writeSetting("net/ipv4/conf/veth0/route_localnet", "1") }
        try node.inside {
            try RuleKeeper(place: place, logger: Logger(label: "test")).apply(ServiceState(), changed: [])
        }
        #expect(try node.ask(.node, "127.0.0.1", 54323)?.hasPrefix("one") == true)
        #expect(try node.ask(.node, TestNode.address, 54323)?.hasPrefix("two") == true)
        #expect(try node.ask(.node, "127.0.0.1", 8081)?.hasPrefix("one") == true)
        #expect(try node.ask(.node, "127.0.0.1", 6444)?.hasPrefix("balancer") == true)
        withExtendedLifetime(servers) {}
    }
}

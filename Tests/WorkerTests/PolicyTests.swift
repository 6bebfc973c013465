import API
import KernelNetwork
import ServiceRules
import Testing

/// Network policies on a real kernel.
@Suite(.serialized, .enabled(if: canMakeNamespaces, "needs root and ip"))
struct PolicyTrafficTests {
    private let node: TestNode
    private let services: [LocalService]
    private let one = "10.244.1.2"
    private let two = "10.244.1.3"

    init() throws {
        node = try TestNode()
        let dns = LocalService(
            address: try #require(IPAddress("10.96.0.10")), port: 53, transports: [.udp, .tcp],
            listeningPort: 6453)
        services = [dns]
        try node.inside {
            try LocalAddresses.add(["10.96.0.10"])
            try NFTables().run(NodeTable.text([dns]))
        }
    }

    private func apply(_ rules: [PodFirewall.Rule], _ pods: [String: PodFirewall.Pod]) throws {
        var firewall = PodFirewall()
        (firewall.rules, firewall.pods) = (rules, pods)
        let script = PolicyScript.text(firewall, services: services)
        try node.inside { try NFTables().run(script) }
    }

    private func reaches(
        _ place: TestNode.Place, _ address: String, _ port: UInt16, udp: Bool = false
    ) throws -> Bool {
        try node.ask(place, address, port, udp: udp) != nil
    }

    private static func tcp(_ ports: ClosedRange<Int64>) -> PodFirewall.Ports { .init(transport: "TCP", range: ports) }

    @Test func `a closed pod answers its own node and nobody else`() throws {
        let server = try node.serve(.pod(one), "0.0.0.0", 80, as: "one")
        #expect(try reaches(.pod(two), one, 80) && reaches(.outside, one, 80))
        try apply([], [one: .init(ingress: [])])
        #expect(try !reaches(.pod(two), one, 80) && !reaches(.outside, one, 80) && reaches(.node, one, 80))
        try apply([], [:])
        #expect(try reaches(.pod(two), one, 80))
        withExtendedLifetime(server) {}
    }

    @Test func `peers, exceptions and ports decide what comes in`() throws {
        let servers = [80, 81, 90].map { try? node.serve(.pod(one), "0.0.0.0", $0, as: "one") }
        let rules = [
            PodFirewall.Rule(peers: [two], ports: [Self.tcp(80...85)]),
            PodFirewall.Rule(peers: ["10.89.77.0/24"], except: ["\(TestNode.outside)/32"], ports: nil)
        ]
        try apply(rules, [one: .init(ingress: [0, 1])])
        #expect(try reaches(.pod(two), one, 80) && reaches(.pod(two), one, 81))
        #expect(try !reaches(.pod(two), one, 90) && !reaches(.pod(two), one, 80, udp: true))
        #expect(try !reaches(.outside, one, 80))
        try apply([.init(peers: ["10.89.77.0/24", TestNode.outside], ports: nil)], [one: .init(ingress: [0])])
        #expect(try reaches(.outside, one, 90) && !reaches(.pod(two), one, 80))
        withExtendedLifetime(servers) {}
    }

    @Test func `a pod that may send nothing reaches neither pods nor DNS, and a rule for port 53 opens DNS`() throws {
        let servers = [
            try node.serve(.pod(two), "0.0.0.0", 80, as: "two"), try node.serve(.node, "10.96.0.10", 6453, as: "dns"),
            try node.serve(.pod(one), "0.0.0.0", 80, as: "one")
        ]
        try apply([], [one: .init(egress: [])])
        #expect(try !reaches(.pod(one), two, 80) && !reaches(.pod(one), "10.96.0.10", 53, udp: true))
        // Answers to others pass.
        #expect(try reaches(.pod(two), one, 80) && reaches(.pod(two), "10.96.0.10", 53, udp: true))
        let dns = PodFirewall.Rule(
            peers: ["10.96.0.10"], ports: [.init(transport: "UDP", range: 53...53), Self.tcp(53...53)])
        try apply([dns], [one: .init(egress: [0])])
        #expect(try reaches(.pod(one), "10.96.0.10", 53, udp: true) && reaches(.pod(one), "10.96.0.10", 53))
        #expect(try !reaches(.pod(one), two, 80))
        withExtendedLifetime(servers) {}
    }

    @Test func `nothing but addresses and ports gets into the kernel's script`() throws {
        var firewall = PodFirewall()
        firewall.rules = [
            .init(peers: ["0.0.0.0/0; flush ruleset"], ports: nil), .init(peers: [two], ports: [Self.tcp(0...70_000)]),
            .init(peers: [two], ports: [.init(transport: "TCP } flush", range: nil)])
        ]
        firewall.pods = ["10.0.0.1; flush ruleset": .init(ingress: [0]), one: .init(ingress: [0, 1, 2])]
        let script = PolicyScript.text(firewall)
        #expect(!script.contains("flush"))
        try node.inside { try NFTables().run(script) }
    }
}

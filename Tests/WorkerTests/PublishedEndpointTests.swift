// The Services `kubernetes` and `kube-dns` when they lead to their endpoints: the decision, and a real kernel.
import API
import KernelNetwork
import ServiceRules
import TestSupport
import Testing

private func ownServices() throws -> [LocalService] {
    [
        LocalService(address: try #require(IPAddress("10.96.0.1")), port: 443, transports: [.tcp], listeningPort: 6444),
        LocalService(
            address: try #require(IPAddress("10.96.0.10")), port: 53, transports: [.udp, .tcp], listeningPort: 6453)
    ]
}

extension PublishedEndpoints {
    /// Adds a Service with one port for TCP and UDP, and its endpoints.
    fileprivate mutating func add(_ key: String, _ address: String, _ port: Int64, to targets: [String], _ last: Int64)
    {
        let (namespace, name) = (String(key.prefix { $0 != "/" }), String(key.drop { $0 != "/" }.dropFirst()))
        func ports(_ number: Int64) -> JSON {
            .array(["TCP", "UDP"].map { ["name": .string($0), "protocol": .string($0), "port": .int(number)] })
        }
        let service: JSON = [
            "metadata": [
                "name": .string(name), "namespace": .string(namespace),
                "labels": ["service.kubernetes.io/service-proxy-name": "tern"]
            ], "spec": ["clusterIP": .string(address), "ports": ports(port)]
        ]
        let slice: JSON = [
            "metadata": [
                "name": "a", "namespace": .string(namespace), "labels": ["kubernetes.io/service-name": .string(name)]
            ], "addressType": "IPv4", "ports": ports(last),
            "endpoints": .array(targets.map { ["addresses": [.string($0)]] })
        ]
        set(Self.read(service), key: key)
        replace(nil, by: ProxySlice(slice, node: "w1"))
    }

    fileprivate func targets(failed: Set<ServiceTarget> = []) throws -> [[String]] {
        applied(to: try ownServices(), failed: failed).map { $0.endpoints[.tcp]?.map(\.description) ?? [] }
    }
}

struct PublishedEndpointTests {
    @Test func `DNS follows its endpoints, and the API only for a foreign policy engine`() throws {
        for includesAPI in [false, true] {
            var endpoints = PublishedEndpoints(node: "w1", includesAPI: includesAPI)
            endpoints.add("default/kubernetes", "10.96.0.1", 443, to: ["10.0.0.1"], 6443)
            endpoints.add("kube-system/kube-dns", "10.96.0.10", 53, to: ["10.244.1.2"], 1053)
            #expect(try endpoints.targets() == [includesAPI ? ["10.0.0.1:6443"] : [], ["10.244.1.2:1053"]])
            endpoints.set([], key: "kube-system/kube-dns")
            #expect(try endpoints.targets()[1] == [])
        }
    }

    @Test func `a master that the balancer has given up gets no connection`() throws {
        var endpoints = PublishedEndpoints(node: "w1", includesAPI: true)
        endpoints.add("default/kubernetes", "10.96.0.1", 443, to: ["10.0.0.1", "10.0.0.2"], 6443)
        let dead = try ["10.0.0.1", "10.0.0.2"].map { ServiceTarget(address: try #require(IPAddress($0)), port: 6443) }
        #expect(try endpoints.targets(failed: [dead[0]])[0] == ["10.0.0.2:6443"])
        #expect(try endpoints.targets(failed: Set(dead))[0] == [])
    }

    @Test func `another Service takes over neither address, and an endpoint makes no loop`() throws {
        var endpoints = PublishedEndpoints(node: "w1", includesAPI: true)
        endpoints.add("shop/kube-dns", "10.96.0.10", 53, to: ["10.244.1.2"], 53)
        endpoints.add("default/kubernetes", "10.96.0.1", 443, to: ["10.96.0.1"], 443)
        #expect(try endpoints.targets() == [[], []])
    }
}

@Suite(.serialized, .enabled(if: canMakeNamespaces, "needs root and ip"))
struct PublishedEndpointTrafficTests {
    @Test func `pods reach the published endpoints, and the node keeps its balancer for the API`() throws {
        let node = try TestNode(pods: ["10.244.1.2", "10.244.1.3", "10.244.1.9"])
        var endpoints = PublishedEndpoints(node: "w1", includesAPI: true)
        endpoints.add("default/kubernetes", "10.96.0.1", 443, to: ["10.244.1.9"], 6443)
        endpoints.add("kube-system/kube-dns", "10.96.0.10", 53, to: ["10.244.1.2", "10.244.1.3"], 1053)
        let script = NodeTable.text(endpoints.applied(to: try ownServices()))
        try node.inside {
            try LocalAddresses.add(["10.96.0.1", "10.96.0.10"])
            try NFTables().run(script)
        }
        let servers = [
            try node.serve(.pod("10.244.1.9"), "0.0.0.0", 6443, as: "master"),
            try node.serve(.node, "10.96.0.1", 6444, as: "balancer"),
            try node.serve(.pod("10.244.1.2"), "0.0.0.0", 1053, as: "one"),
            try node.serve(.pod("10.244.1.3"), "0.0.0.0", 1053, as: "two")
        ]
        #expect(try node.ask(.pod("10.244.1.2"), "10.96.0.1", 443) == "master 10.244.1.2")
        #expect(try node.ask(.node, "10.96.0.1", 443) == "balancer 10.96.0.1")
        for (place, udp) in [(TestNode.Place.node, true), (.pod("10.244.1.2"), true), (.pod("10.244.1.2"), false)] {
            let answers = try (0..<40).map { _ in try node.ask(place, "10.96.0.10", 53, udp: udp) ?? "nothing" }
            #expect(Set(answers.map { $0.prefix(3) }) == ["one", "two"])
            if case .pod = place { #expect(answers.contains("two 10.244.1.2")) }
        }
        withExtendedLifetime(servers) {}
    }
}

// The proxy's table on a real kernel: connections through services, ports and policies, in namespaces of the test's
// own.
import API
import CLinux
import Glibc
import KernelNetwork
import Logging
import ServiceRules
import System
import TestSupport
import Testing

@Suite(.serialized, .enabled(if: canMakeNamespaces, "needs root and ip"))
struct ServiceTrafficTests {
    let node: TestNode

    init() throws { node = try TestNode() }

    /// Has the node's kernel agree with these.
    func apply(_ services: [JSON], _ slices: [JSON], _ reserved: ReservedAddresses = ReservedAddresses()) throws {
        let (state, place) = (Sample.state(services, slices), try Sample.place(reserved))
        try node.inside {
            try RuleKeeper(place: place, logger: Logger(label: "test")).apply(state, changed: state.keys)
        }
    }

    func answers(_ place: TestNode.Place, _ address: String, _ port: UInt16, udp: Bool = false) throws -> Set<String> {
        var found: Set<String> = []
        for _ in 0..<20 {
            found.insert(String(try node.ask(place, address, port, udp: udp)?.split(separator: " ").first ?? "-"))
        }
        return found
    }

    @Test func `a service address spreads connections of pods, node and others; ports that it has not are refused`()
        throws
    {
        let servers = [
            try node.serve(.pod("10.244.1.2"), "0.0.0.0", 8080, as: "a"),
            try node.serve(.pod("10.244.1.3"), "0.0.0.0", 8080, as: "b")
        ]
        let endpoints = [Sample.endpoint("10.244.1.2"), Sample.endpoint("10.244.1.3")]
        try apply(
            [
                Sample.service(
                    "web", ip: "10.96.0.50", ports: [["name": "http", "port": 80, "nodePort": 30080]],
                    ["type": "NodePort"])
            ], [Sample.slice("web", endpoints)])
        #expect(try answers(.pod("10.244.1.2"), "10.96.0.50", 80) == ["a", "b"])
        #expect(try answers(.node, "10.96.0.50", 80) == ["a", "b"])
        #expect(try answers(.outside, "10.96.0.50", 80) == ["a", "b"])
        #expect(try answers(.outside, TestNode.address, 30080) == ["a", "b"])
        #expect(try node.ask(.node, "10.96.0.50", 81) == nil)
        let seen = try node.ask(.pod("10.244.1.3"), "10.96.0.50", 80)
        // A pod keeps its address, but for a connection to itself.
        #expect(seen == "a 10.244.1.3" || seen == "b 10.244.1.1", "\(seen ?? "nothing")")
        withExtendedLifetime(servers) {}
    }

    @Test func `a service with more endpoints than single rules may choose from spreads over all of them`() throws {
        let ports = (0..<UInt16(ServiceRule.rulesMax + 4)).map { 9000 + $0 }
        let servers = try ports.map { try node.serve(.pod("10.244.1.2"), "0.0.0.0", $0, as: "p\($0)") }
        var slices: [JSON] = []
        for port in ports {
            var slice = Sample.slice("many", [Sample.endpoint("10.244.1.2")], port: Int64(port))
            slice["metadata", "name"] = .string("many-\(port)")
            slices.append(slice)
        }
        // The external address has a chain of its own.
        let service = Sample.service(
            "many", ip: "10.96.0.60", ["externalIPs": ["192.0.2.7"], "externalTrafficPolicy": "Local"])
        try apply([service], slices)
        for address in ["10.96.0.60", "192.0.2.7"] {
            let found = try answers(.outside, address, 80)
            #expect(found.count > 5 && !found.contains("-"), "\(address): \(found)")
        }
        withExtendedLifetime(servers) {}
    }

    @Test func `with policy Local, outsiders reach this node's endpoints with their own address, or none`() throws {
        let servers = [
            try node.serve(.pod("10.244.1.2"), "0.0.0.0", 8080, as: "here"),
            try node.serve(.pod("10.244.1.3"), "0.0.0.0", 8080, as: "there")
        ]
        let service = Sample.service(
            "web", ip: "10.96.0.50",
            ["type": "LoadBalancer", "externalTrafficPolicy": "Local", "externalIPs": ["192.0.2.7"]])
        let there = Sample.endpoint("10.244.1.3", node: "w2")
        try apply([service], [Sample.slice("web", [Sample.endpoint("10.244.1.2"), there])])
        #expect(try node.ask(.outside, "192.0.2.7", 80) == "here \(TestNode.outside)")
        #expect(try answers(.pod("10.244.1.2"), "192.0.2.7", 80) == ["here", "there"])
        try apply([service], [Sample.slice("web", [there])])
        #expect(try node.ask(.outside, "192.0.2.7", 80) == nil)
        #expect(try answers(.pod("10.244.1.2"), "192.0.2.7", 80) == ["there"])
        #expect(try answers(.node, "192.0.2.7", 80) == ["there"])
        withExtendedLifetime(servers) {}
    }

    @Test func `source ranges keep others from a balancer's address, and from nothing else`() throws {
        let server = try node.serve(.pod("10.244.1.2"), "0.0.0.0", 8080, as: "a")
        func service(_ range: String) -> JSON {
            var service = Sample.service(
                "web", ip: "10.96.0.50", ["type": "LoadBalancer", "loadBalancerSourceRanges": [.string(range)]])
            service["status"] = ["loadBalancer": ["ingress": [["ip": "192.0.2.8"]]]]
            return service
        }
        let slices = [Sample.slice("web", [Sample.endpoint("10.244.1.2")])]
        try apply([service("10.89.77.2/32")], slices)
        #expect(try answers(.outside, "192.0.2.8", 80) == ["a"])
        try apply([service("203.0.113.0/24")], slices)
        #expect(try node.ask(.outside, "192.0.2.8", 80) == nil)
        #expect(try node.ask(.outside, "10.96.0.50", 80)?.hasPrefix("a") == true)
        withExtendedLifetime(server) {}
    }

    @Test func `a port that a load balancer does not have is refused at its announced address`() throws {
        let server = try node.serve(.pod("10.244.1.2"), "0.0.0.0", 8080, as: "a")
        var service = Sample.service("web", ip: "10.96.0.50", ["type": "LoadBalancer"])
        service["status"] = ["loadBalancer": ["ingress": [["ip": "192.0.2.8", "ipMode": "VIP"]]]]
        service["status", "conditions"] = [["type": "tern.local/Announced", "message": "192.0.2.8"]]
        try apply([service], [Sample.slice("web", [Sample.endpoint("10.244.1.2")])])
        #expect(try node.ask(.outside, "192.0.2.8", 80)?.hasPrefix("a") == true)
        let code = try node.inside(.outside) {
            let client = socket(AF_INET, Int32(SOCK_STREAM.rawValue), 0)
            defer { close(client) }
            return withAddress("192.0.2.8", 81) { connect(client, $0, $1) } == 0 ? 0 : errno
        }
        #expect(code == ECONNREFUSED)
        withExtendedLifetime(server) {}
    }

    @Test func `a client with affinity stays with its endpoint until the endpoint goes`() throws {
        let servers = [
            try node.serve(.pod("10.244.1.2"), "0.0.0.0", 8080, as: "a"),
            try node.serve(.pod("10.244.1.3"), "0.0.0.0", 8080, as: "b")
        ]
        let service = Sample.service("web", ip: "10.96.0.50", ["sessionAffinity": "ClientIP"])
        var state = Sample.state(
            [service], [Sample.slice("web", [Sample.endpoint("10.244.1.2"), Sample.endpoint("10.244.1.3")])])
        let (place, first) = (try Sample.place(), state)
        let keeper = Unguarded(
            try node.inside {
                let keeper = try RuleKeeper(place: place, logger: Logger(label: "test"))
                try keeper.apply(first, changed: first.keys)
                return Unguarded(keeper)
            }.value)
        let chosen = try answers(.outside, "10.96.0.50", 80)
        #expect(chosen.count == 1)
        _ = state.takeChanges()
        let other = chosen == ["a"] ? "10.244.1.3" : "10.244.1.2"
        if let slice = ProxySlice(Sample.slice("web", [Sample.endpoint(other)]), node: "w1") { state.set(slice) }
        let (changed, second) = (state.takeChanges(), state)
        try node.inside { try keeper.value.apply(second, changed: changed) }
        #expect(try answers(.outside, "10.96.0.50", 80) == (chosen == ["a"] ? ["b"] : ["a"]))
        withExtendedLifetime(servers) {}
    }

    @Test func `a UDP client that goes on sending follows its service to the next endpoint`() throws {
        let servers = [
            try node.serve(.pod("10.244.1.2"), "0.0.0.0", 5353, as: "a"),
            try node.serve(.pod("10.244.1.3"), "0.0.0.0", 5353, as: "b")
        ]
        let service = Sample.service("dns", ip: "10.96.0.53", ports: [["name": "http", "port": 53, "protocol": "UDP"]])
        func slice(_ address: String) -> JSON {
            Sample.slice("dns", [Sample.endpoint(address)], port: 5353, proto: "UDP")
        }
        let client = (TestNode.outside, UInt16(40000))
        try apply([service], [slice("10.244.1.2")])
        #expect(try node.ask(.outside, "10.96.0.53", 53, udp: true, from: client)?.hasPrefix("a") == true)
        try apply([service], [slice("10.244.1.3")])
        #expect(try node.ask(.outside, "10.96.0.53", 53, udp: true, from: client)?.hasPrefix("a") == true)
        let state = Sample.state([service], [slice("10.244.1.3")])
        try node.inside {
            var stale = StaleFlows()
            if let service = state.service("default/dns") { stale.add(service, state) }
            let table = try Conntrack()
            let flows = try table.flows(where: stale.isStale)
            #expect(flows.count == 1)
            for flow in flows { try table.remove(flow) }
        }
        #expect(try node.ask(.outside, "10.96.0.53", 53, udp: true, from: client)?.hasPrefix("b") == true)
        withExtendedLifetime(servers) {}
    }

    @Test func `programs of the node reach a UDP service that the node itself serves`() throws {
        let server = try node.serve(.node, "0.0.0.0", 5353, as: "here")
        let service = Sample.service("dns", ip: "10.96.0.53", ports: [["name": "http", "port": 53, "protocol": "UDP"]])
        try apply([service], [Sample.slice("dns", [Sample.endpoint(TestNode.address)], port: 5353, proto: "UDP")])
        try node.inside {
            // As an earlier worker left it.
            try Subprocess.run(["ip", "address", "add", "10.96.0.1/32", "dev", "lo"])
            try LocalAddresses.add(["10.96.0.1", "10.96.0.10"])
        }
        #expect(try node.ask(.node, "10.96.0.53", 53, udp: true) == "here \(TestNode.address)")
        withExtendedLifetime(server) {}
    }

    @Test func `connections reach the endpoints of the moment while these are replaced and their number changes`()
        throws
    {
        let ports = (0..<UInt16(6)).map { 9000 + $0 }
        let servers = try ports.map { try node.serve(.pod("10.244.1.2"), "0.0.0.0", $0, as: "p\($0)") }
        let service = Sample.service(
            "web", ip: "10.96.0.50", ports: [["name": "http", "port": 80, "nodePort": 30080]], ["type": "NodePort"])
        let place = try Sample.place()
        let keeper = Unguarded(
            try node.inside { Unguarded(try RuleKeeper(place: place, logger: Logger(label: "test"))) }.value)
        var state = Sample.state([service], [])
        var present: Set<UInt16> = []
        for wanted in [[0, 1], [1, 2], [1, 2, 3, 4], [4], [0, 5], []] as [[Int]] {
            let next = Set(wanted.map { ports[$0] })
            for port in present.union(next) {
                var slice = Sample.slice(
                    "web", next.contains(port) ? [Sample.endpoint("10.244.1.2")] : [], port: Int64(port))
                slice["metadata", "name"] = .string("web-\(port)")
                if let slice = ProxySlice(slice, node: "w1") { state.set(slice) }
            }
            present = next
            let (changed, now) = (state.takeChanges(), state)
            try node.inside { try keeper.value.apply(now, changed: changed) }
            let expected = next.isEmpty ? ["-"] : Set(next.map { "p\($0)" })
            #expect(try answers(.outside, "10.96.0.50", 80).isSubset(of: expected), "\(wanted)")
            #expect(try answers(.outside, TestNode.address, 30080).isSubset(of: expected), "\(wanted)")
        }
        withExtendedLifetime(servers) {}
    }

    @Test func `the table of an older program is replaced, whatever stands in it`() throws {
        let server = try node.serve(.pod("10.244.1.2"), "0.0.0.0", 8080, as: "a")
        let old = """
            table ip \(ServiceTable.name) {
              chain cluster/default/web/tcp/http { meta l4proto tcp dnat to 10.244.1.3:8080; }
              map services { type ipv4_addr : verdict; elements = { 10.96.0.50 : goto cluster/default/web/tcp/http }; }
              chain nat-prerouting { type nat hook prerouting priority -100; ip daddr vmap @services; }
            }

            """
        try node.inside { try runNft(old) }
        try apply([Sample.service("web", ip: "10.96.0.50")], [Sample.slice("web", [Sample.endpoint("10.244.1.2")])])
        #expect(try answers(.outside, "10.96.0.50", 80) == ["a"])
        let listing = try node.inside { try Subprocess.run(["nft", "list", "ruleset"]) }
        #expect(!listing.contains("default/web"))
        withExtendedLifetime(server) {}
    }

    @Test func `nftables' own program prints the table so that it can load it again`() throws {
        let ports: JSON = [["name": "http", "port": 80, "nodePort": 30080]]
        let services = [
            Sample.service("web", ip: "10.96.0.50", ports: ports, ["type": "NodePort"]),
            Sample.service("kept", ip: "10.96.0.51", ["sessionAffinity": "ClientIP"])
        ]
        let endpoints = [Sample.endpoint("10.244.1.2"), Sample.endpoint("10.244.1.3")]
        try apply(services, [Sample.slice("web", endpoints), Sample.slice("kept", endpoints)])
        let file = "/tmp/\(node.name).nft"
        let again = try node.inside {
            let listing = try Subprocess.run(["nft", "list", "ruleset"])
            try Files.write(listing, to: file)
            try Subprocess.run(["nft", "flush", "ruleset"])
            try Subprocess.run(["nft", "-f", file])
            return (listing, try Subprocess.run(["nft", "list", "ruleset"]))
        }
        #expect(again.0 == again.1)
        try Files.removeTree(file)
    }

    @Test func `a table that somebody removed comes back, and chains that nothing needs go`() throws {
        let state = Sample.state(
            [Sample.service("web", ip: "10.96.0.50")], [Sample.slice("web", [Sample.endpoint("10.244.1.2")])])
        let place = try Sample.place()
        let listing = try node.inside {
            let keeper = try RuleKeeper(place: place, logger: Logger(label: "test"))
            try keeper.apply(state, changed: state.keys)
            #expect(try keeper.repair(state) == false)
            try Subprocess.run(["nft", "flush", "ruleset"])
            #expect(try keeper.repair(state))
            try keeper.apply(ServiceState(), changed: ["default/web"])
            #expect(keeper.hasWork)
            try blockUntil("all chains that nothing needs are gone") {
                try keeper.apply(ServiceState(), changed: [])
                return !keeper.hasWork
            }
            return try Subprocess.run(["nft", "list", "table", "ip", ServiceTable.name])
        }
        #expect(!listing.contains("default/web") && listing.contains("chain find-service"), "\(listing)")
    }
}

/// A value that one thread at a time uses.
struct Unguarded<Value>: @unchecked Sendable {
    let value: Value
    init(_ value: Value) { self.value = value }
}

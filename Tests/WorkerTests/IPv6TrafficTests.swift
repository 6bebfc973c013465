// The node's rules for IPv6 on a real kernel, beside those for IPv4: the code is the same, the headers are not.
import API
import CLinux
import Glibc
import KernelNetwork
import Logging
import NetworkAgents
import NodeSetup
import ServiceRules
import System
import Testing

@Suite(.serialized, .enabled(if: canMakeNamespaces, "needs root and ip"))
struct IPv6TrafficTests {
    private let node: TestNode
    /// Two pods and a Service.
    private let one = "fd00:10:244:1::2"
    private let two = "fd00:10:244:1::3"
    private let service = "fd00:10:96::50"

    init() throws { node = try TestNode(isDual: true) }

    private func apply(_ services: [JSON], _ slices: [JSON]) throws {
        let (state, place) = (Sample.state(services, slices, .v6), try Sample.place(ReservedAddresses(), .v6))
        try node.inside {
            try RuleKeeper(place: place, logger: Logger(label: "test")).apply(state, changed: state.keys)
        }
    }

    private func answers(_ place: TestNode.Place, _ address: String, _ port: UInt16) throws -> Set<String> {
        var found: Set<String> = []
        for _ in 0..<16 {
            found.insert(String(try node.ask(place, address, port)?.split(separator: " ").first ?? "-"))
        }
        return found
    }

    @Test func `a service spreads connections of pods, node and others over its endpoints, however many`() throws {
        let ports = (0..<UInt16(ServiceRule.rulesMax + 2)).map { 9000 + $0 }
        let servers =
            try ports.map { try node.serve(.pod(one), "::", $0, as: "p\($0)") } + [
                try node.serve(.pod(one), "::", 8080, as: "a"), try node.serve(.pod(two), "::", 8080, as: "b")
            ]
        let web = Sample.service(
            "web", ip: service, ports: [["name": "http", "port": 80, "nodePort": 30080]], ["type": "NodePort"])
        let slices = ports.map { port -> JSON in
            var slice = Sample.slice("many", [Sample.endpoint(one)], port: Int64(port))
            slice["metadata", "name"] = .string("many-\(port)")
            return slice
        }
        try apply(
            [web, Sample.service("many", ip: "fd00:10:96::60"), Sample.service("none", ip: "fd00:10:96::70")],
            slices + [Sample.slice("web", [Sample.endpoint(one), Sample.endpoint(two)])])
        for place in [TestNode.Place.pod(one), .node, .outside] {
            #expect(try answers(place, service, 80) == ["a", "b"])
        }
        #expect(try answers(.outside, TestNode.addressV6, 30080) == ["a", "b"])
        let many = try answers(.outside, "fd00:10:96::60", 80)
        #expect(many.count > 5 && !many.contains("-"), "\(many)")
        // A pod keeps its address, but for a connection to itself.
        let seen = try node.ask(.pod(two), service, 80)
        #expect(seen == "a \(two)" || seen == "b fd00:10:244:1::1", "\(seen ?? "nothing")")
        for (address, port) in [(service, UInt16(81)), ("fd00:10:96::70", 80)] {
            let code = try node.inside(.pod(one)) {
                let client = socket(AF_INET6, Int32(SOCK_STREAM.rawValue), 0)
                defer { close(client) }
                return withAddress(address, port) { connect(client, $0, $1) } == 0 ? 0 : errno
            }
            #expect(code == ECONNREFUSED)
        }
        withExtendedLifetime(servers) {}
    }

    @Test func `affinity, policy Local and source ranges hold`() throws {
        let servers = [
            try node.serve(.pod(one), "::", 8080, as: "here"), try node.serve(.pod(two), "::", 8080, as: "there")
        ]
        let balancer = "2001:db8::7"
        func service(_ more: JSON) -> JSON {
            var service = Sample.service("web", ip: self.service, ["type": "LoadBalancer"])
            for member in more.object?.members ?? [] { service["spec", member.key] = member.value }
            service["status"] = ["loadBalancer": ["ingress": [["ip": .string(balancer)]]]]
            return service
        }
        let slices = [Sample.slice("web", [Sample.endpoint(one), Sample.endpoint(two, node: "w2")])]
        try apply([service(["sessionAffinity": "ClientIP"])], slices)
        #expect(try answers(.outside, self.service, 80).count == 1)
        try apply([service(["externalTrafficPolicy": "Local"])], slices)
        #expect(try node.ask(.outside, balancer, 80) == "here \(TestNode.outsideV6)")
        #expect(try answers(.pod(one), balancer, 80) == ["here", "there"])
        for (range, isOpen) in [("fd89:77::/64", true), ("2001:db8:1::/48", false), ("192.0.2.0/24", true)] {
            try apply([service(["loadBalancerSourceRanges": [.string(range)]])], slices)
            #expect(try (node.ask(.outside, balancer, 80) != nil) == isOpen, "\(range)")
        }
        withExtendedLifetime(servers) {}
    }

    @Test func `a UDP client that goes on sending follows its service to the next endpoint`() throws {
        let servers = [
            try node.serve(.pod(one), "::", 5353, as: "a"), try node.serve(.pod(two), "::", 5353, as: "b")
        ]
        let dns = Sample.service("dns", ip: service, ports: [["name": "http", "port": 53, "protocol": "UDP"]])
        let client = (TestNode.outsideV6, UInt16(40000))
        for (address, name) in [(one, "a"), (two, "b")] {
            let slices = [Sample.slice("dns", [Sample.endpoint(address)], port: 5353, proto: "UDP")]
            try apply([dns], slices)
            let state = Sample.state([dns], slices, .v6)
            try node.inside {
                var stale = StaleFlows()
                if let service = state.service("default/dns") { stale.add(service, state) }
                let table = try Conntrack()
                for flow in try table.flows(.v6, where: stale.isStale) { try table.remove(flow) }
            }
            #expect(try node.ask(.outside, service, 53, udp: true, from: client)?.hasPrefix(name) == true)
        }
        withExtendedLifetime(servers) {}
    }

    @Test func `host ports of both families lead to the pod, and leave the DNS server's addresses alone`() throws {
        let local = ["10.96.0.10", "fd00:10:96::a"].compactMap { IPAddress($0) }.map {
            LocalService(address: $0, port: 53, transports: [.udp, .tcp], listeningPort: 6453)
        }
        let rules = ["10.244.1.2", one].flatMap { pod in
            [HostPortTests.rule(53, to: pod), HostPortTests.rule(53, transport: "udp", to: pod)].compactMap(\.self)
        }
        try node.inside {
            try LocalAddresses.add(local.map(\.address.description))
            try NFTables().run(NodeTable.text(local))
            for family in IPFamily.allCases {
                try NFTables().run(
                    HostPortScript.text(rules, family: family, reserved: local.map(\.address), ownPorts: [6444]))
            }
        }
        let servers = [
            try node.serve(.node, "10.96.0.10", 6453, as: "dns"),
            try node.serve(.node, "fd00:10:96::a", 6453, as: "dns"), try node.serve(.pod(one), "::", 8080, as: "pod")
        ]
        for (dns, own) in [("10.96.0.10", TestNode.address), ("fd00:10:96::a", TestNode.addressV6)] {
            #expect(try node.ask(.pod(two), dns, 53, udp: true)?.hasPrefix("dns") == true)
            #expect(try node.ask(.node, dns, 53)?.hasPrefix("dns") == true)
            #expect(try node.ask(.outside, own, 53)?.hasPrefix("pod") == true)
        }
        // The kernel sends nothing from ::1 over a link.
        #expect(try node.ask(.node, "::1", 53) == nil)
        #expect(try node.ask(.node, "::1", 53, from: (TestNode.addressV6, 40000))?.hasPrefix("pod") == true)
        withExtendedLifetime(servers) {}
    }

    @Test func `policies restrict pods, but never neighbour discovery`() throws {
        let server = try node.serve(.pod(one), "::", 80, as: "one")
        func apply(_ rules: [PodFirewall.Rule], _ pods: [String: PodFirewall.Pod]) throws {
            var firewall = PodFirewall()
            (firewall.rules, firewall.pods) = (rules, pods)
            let script = PolicyScript.text(firewall, family: .v6)
            try node.inside {
                try NFTables().run(script)
                // Pods and node must find each other again.
                try Subprocess.run(["ip", "-6", "neigh", "flush", "all"])
            }
            for pod in [one, two] {
                try node.inside(.pod(pod)) { try Subprocess.run(["ip", "-6", "neigh", "flush", "all"]) }
            }
        }
        let ports = [PodFirewall.Ports(transport: "TCP", range: 80...80)]
        try apply([], [one: .init(ingress: [], egress: [])])
        #expect(try node.ask(.pod(two), one, 80) == nil && node.ask(.outside, one, 80) == nil)
        #expect(try node.ask(.node, one, 80) != nil)
        let rules = [
            PodFirewall.Rule(peers: [two, "10.0.0.0/8"], ports: ports),
            PodFirewall.Rule(peers: ["fd89:77::/64"], except: ["\(TestNode.outsideV6)/128"], ports: nil),
            PodFirewall.Rule(peers: [one], ports: ports)
        ]
        try apply(rules, [one: .init(ingress: [0, 1], egress: []), two: .init(egress: [2])])
        #expect(try node.ask(.outside, one, 80) == nil)
        #expect(try node.ask(.pod(two), one, 80) == "one \(two)")
        withExtendedLifetime(server) {}
    }

    @Test func `the world sees the node's address, pods see each other's`() throws {
        let ranges = [Sample.pods, Sample.podsV6].compactMap { CIDR($0) }
        try node.inside { try NFTables().run(ranges.map { NetworkAgent.masqueradeScript($0) }.joined()) }
        let servers = [
            try node.serve(.outside, "::", 80, as: "far"), try node.serve(.pod(two), "::", 80, as: "near")
        ]
        #expect(try node.ask(.pod(one), TestNode.outsideV6, 80) == "far \(TestNode.addressV6)")
        #expect(try node.ask(.pod(one), two, 80) == "near \(one)")
        // A service address on the loopback device is no source of masqueraded packets.
        try node.inside { try LocalAddresses.add(["fd89:77::a"]) }
        #expect(try node.ask(.pod(one), TestNode.outsideV6, 80) == "far \(TestNode.addressV6)")
        withExtendedLifetime(servers) {}
    }

    @Test func `a load balancer's address is found by neighbour discovery`() throws {
        let balancer = "fd89:77::100"
        let server = try node.serve(.pod(one), "::", 8080, as: "a")
        var web = Sample.service("web", ip: service, ["type": "LoadBalancer"])
        web["status"] = ["loadBalancer": ["ingress": [["ip": .string(balancer)]]]]
        try apply([web], [Sample.slice("web", [Sample.endpoint(one)])])
        #expect(try node.ask(.outside, balancer, 80) == nil)
        let addresses = Set([balancer].compactMap { IPAddress($0) })
        let own = try #require(IPAddress(TestNode.address))
        let announcer = try node.inside {
            let announcer = try AddressAnnouncer(nodeAddress: own, logger: Logger(label: "test"))
            try announcer.start()
            announcer.set(AnnouncedAddresses(known: addresses, served: addresses))
            return announcer
        }
        var answer: String?
        for _ in 0..<20 where answer == nil { answer = try node.ask(.outside, balancer, 80) }
        #expect(answer?.hasPrefix("a") == true)
        announcer.stop()
        withExtendedLifetime(server) {}
    }

    @Test(.enabled(if: Files.exists("/usr/lib/cni/ptp"), "needs Debian's CNI plugins"))
    func `a pod's addresses are ready when the plugins have made its interface`() throws {
        let (folder, pod) = ("/tmp/\(node.name)", "\(node.name)-cni")
        let ranges = ["10.244.7.0/24", "fd00:10:244:7::/64"].compactMap { CIDR($0) }
        let text = CNIConfiguration.text(podNetworks: ranges, mtu: 1400, dataDirectory: folder)
        let plugins = try JSON.parse(Array(text.utf8))["plugins"]?.elements ?? []
        try Files.makeDirectory(folder)
        try Subprocess.run(["ip", "netns", "add", pod])
        try node.inside {
            NetworkSettings.apply([.v4, .v6], [], Logger(label: "test"))
            var previous = JSON.null
            // As the runtime calls them, each with the result of the one before.
            for plugin in plugins {
                var input = plugin
                (input["cniVersion"], input["name"]) = ("0.4.0", "tern")
                if previous != .null { input["prevResult"] = previous }
                try Files.write(input.text, to: "\(folder)/input")
                let program = "/usr/lib/cni/\(plugin["type"]?.string ?? "") < \(folder)/input"
                let variables = [
                    "CNI_COMMAND=ADD", "CNI_CONTAINERID=a", "CNI_NETNS=/run/netns/\(pod)", "CNI_IFNAME=eth0",
                    "CNI_PATH=/usr/lib/cni"
                ]
                previous = try JSON.parse(Array(try Subprocess.run(["env"] + variables + ["sh", "-c", program]).utf8))
            }
            #expect(previous["ips"]?.elements.count == 2)
            #expect(try Subprocess.run(["ip", "-6", "addr", "show", "tentative"]) == "")
        }
        let inPod = try Subprocess.run(["ip", "-n", pod, "-6", "addr", "show", "dev", "eth0"])
        #expect(inPod.contains("fd00:10:244:7::2/64") && !inPod.contains("tentative"))
        try Subprocess.run(["ip", "netns", "delete", pod])
        try Files.removeTree(folder)
    }

    @Test func `the node finds its address of the other family, forwards, and keeps its way to a router`() throws {
        let given = [TestNode.address, TestNode.addressV6].compactMap { IPAddress($0) }
        try node.inside {
            for wrong in ["fd89:78::1/64 dev veth0 nodad", "fd89:77::0/64 dev eth0 preferred_lft 0 nodad"] {
                try Subprocess.run(["ip", "addr", "add"] + wrong.split(separator: " ").map(String.init))
            }
            #expect(try LocalAddresses.complete([given[0]], families: [.v4, .v6]) == given)
            #expect(try LocalAddresses.complete([given[1]], families: [.v6, .v4]) == given.reversed())
            #expect(try LocalAddresses.complete([given[0]], families: [.v4]) == [given[0]])
            try Subprocess.run(["ip", "-6", "route", "add", "2001:db8::/32", "dev", "veth1", "proto", "ra"])
            try writeKernelSetting("net/ipv6/conf/all/forwarding", "0")
            NetworkSettings.apply([.v4, .v6], [given[0]], Logger(label: "test"))
            let settings = [
                "all/forwarding": "1", "default/accept_dad": "0", "eth0/accept_ra": "2", "veth1/accept_ra": "2",
                "veth0/accept_ra": "1"
            ]
            for (name, value) in settings {
                #expect(try Files.text("/proc/sys/net/ipv6/conf/\(name)") == "\(value)\n", "\(name)")
            }
        }
    }
}

// Addresses of pods and nodes with both families, as the API shows them.
import API
import CRI
import KernelNetwork
import NodeSetup
import Pods
import Testing

struct PodAddressTests {
    private func pods(node: [String], _ ports: JSON = [], seen: [String]) -> NodePods {
        var pods = NodePods(hostIPs: node)
        pods.sync([testPod(["containers": [["name": "c", "image": "img", "ports": ports]]])], now: 1)
        var sandbox = Sandbox()
        sandbox.id = "s"
        sandbox.isReady = true
        pods.observe(["u1": ObservedPod(sandboxes: [sandbox], ips: seen)], epochs: pods.epochs, now: 2)
        return pods
    }

    @Test(arguments: [
        (["10.89.0.1", "fd89::1"], ["10.244.1.5", "fd00::5"]), (["fd89::1", "10.89.0.1"], ["fd00::5", "10.244.1.5"]),
        (["fd89::1"], ["fd00::5", "10.244.1.5"])
    ])
    func `a pod has one address of each family, that of the node's main one first`(_ node: [String], _ own: [String]) {
        let pods = pods(node: node, seen: ["10.244.1.5", "10.245.0.1", "fd00::5", "fd01::5"])
        #expect(pods.life("u1")?.ips == own)
        let status = pods.life("u1")?.status(previous: [:], now: 3)
        #expect(status?["podIP"]?.string == own[0])
        #expect(status?["podIPs"]?.elements.map { $0["ip"]?.string } == own)
        #expect(status?["hostIPs"]?.elements.map { $0["ip"]?.string } == node)
    }

    @Test func `a host port leads to the pod's address of its family`() {
        let ports: JSON = [
            ["containerPort": 1, "hostPort": 1], ["containerPort": 2, "hostPort": 2, "hostIP": "10.89.0.1"],
            ["containerPort": 3, "hostPort": 3, "hostIP": "fd89::1"],
            ["containerPort": 4, "hostPort": 4, "hostIP": "::"]
        ]
        func ends(_ seen: [String]) -> [String] {
            pods(node: ["10.89.0.1"], ports, seen: seen).hostPorts.map { "\($0.hostPort) \($0.podAddress)" }
        }
        #expect(ends(["10.1.0.5", "fd00::5"]) == ["1 10.1.0.5", "1 fd00::5", "2 10.1.0.5", "3 fd00::5", "4 fd00::5"])
        #expect(ends(["10.1.0.5"]) == ["1 10.1.0.5", "2 10.1.0.5", "4 10.1.0.5"])
    }

    private func network(_ node: String, _ pods: String, _ dns: String = "10.96.0.10") throws -> NodeNetwork {
        try NodeNetwork(nodeIP: node, clusterCIDR: pods, serviceAddress: "10.96.0.1", clusterDNS: dns)
    }

    @Test func `a worker's flags take one value, or one of each family`() throws {
        let dual = try network("10.89.0.1,fd89::1", "fd00::/56,10.244.0.0/16", "fd00:1::a,10.96.0.10")
        #expect(dual.families == [.v6, .v4] && dual.wildcardAddress == "::" && dual.dnsAddresses.count == 2)
        #expect(try network("10.89.0.1", "10.244.0.0/16").wildcardAddress == "0.0.0.0")
        #expect(dual.familiesWithoutAddress.isEmpty)
        #expect(try network("10.89.0.1", "fd00::/56,10.244.0.0/16").familiesWithoutAddress == [.v6])
        for (node, pods) in [
            ("", "10.244.0.0/16"), ("10.89.0.1,10.89.0.2", "10.244.0.0/16"), ("10.89.0.1,", "10.244.0.0/16"),
            ("10.89.0.1", "10.244.0.0"), ("10.89.0.1", "10.244.0.0/16,10.245.0.0/16"), ("fe80::1", "fd00::/56"),
            ("127.0.0.1", "10.244.0.0/16"), ("w1", "10.244.0.0/16")
        ] { #expect(throws: WorkerError.self, "\(node) \(pods)") { try network(node, pods) } }
    }

    @Test func `a pod sets kernel parameters of its network that the node's administrator allows`() throws {
        let allowed = try #require(AllowedSysctls("net.ipv6.conf.*,kernel.sem"))
        for name in ["net.ipv6.conf.all.disable_ipv6", "net/ipv6/conf/eth0/accept_ra", "kernel.sem"] {
            #expect(Sysctl.problem(name, [:], allowed: allowed) == nil)
            #expect(Sysctl.problem(name, [:])?.hasSuffix("not allowlisted") == true)
            #expect(Sysctl.problem(name, ["spec": ["hostNetwork": true, "hostIPC": true]], allowed: allowed) != nil)
        }
        #expect(Sysctl.problem("net.ipv6.route.flush", [:], allowed: allowed) != nil)
        for text in ["vm.swappiness", "kernel.*", "*", "net.ipv6.*,", "net.core.*.x", "kernel.panic"] {
            #expect(AllowedSysctls(text) == nil, "\(text)")
        }
    }

    @Test func `a pod's network has a range and a route for each family`() throws {
        let ranges = ["10.244.1.0/24", "fd00:0:0:1::/64"].compactMap { CIDR($0) }
        func plugins(_ ranges: [CIDR]) throws -> [JSON] {
            let text = CNIConfiguration.text(podNetworks: ranges, mtu: 1450, dataDirectory: "/d")
            return try JSON.parse(Array(text.utf8))["plugins"]?.elements ?? []
        }
        let one = try plugins([ranges[0]])
        #expect(one.map { $0["type"]?.string } == ["ptp"])
        #expect(one[0]["ipam", "ranges"] == [[["subnet": "10.244.1.0/24"]]])
        let both = try plugins(ranges)
        #expect(both.map { $0["type"]?.string } == ["loopback", "tuning", "ptp"])
        #expect(both[2]["ipam", "ranges"] == [[["subnet": "10.244.1.0/24"]], [["subnet": "fd00:0:0:1::/64"]]])
        #expect(both[2]["ipam", "routes"] == [["dst": "0.0.0.0/0"], ["dst": "::/0"]])
    }
}

// The flags that give a cluster its address ranges.
import API
import Controllers
import Identity
import MasterSetup
import Operations
import Polling
import Testing

@Suite struct ClusterNetworkTests {
    private static let (services, pods) = ("10.96.0.0/16", "10.244.0.0/16")
    private static let (services6, pods6) = ("fd00:10:96::/112", "fd00:10:244::/56")

    @Test func `the addresses of the API and of DNS follow from the first range`() throws {
        let usual = try ClusterNetwork(services: Self.services, pods: Self.pods)
        #expect(usual.serviceAddress == "10.96.0.1" && usual.dnsAddresses == ["10.96.0.10"] && !usual.hasIPv6)
        let dual = try ClusterNetwork(
            services: "\(Self.services6),\(Self.services)", pods: "\(Self.pods),\(Self.pods6)",
            dnsAddresses: "fd00:10:96::a,10.96.0.53")
        #expect(dual.serviceAddress == "fd00:10:96::1" && dual.dnsAddresses == ["fd00:10:96::a", "10.96.0.53"])
        #expect(dual.pods.map(\.nodePrefix) == [24, 64] && dual.hasIPv6)
        try dual.check(advertised: "fd00::1")
        #expect(throws: ClusterNetworkError.self) { try dual.check(advertised: "10.0.0.1") }
    }

    @Test(arguments: [
        ("10.96.0.0/16,fd00::/112,fd01::/112", "10.244.0.0/16", "--service-cluster-ip-range must not contain more"),
        ("nonsense", "10.244.0.0/16", "service-cluster-ip-range[0] is not a valid cidr"),
        ("10.96.0.0/16,", "10.244.0.0/16", "service-cluster-ip-range[1] is not an ip net"),
        ("10.96.0.0/16,10.97.0.0/16", "10.244.0.0/16", "must be of different IP family"),
        ("fd00::/48", "fd01::/56", "must be an IPv6 range between /64 and /126"),
        ("10.0.0.0/8", "10.244.0.0/16", "must be an IPv4 range between /12 and /30"),
        ("10.96.0.0/16,fd00::/112", "10.244.0.0/16", "--cluster-cidr no IPv6"),
        ("10.96.0.0/16", "10.244.0.0/16,fd00::/56,fd01::/56", "length of clusterCIDRs is:3 more than max allowed of 2"),
        ("10.96.0.0/16", "10.244.0.0/16,10.32.0.0/16", "two ranges of one IP family"),
        ("10.96.0.0/16", "10.244.0.0/24", "cannot be cut into ranges of /24"),
        ("10.96.0.0/30", "10.244.0.0/16", "too small for an address of --cluster-dns")
    ])
    func `wrong ranges are refused with a reason`(_ services: String, _ pods: String, _ reason: String) {
        let error = #expect(throws: ClusterNetworkError.self) { try ClusterNetwork(services: services, pods: pods) }
        #expect(error?.description.contains(reason) == true, "\(error?.description ?? "")")
    }

    @Test func `each family has its own size of nodes' ranges`() throws {
        func refusal(_ pods: String, _ prefixes: ClusterNetwork.NodePrefixes) -> String {
            let services = pods.hasPrefix("fd") ? Self.services6 : Self.services
            do { _ = try ClusterNetwork(services: services, pods: pods, prefixes: prefixes) } catch {
                return error.description
            }
            return ""
        }
        let dual = "\(Self.pods),\(Self.pods6)"
        #expect(refusal(dual, .init(v4: 25, v6: 66)).isEmpty && refusal(Self.pods6, .init(any: 60)).isEmpty)
        #expect(refusal(dual, .init(any: 24)).contains("is not allowed with dual-stack clusters"))
        #expect(refusal(Self.pods, .init(any: 24, v4: 24)).contains("is not allowed if --node-cidr-mask-size is set"))
        #expect(refusal(Self.pods, .init(v6: 64)).contains("not allowed for a single-stack IPv4 cluster"))
        #expect(refusal(Self.pods6, .init(v4: 24)).contains("not allowed for a single-stack IPv6 cluster"))
    }

    @Test func `joining machines get the ranges of both families`() throws {
        var configuration = MasterConfiguration(
            name: "m1", dataDirectory: "", identityDirectory: "", advertiseAddress: "10.0.0.11", initialCluster: [])
        configuration.use(
            try ClusterNetwork(
                services: "\(Self.services),\(Self.services6)", pods: "\(Self.pods),\(Self.pods6)",
                prefixes: .init(v4: 25)))
        let settings = configuration.clusterSettings
        let cidrs = ["--cluster-cidr", "\(Self.pods),\(Self.pods6)"]
        #expect(settings.workerFlags == cidrs)
        #expect(
            settings.masterFlags == ["--service-cluster-ip-range", "\(Self.services),\(Self.services6)"] + cidrs
                + ["--node-cidr-mask-size-ipv4", "25"])
    }

    @Test func `a master's settings name its grace period, and those of the last release mean the default`() {
        var configuration = MasterConfiguration(
            name: "m1", dataDirectory: "", identityDirectory: "", advertiseAddress: "10.0.0.11", initialCluster: [])
        configuration.nodeLifecycle.gracePeriodMilliseconds = 50_000
        #expect(ClusterSettings(configuration.clusterSettings.tree).failover.gracePeriod == 50_000)
        #expect(ClusterSettings(["masters": []]).failover == FailoverTimes())
    }

    @Test func `joining masters get the pool of load balancers, and workers do not`() {
        var configuration = MasterConfiguration(
            name: "m1", dataDirectory: "", identityDirectory: "", advertiseAddress: "10.0.0.11", initialCluster: [])
        let pool = ["10.0.0.200-10.0.0.250", "10.0.1.0/28"]
        configuration.cloudAddresses = pool
        let settings = ClusterSettings(configuration.clusterSettings.tree)
        #expect(
            settings.masterFlags == ["--cloud-provider", "static", "--load-balancer-addresses", pool[0] + "," + pool[1]]
        )
        #expect(settings.workerFlags.isEmpty)
    }

    @Test func `members with IPv6 addresses are read, with brackets`() throws {
        let members = try #require(InitialMember.parse("m1=https://[fd00::1]:2380,m2=https://10.0.0.2:2380"))
        #expect(members.map(\.host) == ["fd00::1", "10.0.0.2"] && members.map(\.port) == [2380, 2380])
        #expect(InitialMember.parse("m1=https://[fd00::1:2380") == nil)
        #expect(InitialMember.parse("m1=https://[fd00::1]") == nil)
    }

    @Test func `a machine of an IPv6 cluster is reached by its IPv6 address`() throws {
        func candidate(_ interface: String, _ address: String, _ network: String) throws -> AddressChoice.Candidate {
            AddressChoice.Candidate(
                interface: interface, address: try #require(IPAddress(address)), network: try #require(CIDR(network)))
        }
        let zero = String(repeating: "0", count: 32)
        let routes = """
            \(zero) 00 \(zero) 00 \(zero) ffffffff 00000001 00000000 00200200       lo
            \(zero) 00 \(zero) 00 fe800000000000000000000000000001 00000400 00000001 00000000 00000003     eth0
            """
        let choice = AddressChoice(
            candidates: [
                try candidate("eth0", "192.0.2.4", "192.0.2.0/24"), try candidate("eth0", "fe80::4", "fe80::/64"),
                try candidate("eth1", "fd01::4", "fd01::/64"), try candidate("eth0", "fd00::4", "fd00::/64")
            ], routes: "", routesV6: routes)
        #expect(choice.address(family: .v6)?.description == "fd00::4")
        #expect(choice.address(towards: IPAddress("fd01::1"))?.description == "fd01::4")
        #expect(choice.address()?.description == "192.0.2.4")
    }
}

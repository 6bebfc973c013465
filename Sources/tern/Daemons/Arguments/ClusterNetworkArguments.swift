// The flags of a master that describe the cluster's network.
import ArgumentParser

/// The address ranges of pods, Services and load balancers.
struct ClusterNetworkArguments: ParsableArguments {
    @Option(
        help:
            """
            The CIDR range for Service IPs, the same on every master; for dual-stack, one per family: A,B.
            """
    )
    var serviceClusterIpRange = "10.96.0.0/16"
    @Option(help: "The IP address of the Service named 'kubernetes'. [default: the first address of the Service range]")
    var serviceAddress: String?
    @Option(
        help: """
            The IP address of the Service named 'kube-dns'; for dual-stack, one per family: A,B. [default: the tenth \
            address of the Service range]
            """)
    var clusterDns: String?
    @Option(help: "The cluster's DNS domain.")
    var clusterDomain = "cluster.local"
    @Option(help: "The CIDR range for pod IPs; for dual-stack, one per family: A,B.")
    var clusterCidr = "10.244.0.0/16"
    @Option(help: "Mask size of a node's pod CIDR in single-stack clusters. [default: 24, for IPv6 64]")
    var nodeCidrMaskSize: Int?
    @Option(name: .customLong("node-cidr-mask-size-ipv4"), help: "Node IPv4 CIDR mask size. [default: 24]")
    var nodeCidrMaskSizeV4: Int?
    @Option(name: .customLong("node-cidr-mask-size-ipv6"), help: "Node IPv6 CIDR mask size. [default: 64]")
    var nodeCidrMaskSizeV6: Int?
    @Option(help: "The node ports of Services, the same on every master.")
    var serviceNodePortRange = PortRangeArgument(30000...32767)
    @Option(help: "none, or static: load balancers get addresses from --load-balancer-addresses.")
    var cloudProvider = CloudProviderName.none
    @Option(
        help: """
            With --cloud-provider static: free addresses in the workers' network, as ranges (A-B), CIDRs or single \
            addresses.
            """)
    var loadBalancerAddresses = ""
}

enum CloudProviderName: String, ExpressibleByArgument, CaseIterable { case none, `static` }

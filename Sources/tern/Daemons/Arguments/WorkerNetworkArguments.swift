// The flags of a worker that describe its network.
import ArgumentParser

/// The cluster's address ranges, the tunnel, and this machine's firewall.
struct WorkerNetworkArguments: ParsableArguments {
    @Option(help: "The IP address of the Service named 'kubernetes'.")
    var serviceAddress = "10.96.0.1"
    @Option(help: "The IP address of the Service named 'kube-dns'; for dual-stack, one per family: A,B.")
    var clusterDns = "10.96.0.10"
    @Option(help: "DNS servers that new pods use instead of the worker's own, such as a Service of CoreDNS: A,B.")
    var podDns: String?
    @Option(help: "The cluster's DNS domain.")
    var clusterDomain = "cluster.local"
    @Option(help: "The range of pod addresses. For dual stack, give an IPv4 and an IPv6 range, separated by a comma.")
    var clusterCidr = "10.244.0.0/16"
    @Option(
        help: """
            The VXLAN network identifier (VNI) of this worker's tunnel. Set it if another network on this machine, \
            such as Flannel, needs VNI 1. [default: 1, or a free one if 1 is taken]
            """
    )
    var overlayVni: UInt32?
    @Option(help: "Source addresses of other nodes' packets, if a router translates them (NAT): A,B or ranges.")
    var overlaySources = ""
    @Flag(
        inversion: .prefixedNo,
        help:
            """
            Answer on this machine's networks (ARP, neighbour discovery) for the addresses that the masters give to \
            load balancers.
            """
    )
    var announceLoadBalancers = true
    @Option(help: "The address at which port 10249 serves the proxy's metrics, without credentials; 0.0.0.0: all.")
    var metricsBindAddress: String = "127.0.0.1"
    @Flag(
        inversion: .prefixedNo,
        help: "Add rules to this machine's firewalls so that they accept the pods' traffic."
    )
    var openFirewall = false
}

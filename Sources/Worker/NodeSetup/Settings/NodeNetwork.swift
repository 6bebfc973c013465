// The addresses with which a worker sets up its network, parsed from its flags: the node's own addresses, the cluster's
// pod CIDRs, and the cluster IPs of the two Services that every node serves itself. Each list has one element, or in a
// dual-stack cluster one for IPv4 and one for IPv6. The family of the first pod CIDR is the cluster's primary family.
import API
import KernelNetwork

package struct NodeNetwork: Hashable, Sendable {
    /// The node's own addresses.
    package private(set) var nodeAddresses: [IPAddress]
    /// The cluster's ranges of pod addresses. Their families are the cluster's.
    package let podNetworks: [CIDR]
    /// The addresses at which the node serves the Service `kubernetes`.
    package let serviceAddresses: [IPAddress]
    /// The addresses at which the node serves the Service `kube-dns`.
    package let dnsAddresses: [IPAddress]

    /// Parses the worker's flags. Each is one address or CIDR, or a comma-separated pair of different IP families.
    package init(
        nodeIP: String, clusterCIDR: String, serviceAddress: String, clusterDNS: String
    ) throws(WorkerError) {
        nodeAddresses = try Self.parseAddresses("--node-ip", nodeIP)
        podNetworks = try Self.parseList("--cluster-cidr", clusterCIDR, "range") { CIDR($0) }
        serviceAddresses = try Self.parseAddresses("--service-address", serviceAddress)
        dnsAddresses = try Self.parseAddresses("--cluster-dns", clusterDNS)
        guard podNetworks.firstOfEachFamily == podNetworks else {
            throw WorkerError("--cluster-cidr has two ranges of one family: \(clusterCIDR)")
        }
        // Special addresses are the unspecified, loopback, link-local, multicast and reserved ones.
        guard !nodeAddresses.contains(where: \.isSpecial) else {
            throw WorkerError("--node-ip: other machines cannot reach \(nodeIP)")
        }
    }

    private static func parseAddresses(_ flag: String, _ text: String) throws(WorkerError) -> [IPAddress] {
        let parsed = try parseList(flag, text, "address") { IPAddress($0) }
        guard parsed.firstOfEachFamily == parsed else {
            throw WorkerError("\(flag) has two addresses of one family: \(text)")
        }
        return parsed
    }

    /// Parses a comma-separated list. `flag` and `noun`, the name of one element, appear only in the error.
    private static func parseList<Value>(
        _ flag: String, _ text: String, _ noun: String, _ parse: (Substring) -> Value?
    ) throws(WorkerError) -> [Value] {
        var parsed: [Value] = []
        for part in text.split(separator: ",", omittingEmptySubsequences: false) {
            guard let value = parse(part) else { throw WorkerError("\(flag): '\(part)' is no \(noun)") }
            parsed.append(value)
        }
        return parsed
    }

    package var families: [IPFamily] { podNetworks.map(\.family) }

    /// Adds an address of the machine for each of the cluster's IP families for which the flags gave none.
    package mutating func findAddresses() throws(NetlinkError) {
        nodeAddresses = try LocalAddresses.complete(nodeAddresses, families: families)
    }

    /// The cluster's IP families in which the node has no address, although its pods do.
    package var familiesWithoutAddress: [IPFamily] {
        families.filter { family in !nodeAddresses.contains { $0.family == family } }
    }

    /// The node's addresses, with that of the cluster's primary family first. The overlay's tunnel uses the first.
    package var tunnelAddresses: [IPAddress] {
        let primary = nodeAddresses.filter { $0.family == podNetworks[0].family }
        return primary + nodeAddresses.filter { !primary.contains($0) }
    }

    /// The wildcard address on which to listen in order to accept connections at all of the node's addresses.
    package var wildcardAddress: String {
        (families + nodeAddresses.map(\.family)).contains(.v6) ? "::" : "0.0.0.0"
    }
}

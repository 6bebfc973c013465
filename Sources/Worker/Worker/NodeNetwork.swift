// A worker's node addresses, pod CIDRs and Service addresses, for one or both IP families, the primary one first.
import API
import Network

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
        nodeAddresses = try Self.addresses("--node-ip", nodeIP)
        podNetworks = try Self.values("--cluster-cidr", clusterCIDR, "range") { CIDR($0) }
        serviceAddresses = try Self.addresses("--service-address", serviceAddress)
        dnsAddresses = try Self.addresses("--cluster-dns", clusterDNS)
        guard podNetworks.firstOfEachFamily == podNetworks else {
            throw WorkerError("--cluster-cidr has two ranges of one family: \(clusterCIDR)")
        }
        guard !nodeAddresses.contains(where: \.isSpecial) else {
            throw WorkerError("--node-ip: other machines cannot reach \(nodeIP)")
        }
    }

    private static func addresses(_ flag: String, _ text: String) throws(WorkerError) -> [IPAddress] {
        let found = try values(flag, text, "address") { IPAddress($0) }
        guard found.firstOfEachFamily == found else {
            throw WorkerError("\(flag) has two addresses of one family: \(text)")
        }
        return found
    }

    private static func values<Value>(
        _ flag: String, _ text: String, _ what: String, _ read: (Substring) -> Value?
    ) throws(WorkerError) -> [Value] {
        var found: [Value] = []
        for part in text.split(separator: ",", omittingEmptySubsequences: false) {
            guard let value = read(part) else { throw WorkerError("\(flag): '\(part)' is no \(what)") }
            found.append(value)
        }
        return found
    }

    package var families: [IPFamily] { podNetworks.map(\.family) }

    /// Adds an address of the machine for each of the cluster's IP families for which the flags gave none.
    package mutating func findAddresses() throws(NetlinkError) {
        nodeAddresses = try LocalAddresses.complete(nodeAddresses, families: families)
    }

    /// The cluster's IP families in which the node has no address, although its pods do.
    package var lackingFamilies: [IPFamily] {
        families.filter { family in !nodeAddresses.contains { $0.family == family } }
    }

    /// The node's addresses, with that of the cluster's primary family first. The overlay's tunnel uses the first.
    var tunnelAddresses: [IPAddress] {
        let main = nodeAddresses.filter { $0.family == podNetworks[0].family }
        return main + nodeAddresses.filter { !main.contains($0) }
    }

    /// The wildcard address on which to listen in order to accept connections at all of the node's addresses.
    package var everyAddress: String {
        (families + nodeAddresses.map(\.family)).contains(.v6) ? "::" : "0.0.0.0"
    }
}

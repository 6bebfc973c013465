// Validates the cluster's address ranges from the flags of `tern master`. Each flag has one range, or one per IP family
// with the primary one first. Messages match Kubernetes' where it has the same rule. No I/O.
import API

/// The error for invalid address ranges.
package struct ClusterNetworkError: Error, Sendable, Hashable, CustomStringConvertible {
    package var description: String
}

package struct ClusterNetwork: Hashable, Sendable {
    /// The default offset of the DNS Service's address in the Service range.
    private static let dnsOffset: UInt64 = 10

    package let services: [CIDR]
    package let pods: [PodRange]
    /// `--service-address`, or the first address of the primary range.
    package let serviceAddress: String
    /// `--cluster-dns`, or the tenth address of the primary range; with two families it may name two.
    package let dnsAddresses: [String]

    /// The prefix lengths of the nodes' pod CIDRs. `any` is `--node-cidr-mask-size`, which only single-stack clusters
    /// may use.
    package struct NodePrefixes: Hashable, Sendable {
        package var any: Int?
        package var v4: Int?
        package var v6: Int?

        package init(any: Int? = nil, v4: Int? = nil, v6: Int? = nil) { (self.any, self.v4, self.v6) = (any, v4, v6) }

        func of(_ family: IPFamily) -> Int { any ?? (family == .v4 ? v4 : v6) ?? PodRange.defaultNodePrefix(family) }
    }

    package init(
        services: String, pods: String, prefixes: NodePrefixes = NodePrefixes(), serviceAddress: String? = nil,
        dnsAddresses: String? = nil
    ) throws(ClusterNetworkError) {
        let ranges = try Self.serviceRanges(services)
        let parts = try Self.podRanges(pods, prefixes)
        (self.services, self.pods) = (ranges, parts)
        if let missing = ranges.first(where: { range in !parts.contains { $0.family == range.family } }) {
            throw Self.error(
                "--service-cluster-ip-range has \(missing), but --cluster-cidr no \(missing.family.rawValue)")
        }
        self.serviceAddress = try Self.address(serviceAddress, "--service-address", at: 1, in: ranges[0])
        let dns = dnsAddresses?.split(separator: ",", omittingEmptySubsequences: false).map(String.init) ?? []
        guard dns.count <= ranges.count else {
            throw Self.error("--cluster-dns names more addresses than --service-cluster-ip-range has ranges")
        }
        var addresses = [try Self.address(dns.first, "--cluster-dns", at: Self.dnsOffset, in: ranges[0])]
        if dns.count == 2 {
            addresses.append(try Self.address(dns[1], "--cluster-dns", at: Self.dnsOffset, in: ranges[1]))
        }
        self.dnsAddresses = addresses
    }

    /// Throws unless the master's advertised address has the family of the primary Service range. The masters are the
    /// endpoints of the `kubernetes` Service, which has only that family.
    package func check(advertised address: String) throws(ClusterNetworkError) {
        guard let family = IPAddress(address)?.family, family != services[0].family else { return }
        throw Self.error("service IP family \"\(services[0])\" must match public address family \"\(address)\"")
    }

    /// Whether the cluster has an IPv6 pod CIDR.
    package var hasIPv6: Bool { pods.contains { $0.family == .v6 } }

    private static func error(_ text: String) -> ClusterNetworkError { ClusterNetworkError(description: text) }

    private static func address(
        _ flagValue: String?, _ flag: String, at offset: UInt64, in range: CIDR
    ) throws(ClusterNetworkError) -> String {
        guard let flagValue else {
            if let defaultAddress = range.address(at: offset) { return defaultAddress.description }
            throw error("--service-cluster-ip-range \(range) is too small for an address of \(flag): name one")
        }
        guard let address = IPAddress(flagValue), range.contains(address) else {
            throw error("\(flag) \(flagValue) is not in --service-cluster-ip-range \(range)")
        }
        return address.description
    }

    private static func serviceRanges(_ text: String) throws(ClusterNetworkError) -> [CIDR] {
        let flag = "--service-cluster-ip-range"
        let parts = text.split(separator: ",", omittingEmptySubsequences: false)
        guard parts.count <= 2 else { throw error("\(flag) must not contain more than two entries") }
        var ranges: [CIDR] = []
        for (i, part) in parts.enumerated() {
            guard let range = CIDR(String(part)) else {
                throw error("service-cluster-ip-range[\(i)] is not \(i == 0 ? "a valid cidr" : "an ip net")")
            }
            let limits = range.isV4 ? 12...30 : 64...126
            guard limits.contains(range.prefix) else {
                throw error(
                    "\(flag) must be an \(range.family.rawValue) range between /\(limits.lowerBound) and "
                        + "/\(limits.upperBound), not \(part)")
            }
            ranges.append(range)
        }
        guard ranges.count < 2 || ranges[0].family != ranges[1].family else {
            throw error("\(flag)[0] and \(flag)[1] must be of different IP family")
        }
        return ranges
    }

    private static func podRanges(_ text: String, _ prefixes: NodePrefixes) throws(ClusterNetworkError) -> [PodRange] {
        guard let ranges = CIDR.list(text) else { throw error("--cluster-cidr is not a valid CIDR: \(text)") }
        guard ranges.count <= 2 else {
            throw error("length of clusterCIDRs is:\(ranges.count) more than max allowed of 2")
        }
        guard ranges.count < 2 || ranges[0].family != ranges[1].family else {
            throw error("--cluster-cidr has two ranges of one IP family: a dual-stack cluster has one of each")
        }
        try check(prefixes, ranges.map(\.family))
        return try ranges.map { range throws(ClusterNetworkError) in
            let prefix = prefixes.of(range.family)
            if let pods = PodRange(range.description, nodePrefix: prefix) { return pods }
            throw error("--cluster-cidr \(range) cannot be cut into ranges of /\(prefix) for the nodes")
        }
    }

    private static func check(_ prefixes: NodePrefixes, _ families: [IPFamily]) throws(ClusterNetworkError) {
        let flag = "--node-cidr-mask-size"
        if families.count > 1 {
            guard prefixes.any != nil else { return }
            throw error("usage of \(flag) is not allowed with dual-stack clusters")
        }
        if prefixes.any != nil && (prefixes.v4 != nil || prefixes.v6 != nil) {
            throw error(
                "usage of \(flag)-ipv4 and \(flag)-ipv6 is not allowed if \(flag) is set. For dual-stack clusters "
                    + "please unset it and use IPFamily specific flags")
        }
        for (family, prefix) in [(IPFamily.v4, prefixes.v4), (.v6, prefixes.v6)]
        where prefix != nil && family != families[0] {
            throw error(
                "usage of \(flag)-\(family.rawValue.lowercased()) is not allowed for a single-stack "
                    + "\(families[0].rawValue) cluster")
        }
    }
}

// The cluster's range of pod addresses of one IP family, from which each node gets a subnet. Pure.

/// A range that is divided into subnets for nodes.
package struct PodRange: Sendable, Hashable {
    /// The maximum difference between the prefix lengths of an IPv6 range and of a node's subnet. It bounds the number
    /// of subnets.
    private static let subnetIndexBitsMax = 16

    package let range: CIDR
    /// The prefix length of a node's subnet.
    package let nodePrefix: Int

    /// Parses one range of `--cluster-cidr`. `nodePrefix` defaults to 24 for IPv4 and 64 for IPv6. Returns nil if the
    /// text is not a range, or if subnets of that size do not fit into it.
    package init?(_ text: String = "10.244.0.0/16", nodePrefix: Int? = nil) {
        guard let range = CIDR(text) else { return nil }
        let (shortestPrefix, longestPrefix) = range.isV4 ? (8, 30) : (16, 126)
        let prefix = nodePrefix ?? Self.defaultNodePrefix(range.family)
        guard range.prefix >= shortestPrefix, prefix > range.prefix, prefix <= longestPrefix,
            range.isV4 || prefix - range.prefix <= Self.subnetIndexBitsMax
        else { return nil }
        self.range = range
        self.nodePrefix = prefix
    }

    package static func defaultNodePrefix(_ family: IPFamily) -> Int { family == .v4 ? 24 : 64 }

    package var family: IPFamily { range.family }
    /// The number of node subnets in the range.
    package var count: UInt32 { 1 << UInt32(nodePrefix - range.prefix) }
    private var subnetHostBits: UInt128 { UInt128(family.bits - nodePrefix) }

    /// The CIDR of the node subnet with this index.
    package func text(_ index: UInt32) -> String {
        let number = range.address.number + (UInt128(index) << subnetHostBits)
        return "\(IPAddress(family, number: number)?.description ?? "")/\(nodePrefix)"
    }

    /// The indexes of the node subnets that a CIDR overlaps; nil if it lies outside this range.
    package func indexes(of other: CIDR) -> ClosedRange<UInt32>? {
        guard other.overlaps(range) else { return nil }
        let base = range.address.number
        let first = max(other.address.number, base)
        let last = min(Self.lastAddress(of: other), Self.lastAddress(of: range))
        let firstIndex = UInt32(truncatingIfNeeded: (first - base) >> subnetHostBits)
        let lastIndex = UInt32(truncatingIfNeeded: (last - base) >> subnetHostBits)
        return firstIndex...lastIndex
    }

    private static func lastAddress(of range: CIDR) -> UInt128 {
        let hostBits = range.family.bits - range.prefix
        return range.address.number | (hostBits == 128 ? .max : (1 << UInt128(hostBits)) - 1)
    }
}

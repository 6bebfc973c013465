// The cluster's settings for Services: their address ranges, one for each family, and the node ports.
import API

/// The ranges from which Service addresses and node ports are allocated.
package struct ServiceNetwork: Sendable, Hashable {
    /// One range, or one for each family; the first is of the cluster's primary family.
    package var ranges: [CIDR]
    package var nodePorts: ClosedRange<Int64>

    /// `cidr` is one range, or two separated by a comma.
    package init(cidr: String = "10.96.0.0/16", nodePorts: ClosedRange<Int64> = 30000...32767) {
        ranges = CIDR.list(cidr) ?? []
        self.nodePorts = nodePorts
    }

    /// The families that Services can have, the primary one first.
    package var families: [IPFamily] { ranges.map(\.family) }
}

// Plans the pod overlay network: what each Node says about itself, and which kernel entries must change when nodes do.
// Each node has one pod CIDR per IP family. The MAC of its tunnel endpoint is derived from its pod CIDR, so nodes need
// not exchange it.
import API

/// A node as the overlay sees it.
package struct OverlayPeer: Hashable, Sendable {
    /// How this node's VXLAN packets travel to a peer.
    package enum Way: Hashable, Sendable {
        case clear
        /// To this address inside the WireGuard device with this index.
        case encrypted(device: UInt32, address: IPAddress)
        /// The peer must get no clear text, and no tunnel leads to it.
        case blocked
    }

    /// The Node's name.
    package var node: String
    /// The creation timestamp of the peer's Node.
    package var since = ""
    /// The node's pod CIDRs: at most one per IP family, the primary one first.
    package let podNetworks: [CIDR]
    /// The peer's own addresses: at most one per family, the primary one first.
    package var addresses: [IPAddress]
    /// The VXLAN network identifier (VNI) on which the node receives.
    package var tunnelNumber = Self.defaultTunnelNumber
    /// nil if the node has no WireGuard tunnel.
    package var offer: TunnelOffer?
    package var way: Way = .clear

    /// The default VNI. It applies to every Node without the annotation `tunnelAnnotation`.
    package static let defaultTunnelNumber: UInt32 = 1
    /// The annotation in which a Node publishes a VNI other than the default.
    package static let tunnelAnnotation = "tern.dev/tunnel-number"

    /// Reads a Node; nil while it has no pod range or no address.
    package init?(_ node: JSON) {
        let podCIDRs = (node["spec", "podCIDRs"]?.elements.map(\.string) ?? []) + [node["spec", "podCIDR"]?.string]
        let addresses = (node["status", "addresses"]?.elements ?? []).filter { $0["type"]?.string == "InternalIP" }
        self.init(
            node: node.name, podNetworks: podCIDRs.compactMap { $0.flatMap { CIDR($0) } },
            addresses: addresses.compactMap { $0["address"]?.string.flatMap { IPAddress($0) } }.filter {
                !$0.isSpecial
            })
        since = node["metadata", "creationTimestamp"]?.string ?? ""
        tunnelNumber =
            node.annotations[Self.tunnelAnnotation].flatMap(Self.tunnelNumber) ?? Self.defaultTunnelNumber
        offer = node.annotations[TunnelOffer.annotation].flatMap(TunnelOffer.init)
    }

    package init?(node: String, podNetworks: [CIDR], addresses: [IPAddress]) {
        self.node = node
        self.podNetworks = podNetworks.firstOfEachFamily
        self.addresses = addresses.firstOfEachFamily
        if podNetworks.isEmpty || addresses.isEmpty { return nil }
    }

    /// Parses a VXLAN network identifier; nil if it is 0 or does not fit into 24 bits.
    package static func tunnelNumber(_ text: String) -> UInt32? {
        UInt32(text).flatMap { (1..<(1 << 24)).contains($0) ? $0 : nil }
    }

    /// The tunnel's MAC address: locally administered, and derived from the pod range.
    package var mac: [UInt8] {
        let primary = podNetworks[0]
        // 0x02 marks a locally administered address. The second byte distinguishes the IP families.
        return [0x02, primary.family == .v4 ? 0x74 : 0x76] + primary.uniqueBytes
    }

    func address(_ family: IPFamily) -> IPAddress? { addresses.first { $0.family == family } }
}

/// The changes after which the kernel has exactly the peers in `desired`.
package struct OverlayChange: Hashable, Sendable {
    package var remove: [OverlayPeer]
    package var add: [OverlayPeer]

    package init(remove: [OverlayPeer], add: [OverlayPeer]) {
        self.remove = remove
        self.add = add
    }

    /// Computes the peers to remove and to add. A peer is skipped if its pod CIDR overlaps this node's (`own`) or that
    /// of an older Node, because its route would capture their traffic.
    package static func plan(
        current: Set<OverlayPeer>, desired: [OverlayPeer], except localNode: String, own: [CIDR] = []
    ) -> OverlayChange {
        var taken = DisjointCIDRSet(prefixLengths: Set((desired.flatMap(\.podNetworks) + own).map(\.prefix)))
        // Reserve this node's own CIDRs first. Adding to an empty set cannot fail.
        _ = taken.add(own)
        let wanted = Set(
            desired.sorted { ($0.since, $0.node) < ($1.since, $1.node) }.filter { peer in
                peer.node != localNode && taken.add(peer.podNetworks)
            })
        return OverlayChange(
            remove: current.subtracting(wanted).sorted { $0.node < $1.node },
            add: wanted.subtracting(current).sorted { $0.node < $1.node })
    }
}

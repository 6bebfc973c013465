// Neighbour discovery's two messages, solicitation and advertisement (RFC 4861 §4.3 and §4.4), as Ethernet frames. No
// I/O.
import API

enum NeighbourDiscovery {
    static let etherType: UInt16 = 0x86dd
    private static let (solicitation, advertisement): (UInt8, UInt8) = (135, 136)
    /// The IP protocol number of ICMPv6.
    private static let protocolNumber: UInt8 = 58
    /// The hop limit. Routers lower it, so a message that still has 255 is from this network.
    private static let hopLimit: UInt8 = 255
    /// The size of the IPv6 header.
    private static let headerBytes = 40
    /// The size of a message's fixed part: type, code, checksum, flags and target address.
    private static let messageBytes = 24

    /// Builds an IPv6 address from its first and last bytes, with zeros between them.
    private static func address(_ first: [UInt8], _ last: [UInt8]) -> IPAddress {
        IPAddress(bytes: first + [UInt8](repeating: 0, count: 16 - first.count - last.count) + last)
            ?? IPFamily.v6.zero
    }

    /// The all-nodes multicast address, ff02::1.
    static let allNodes = address([0xff, 2], [1])

    /// Returns the solicited-node multicast address, to which solicitations for `address` are sent.
    static func group(of address: IPAddress) -> IPAddress {
        Self.address([0xff, 2], [1, 0xff] + address.bytes.suffix(3))
    }

    /// Returns the Ethernet address of a multicast group (RFC 2464 §7).
    private static func link(of group: IPAddress) -> LinkAddress {
        LinkAddress([0x33, 0x33] + group.bytes.suffix(4)) ?? .broadcast
    }

    struct Message {
        /// True for an advertisement, and false for a solicitation.
        var isReply: Bool
        var source: IPAddress
        var destination: IPAddress
        /// The target address, which is being resolved or advertised.
        var targetIP: IPAddress

        init(isReply: Bool, source: IPAddress, destination: IPAddress, targetIP: IPAddress) {
            (self.isReply, self.source, self.destination, self.targetIP) = (isReply, source, destination, targetIP)
        }

        init?(_ frame: [UInt8]) {
            let packet = Array(frame.dropFirst(LinkHeader.bytesCount))
            // The IPv6 header has the version in byte 0, the payload length in bytes 4 and 5, the next header in byte
            // 6, the hop limit in byte 7, and the two addresses from byte 8. The target is at byte 8 of the message.
            guard packet.count >= headerBytes + messageBytes, packet[0] >> 4 == 6, packet[6] == protocolNumber,
                packet[7] == hopLimit
            else { return nil }
            let length = Int(packet[4]) << 8 | Int(packet[5])
            guard length >= messageBytes, packet.count >= headerBytes + length else { return nil }
            let body = packet[headerBytes..<headerBytes + length]
            guard [solicitation, advertisement].contains(packet[headerBytes]), packet[headerBytes + 1] == 0,
                let source = IPAddress(bytes: packet[8..<24]), let destination = IPAddress(bytes: packet[24..<40]),
                let targetIP = IPAddress(bytes: packet[headerBytes + 8..<headerBytes + 24]),
                NeighbourDiscovery.checksum(source, destination, body) == 0
            else { return nil }
            self.init(
                isReply: packet[headerBytes] == advertisement, source: source, destination: destination,
                targetIP: targetIP)
        }

        /// Encodes the message. The MAC address `receiver` is used only if `destination` is not a multicast address.
        func frame(from link: LinkAddress, to receiver: LinkAddress) -> [UInt8] {
            // Advertisements set the Override flag (0x20). Replies to a solicitation also set Solicited (0x40).
            let isSolicited = destination != allNodes
            let flags: UInt8 = isReply ? (isSolicited ? 0x60 : 0x20) : 0
            // The option is the source link-layer address (type 1) or the target link-layer address (type 2).
            let option: [UInt8] = [isReply ? 2 : 1, 1] + link.bytes
            // Type, code, a placeholder for the checksum, and the flags with three reserved bytes.
            let start: [UInt8] = [isReply ? advertisement : solicitation, 0, 0, 0, flags, 0, 0, 0]
            var body = start + targetIP.bytes + option
            let sum = NeighbourDiscovery.checksum(source, destination, body[...])
            (body[2], body[3]) = (UInt8(sum >> 8), UInt8(sum & 0xff))
            // The IPv6 header up to the addresses: version 6, no flow label, payload length, next header, hop limit.
            let header: [UInt8] = [0x60, 0, 0, 0, 0, UInt8(body.count), protocolNumber, hopLimit]
            let isMulticast = IPFamily.v6.multicast.contains(destination)
            let destinationMAC = isMulticast ? NeighbourDiscovery.link(of: destination) : receiver
            return LinkHeader(to: destinationMAC, from: link, type: etherType)
                .frame(header + source.bytes + destination.bytes + body)
        }
    }

    /// The ICMPv6 checksum. It is 0 for a message that already contains its correct checksum.
    private static func checksum(
        _ source: IPAddress, _ destination: IPAddress, _ body: ArraySlice<UInt8>
    ) -> UInt16 {
        InternetChecksum.of(Array(body), from: source, to: destination, protocol: protocolNumber)
    }
}

extension NeighbourPacket {
    /// Parses a neighbour discovery frame. For an advertisement, the target address counts as the sender's address,
    /// regardless of the packet's IP source.
    init?(discovery frame: [UInt8], from link: LinkAddress) {
        // `NeighbourPacket` has ARP's fields: the sender's MAC and IP address, then the target's. The target's MAC is
        // not read from the frame, so `.broadcast` is a placeholder.
        guard let message = NeighbourDiscovery.Message(frame) else { return nil }
        self.init(
            message.isReply ? .reply : .request, sender: link, message.isReply ? message.targetIP : message.source,
            target: .broadcast, message.isReply ? message.destination : message.targetIP)
    }

    /// Encodes a request as a solicitation, and a reply as an advertisement of `senderAddress`.
    func discoveryFrame(to destination: LinkAddress) -> [UInt8] {
        guard operation == .reply else {
            return NeighbourDiscovery.Message(
                isReply: false, source: senderAddress, destination: NeighbourDiscovery.group(of: targetAddress),
                targetIP: targetAddress
            ).frame(from: sender, to: destination)
        }
        // Duplicate address detection solicits from the unspecified address, so the reply must go to all nodes.
        let hasTargetAddress = targetAddress != IPFamily.v6.zero
        return NeighbourDiscovery.Message(
            isReply: true, source: senderAddress,
            destination: hasTargetAddress ? targetAddress : NeighbourDiscovery.allNodes,
            targetIP: senderAddress
        ).frame(from: sender, to: destination)
    }
}

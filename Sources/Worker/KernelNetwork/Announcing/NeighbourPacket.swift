// An address resolution packet, which asks for or announces the MAC address of an IP address: ARP for IPv4 (RFC 826,
// RFC 5227), or neighbour discovery for IPv6 (RFC 4861). Parsing other bytes gives nil. No I/O.
import API

package struct NeighbourPacket: Hashable, Sendable {
    package enum Operation: UInt8, Sendable { case request = 1, reply }

    package var operation: Operation
    /// `sender` and `target` are MAC addresses; `senderAddress` and `targetAddress` are their IP addresses.
    package var sender: LinkAddress
    package var senderAddress: IPAddress
    package var target: LinkAddress
    /// In a request, the address that is asked for. In a reply, the address of the machine that asked.
    package var targetAddress: IPAddress

    /// Both IP addresses must be of the same family.
    package init(
        _ operation: Operation, sender: LinkAddress, _ senderAddress: IPAddress, target: LinkAddress,
        _ targetAddress: IPAddress
    ) {
        self.operation = operation
        (self.sender, self.senderAddress) = (sender, senderAddress)
        (self.target, self.targetAddress) = (target, targetAddress)
    }

    package init?(frame: [UInt8]) {
        guard let header = LinkHeader(frame) else { return nil }
        switch header.type {
        case ARP.etherType: self.init(arp: frame)
        case NeighbourDiscovery.etherType: self.init(discovery: frame, from: header.source)
        default: return nil
        }
    }

    package func frame(to destination: LinkAddress) -> [UInt8] {
        senderAddress.family == .v4 ? arpFrame(to: destination) : discoveryFrame(to: destination)
    }

    /// Returns the frame that answers this request with the MAC address `link`.
    package func reply(from link: LinkAddress) -> [UInt8] {
        NeighbourPacket(.reply, sender: link, targetAddress, target: sender, senderAddress).frame(to: sender)
    }

    /// Returns the frames that announce the address at `link`: an unsolicited neighbour advertisement, or gratuitous
    /// ARP. ARP is sent as both a request and a reply, because some machines learn from only one of them.
    package static func announcement(_ address: IPAddress, at link: LinkAddress) -> [[UInt8]] {
        guard address.family == .v4 else {
            let all = NeighbourDiscovery.allNodes
            return [NeighbourPacket(.reply, sender: link, address, target: .broadcast, all).frame(to: .broadcast)]
        }
        return [Operation.request, .reply].map { operation in
            let target = operation == .request ? LinkAddress(value: 0) : .broadcast
            return NeighbourPacket(operation, sender: link, address, target: target, address).frame(to: .broadcast)
        }
    }
}

enum ARP {
    static let etherType: UInt16 = 0x0806
    /// The fixed start of an ARP packet: Ethernet, IPv4, and the lengths of their addresses, followed by the high
    /// byte of the operation.
    static let fixedPrefix: [UInt8] = [0, 1, 8, 0, 6, 4, 0]
    static let bytesCount = 28
}

extension NeighbourPacket {
    fileprivate init?(arp frame: [UInt8]) {
        guard frame.count >= LinkHeader.bytesCount + ARP.bytesCount else { return nil }
        let packet = Array(frame[LinkHeader.bytesCount...])
        // After the operation come the sender's MAC and IP address, and then the target's.
        guard Array(packet[0..<7]) == ARP.fixedPrefix, let operation = Operation(rawValue: packet[7]),
            let sender = LinkAddress(packet[8..<14]), let target = LinkAddress(packet[18..<24]),
            let senderAddress = IPAddress(bytes: packet[14..<18]), let targetAddress = IPAddress(bytes: packet[24..<28])
        else { return nil }
        self.init(operation, sender: sender, senderAddress, target: target, targetAddress)
    }

    fileprivate func arpFrame(to destination: LinkAddress) -> [UInt8] {
        let packet =
            ARP.fixedPrefix + [operation.rawValue] + sender.bytes + senderAddress.bytes + target.bytes
            + targetAddress.bytes
        return LinkHeader(to: destination, from: sender, type: ARP.etherType).frame(packet)
    }
}

// Builds the packet of a firewall probe as an Ethernet frame: an empty UDP packet or a TCP SYN. Its checksums must be
// correct, or conntrack would mark it invalid and most firewalls would drop it. No I/O.
import API

package struct ProbePacket: Hashable, Sendable {
    /// The source address, of the same family as the destination.
    package var source: IPAddress
    package var destination: IPAddress
    /// The destination port.
    package var port: UInt16
    package var isTCP: Bool

    /// An arbitrary port on which no server of the node listens.
    private static let sourcePort: UInt16 = 40_000
    private static let (tcp, udp): (UInt8, UInt8) = (6, 17)

    package init(from source: IPAddress, to destination: IPAddress, port: UInt16, isTCP: Bool) {
        (self.source, self.destination, self.port, self.isTCP) = (source, destination, port, isTCP)
    }

    static func etherType(_ family: IPFamily) -> UInt16 { family == .v4 ? 0x0800 : 0x86dd }

    func frame(from sender: LinkAddress, to receiver: LinkAddress) -> [UInt8] {
        LinkHeader(to: receiver, from: sender, type: Self.etherType(source.family)).frame(header + segment)
    }

    private var protocolNumber: UInt8 { isTCP ? Self.tcp : Self.udp }

    /// The IP header.
    private var header: [UInt8] {
        let addresses = source.bytes + destination.bytes
        if source.family == .v6 {
            // Version 6, no flow label, the payload length, the next header, and a hop limit of 64.
            return [0x60, 0, 0, 0] + Self.bytes(UInt16(segment.count)) + [protocolNumber, 64] + addresses
        }
        // Version 4 with 5 words of header, the total length, ID 1, no fragmentation, and a TTL of 64.
        let start = [0x45, 0] + Self.bytes(UInt16(20 + segment.count)) + [0, 1, 0, 0, 64, protocolNumber]
        return start + Self.bytes(InternetChecksum.of(start + addresses)) + addresses
    }

    /// The TCP or UDP header. There is no payload.
    private var segment: [UInt8] {
        let ports = Self.bytes(Self.sourcePort) + Self.bytes(port)
        // TCP: sequence number 1, 5 words of header, SYN, a window of 1024 bytes. UDP: a length of 8.
        let (beforeChecksum, afterChecksum): ([UInt8], [UInt8]) =
            isTCP
            ? (ports + [0, 0, 0, 1, 0, 0, 0, 0, 0x50, 2, 4, 0], [0, 0]) : (ports + [0, 8], [])
        let sum = InternetChecksum.of(
            beforeChecksum + [0, 0] + afterChecksum, from: source, to: destination, protocol: protocolNumber)
        // Send a checksum of 0 as 0xffff, because in UDP 0 means that there is no checksum.
        return beforeChecksum + Self.bytes(sum == 0 && !isTCP ? .max : sum) + afterChecksum
    }

    private static func bytes(_ value: UInt16) -> [UInt8] { [UInt8(value >> 8), UInt8(value & 0xff)] }
}

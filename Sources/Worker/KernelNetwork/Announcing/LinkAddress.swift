// An Ethernet address, and the frames that carry it. No I/O.

package struct LinkAddress: Hashable, Comparable, Sendable, CustomStringConvertible {
    /// The address in the lower 48 bits, with its first byte as the most significant.
    package let value: UInt64

    package static let broadcast = LinkAddress(value: 0xffff_ffff_ffff)
    static let bytesCount = 6

    package init(value: UInt64) { self.value = value & 0xffff_ffff_ffff }

    /// An Ethernet address; nil unless there are exactly six bytes.
    package init?(_ bytes: some Collection<UInt8>) {
        guard bytes.count == Self.bytesCount else { return nil }
        value = bytes.reduce(0) { $0 << 8 | UInt64($1) }
    }

    package var bytes: [UInt8] { (0..<6).map { UInt8(truncatingIfNeeded: value >> (40 - 8 * $0)) } }
    package static func < (left: Self, right: Self) -> Bool { left.value < right.value }

    package var description: String {
        bytes.map { ($0 < 16 ? "0" : "") + String($0, radix: 16) }.joined(separator: ":")
    }
}

/// The header of an Ethernet frame.
struct LinkHeader {
    static let bytesCount = 14
    /// Shorter frames are padded by the sender.
    static let frameBytesMin = 60

    var destination: LinkAddress
    var source: LinkAddress
    /// The EtherType of the payload.
    var type: UInt16

    init(to destination: LinkAddress, from source: LinkAddress, type: UInt16) {
        (self.destination, self.source, self.type) = (destination, source, type)
    }

    init?(_ frame: [UInt8]) {
        guard frame.count >= Self.bytesCount, let destination = LinkAddress(frame[0..<6]),
            let source = LinkAddress(frame[6..<12])
        else { return nil }
        self.init(to: destination, from: source, type: UInt16(frame[12]) << 8 | UInt16(frame[13]))
    }

    /// Returns the whole frame: this header, the payload and any padding.
    func frame(_ payload: [UInt8]) -> [UInt8] {
        let frame = destination.bytes + source.bytes + [UInt8(type >> 8), UInt8(type & 0xff)] + payload
        return frame + [UInt8](repeating: 0, count: max(0, Self.frameBytesMin - frame.count))
    }
}

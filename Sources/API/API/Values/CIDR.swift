// IP address ranges, as they appear in objects and flags. Pure.

/// An address range, `10.96.0.0/16`.
package struct CIDR: Sendable, Hashable {
    /// The network address: host bits cleared.
    package let address: IPAddress
    private let length: UInt8

    /// The range with this prefix length that contains `address`. The length is clamped, so by default the range is the
    /// single address.
    package init(_ address: IPAddress, clamping prefix: Int = .max) {
        length = UInt8(min(max(0, prefix), address.family.bits))
        self.address = address.masked(Int(length))
    }

    /// The range with this prefix length that contains `address`; nil if the length is invalid for its family.
    package init?(_ address: IPAddress, prefix: Int) {
        guard (0...address.family.bits).contains(prefix) else { return nil }
        self.init(address, clamping: prefix)
    }

    package init?(_ text: String) { self.init(text[...]) }

    /// Parses a range; host bits may be set. An IPv4-mapped IPv6 address is rejected, because its prefix length would
    /// count IPv6 bits.
    package init?(_ text: Substring) {
        let parts = text.split(separator: "/", omittingEmptySubsequences: false)
        guard parts.count == 2, let address = IPAddress(parts[0]),
            !address.isV4 || !parts[0].utf8.contains(UInt8(ascii: ":")), parts[1].utf8.count <= 3,
            parts[1].utf8.allSatisfy(\.isDigit), let prefix = Int(parts[1])
        else { return nil }
        self.init(address, prefix: prefix)
    }

    /// Parses a list such as `10.96.0.0/16,fd00::/112`; nil if any range is invalid.
    package static func list(_ text: String) -> [CIDR]? {
        let parts = text.split(separator: ",", omittingEmptySubsequences: false).map { CIDR($0) }
        return parts.contains(nil) ? nil : parts.compactMap(\.self)
    }

    /// The prefix length.
    package var prefix: Int { Int(length) }
    package var isV4: Bool { address.isV4 }
    package var family: IPFamily { address.family }
    package var isSingleAddress: Bool { hostBits == 0 }
    private var hostBits: Int { family.bits - prefix }

    /// The number of addresses in the range, or `UInt64.max` if there are more.
    package var size: UInt64 { hostBits >= 64 ? .max : 1 << UInt64(hostBits) }

    package func contains(_ other: IPAddress) -> Bool { other.isV4 == isV4 && other.masked(prefix) == address }
    package func contains(_ other: CIDR) -> Bool { other.prefix >= prefix && contains(other.address) }
    package func overlaps(_ other: CIDR) -> Bool { contains(other.address) || other.contains(address) }

    /// The address at an offset from the network address; nil outside the range.
    package func address(at offset: UInt64) -> IPAddress? {
        guard hostBits >= 64 || offset < size else { return nil }
        return IPAddress(family, number: address.number + UInt128(offset))
    }

    /// The offset of an address from the network address; nil outside the range or beyond 64 bits.
    package func offset(of other: IPAddress) -> UInt64? {
        contains(other) ? UInt64(exactly: other.number - address.number) : nil
    }
}

extension CIDR: CustomStringConvertible {
    package var description: String { "\(address)/\(prefix)" }
}

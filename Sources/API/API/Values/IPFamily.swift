// The two IP families, named as in `ipFamilies` of Services and `addressType` of EndpointSlices, and their special
// address ranges. Pure.

package enum IPFamily: String, Sendable, Hashable, CaseIterable {
    case v4 = "IPv4"
    case v6 = "IPv6"

    package var other: IPFamily { self == .v4 ? .v6 : .v4 }
    /// The length of an address in bits.
    package var bits: Int { self == .v4 ? 32 : 128 }

    /// 127.0.0.0/8 or ::1/128.
    package var loopback: CIDR { range(v4: 0x7f00_0000, 8, v6: 1, 128) }
    /// 169.254.0.0/16 or fe80::/10.
    package var linkLocal: CIDR { range(v4: 0xa9fe_0000, 16, v6: 0xfe80 << 112, 10) }
    /// 224.0.0.0/4 or ff00::/8.
    package var multicast: CIDR { range(v4: 0xe000_0000, 4, v6: 0xff << 120, 8) }

    private func range(v4: UInt32, _ v4Prefix: Int, v6: UInt128, _ v6Prefix: Int) -> CIDR {
        self == .v4
            ? CIDR(IPAddress(v4: v4), clamping: v4Prefix) : CIDR(IPAddress(v6: v6), clamping: v6Prefix)
    }
}

extension IPFamily: Comparable {
    package static func < (left: Self, right: Self) -> Bool { left.bits < right.bits }
}

extension String {
    /// The host name or address as it is written before `:port`. An IPv6 address gets brackets.
    package var bracketed: String { utf8.contains(UInt8(ascii: ":")) && !hasPrefix("[") ? "[\(self)]" : self }
}

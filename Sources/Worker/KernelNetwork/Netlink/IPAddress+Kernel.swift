// Formats addresses and ranges for netlink and for nftables scripts, and identifies the special addresses that no
// Service or endpoint may have. The same code serves both IP families.
import API
import Glibc

extension IPFamily {
    /// The name of the family's tables and header fields in nftables' scripts.
    package var keyword: String { self == .v4 ? "ip" : "ip6" }
    /// The kernel's address family constant.
    package var number: Int32 { self == .v4 ? AF_INET : AF_INET6 }
    package var addressBytes: Int { bits / 8 }
    package var addressBits: UInt8 { UInt8(bits) }

    package var zero: IPAddress { self == .v4 ? IPAddress(v4: 0) : IPAddress(v6: 0) }
    package var highest: IPAddress { self == .v4 ? IPAddress(v4: .max) : IPAddress(v6: .max) }
}

extension IPAddress {
    /// The address as it is written before a port: in brackets if it is IPv6.
    package var host: String { description.bracketed }

    /// Whether the address is unspecified, loopback, link-local, multicast or reserved IPv4 (240.0.0.0/4). No Service
    /// or endpoint may have such an address, because it does not identify one machine across the network.
    package var isSpecial: Bool {
        if let v4 {
            let firstByte = v4 >> 24
            return firstByte == 0 || firstByte >= 224 || isLoopback || isLinkLocal
        }
        return isUnspecified || isLoopback || isLinkLocal || isMulticast
    }

    /// The address that is one lower, or the address itself if it is the lowest.
    package var previous: Self { number == 0 ? self : IPAddress(family, number: number - 1) ?? self }
}

extension CIDR {
    /// The netmask as bytes.
    package var mask: [UInt8] {
        (0..<family.addressBytes).map { index in
            let bits = min(8, max(0, prefix - index * 8))
            return bits == 0 ? 0 : 0xff << UInt8(8 - bits)
        }
    }

    /// The range in the notation of nftables: a single address has no prefix length.
    package var text: String { isSingleAddress ? address.description : description }

    /// Four bytes that identify a node's pod CIDR: the address for IPv4, and the last 32 bits of the prefix for IPv6.
    /// They are unique, because the nodes' CIDRs differ in at most 16 bits.
    var uniqueBytes: [UInt8] {
        if isV4 { return address.bytes }
        let prefixEnd = UInt32(truncatingIfNeeded: address.number >> UInt128(128 - prefix))
        return (0..<4).map { UInt8(truncatingIfNeeded: prefixEnd >> (24 - 8 * $0)) }
    }
}

extension Sequence<IPAddress> {
    /// The first address of each family, in their order.
    package var firstOfEachFamily: [IPAddress] {
        var seen: Set<IPFamily> = []
        return filter { seen.insert($0.family).inserted }
    }
}

extension Sequence<CIDR> {
    package var firstOfEachFamily: [CIDR] {
        var seen: Set<IPFamily> = []
        return filter { seen.insert($0.family).inserted }
    }

    /// Whether `range` lies entirely within one of these CIDRs.
    package func cover(_ range: CIDR) -> Bool { contains { $0.contains(range) } }
}

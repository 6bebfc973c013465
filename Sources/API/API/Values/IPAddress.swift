// IPv4 and IPv6 addresses, stored as numbers because a cluster has tens of thousands of them. Parsing is as strict as
// upstream's for new objects: no leading zeros in IPv4 octets, no zone. Pure; used by validation, allocation, CEL,
// proxy, overlay and DNS. Ranges are in CIDR.swift.

/// An IPv4 or IPv6 address.
package struct IPAddress: Sendable, Hashable {
    /// The upper 64 bits of the address. An IPv4 address uses only the lower 32 bits of `low`.
    private let high: UInt64
    private let low: UInt64
    package let isV4: Bool

    private init(high: UInt64, low: UInt64, isV4: Bool) { (self.high, self.low, self.isV4) = (high, low, isV4) }

    /// Creates an IPv4 address from its number: 0x0a000001 is 10.0.0.1.
    package init(v4 value: UInt32) { self.init(high: 0, low: UInt64(value), isV4: true) }

    package init(v6 value: UInt128) {
        self.init(high: UInt64(truncatingIfNeeded: value >> 64), low: UInt64(truncatingIfNeeded: value), isV4: false)
    }

    /// The address with this numeric value; nil if the number is too large for the family.
    package init?(_ family: IPFamily, number: UInt128) {
        if family == .v6 {
            self.init(v6: number)
        } else if let number32 = UInt32(exactly: number) {
            self.init(v4: number32)
        } else {
            return nil
        }
    }

    package init?(_ text: String) { self.init(text: text.utf8) }
    package init?(_ text: Substring) { self.init(text: text.utf8) }

    /// Creates an address from 4 or 16 bytes in network order; nil for any other count.
    package init?(bytes: [UInt8]) { self.init(network: bytes) }
    package init?(bytes: ArraySlice<UInt8>) { self.init(network: bytes) }

    private init?(network bytes: some Collection<UInt8>) {
        guard bytes.count == 4 || bytes.count == 16 else { return nil }
        self.init(
            high: bytes.dropLast(8).reduce(0) { $0 << 8 | UInt64($1) },
            low: bytes.suffix(8).reduce(0) { $0 << 8 | UInt64($1) }, isV4: bytes.count == 4)
    }

    package var family: IPFamily { isV4 ? .v4 : .v6 }

    /// The number of an IPv4 address; nil for IPv6.
    package var v4: UInt32? { isV4 ? UInt32(truncatingIfNeeded: low) : nil }

    /// The address as a number, to calculate with.
    package var number: UInt128 { UInt128(high) << 64 | UInt128(low) }

    /// 4 or 16 bytes in network order.
    package var bytes: [UInt8] {
        withUnsafeBytes(of: (high.bigEndian, low.bigEndian)) { Array($0[(isV4 ? 12 : 0)...]) }
    }

    package var isUnspecified: Bool { high == 0 && low == 0 }
    package var isLoopback: Bool { family.loopback.contains(self) }
    package var isLinkLocal: Bool { family.linkLocal.contains(self) }
    package var isMulticast: Bool { family.multicast.contains(self) }
    /// Whether the address is in 224.0.0.0/24, or an IPv6 multicast address with scope 2 such as ff02::1.
    package var isLinkLocalMulticast: Bool {
        isV4 ? low >> 8 == 0xe0_0000 : (high >> 56 == 0xff && (high >> 48) & 0xf == 2)
    }

    /// The address with all but its first `length` bits cleared.
    func masked(_ length: Int) -> IPAddress {
        func mask(_ bits: Int) -> UInt64 { bits <= 0 ? 0 : ~0 << UInt64(64 - min(bits, 64)) }
        // An IPv4 address is the last 32 of the 128 bits.
        let bits = length + (isV4 ? 96 : 0)
        return IPAddress(high: high & mask(bits), low: low & mask(bits - 64), isV4: isV4)
    }
}

extension IPAddress: Comparable {
    /// IPv4 before IPv6, then by number.
    package static func < (left: IPAddress, right: IPAddress) -> Bool {
        left.isV4 == right.isV4 ? (left.high, left.low) < (right.high, right.low) : left.isV4
    }
}

// Parsing.
extension IPAddress {
    private init?(text: some Collection<UInt8>) {
        if let number = Self.parseV4(text) {
            self.init(v4: number)
        } else if let number = Self.parseV6(text) {
            // `::ffff:1.2.3.4` is the IPv4 address.
            let isMapped = number >> 32 == 0xffff
            if isMapped { self.init(v4: UInt32(truncatingIfNeeded: number)) } else { self.init(v6: number) }
        } else {
            return nil
        }
    }

    private static func parseV4(_ text: some Collection<UInt8>) -> UInt32? {
        var value: UInt32 = 0
        var (octet, digits, octetCount) = (UInt32(0), 0, 1)
        for byte in text {
            if byte.isDigit {
                // A digit after a leading zero.
                guard digits == 0 || octet != 0 else { return nil }
                octet = octet * 10 + UInt32(byte - UInt8(ascii: "0"))
                digits += 1
                guard octet <= 255 else { return nil }
            } else {
                guard byte == UInt8(ascii: "."), digits > 0, octetCount < 4 else { return nil }
                value = value << 8 | octet
                (octet, digits, octetCount) = (0, 0, octetCount + 1)
            }
        }
        return digits > 0 && octetCount == 4 ? value << 8 | octet : nil
    }

    /// Parses eight groups of hexadecimal digits. `::` stands for one or more groups of zeros. The last two groups may
    /// be written as an IPv4 address.
    private static func parseV6(_ text: some Collection<UInt8>) -> UInt128? {
        let colon = UInt8(ascii: ":")
        // The groups read so far, packed into the low bits, and their number.
        var (value, count) = (UInt128(0), 0)
        // The number of groups before `::`.
        var groupsBeforeGap: Int?
        var rest = text[...]
        if rest.first == colon {
            guard rest.dropFirst().first == colon else { return nil }
            (groupsBeforeGap, rest) = (0, rest.dropFirst(2))
        }
        while let first = rest.first {
            guard count < 8 else { return nil }
            let start = rest
            var (group, digits) = (UInt128(0), 0)
            var next: UInt8? = first
            while let digit = next?.hexDigit, digits < 4 {
                (group, digits) = (group << 4 | UInt128(digit), digits + 1)
                rest = rest.dropFirst()
                next = rest.first
            }
            if next == UInt8(ascii: ".") {
                guard count <= 6, let last = parseV4(start) else { return nil }
                (value, count) = (value << 32 | UInt128(last), count + 2)
                break
            }
            guard digits > 0 else { return nil }
            (value, count) = (value << 16 | group, count + 1)
            if next == nil { break }
            rest = rest.dropFirst()
            guard next == colon, !rest.isEmpty else { return nil }
            if rest.first == colon {
                guard groupsBeforeGap == nil else { return nil }
                (groupsBeforeGap, rest) = (count, rest.dropFirst())
            }
        }
        guard let groupsBeforeGap else { return count == 8 ? value : nil }
        guard count < 8 else { return nil }
        // Keep the groups after `::` in place, and shift the groups before it up over the missing ones.
        let afterGapMask = (UInt128(1) << UInt128(16 * (count - groupsBeforeGap))) - 1
        return ((value & ~afterGapMask) << UInt128(16 * (8 - count))) | (value & afterGapMask)
    }
}

extension IPAddress: CustomStringConvertible {
    /// The canonical text (RFC 5952 for IPv6).
    package var description: String {
        guard isV4 else { return v6Text }
        return "\(low >> 24).\(low >> 16 & 0xff).\(low >> 8 & 0xff).\(low & 0xff)"
    }

    private var v6Text: String {
        func group(_ index: Int) -> UInt64 { (index < 4 ? high : low) >> UInt64(48 - index % 4 * 16) & 0xffff }
        // The longest run of zero groups becomes `::`, but a single zero group is written out. `9..<9` means no run.
        var zeroRun = 0..<1
        var start = 0
        for index in 0...8 where index == 8 || group(index) != 0 {
            if index - start > zeroRun.count { zeroRun = start..<index }
            start = index + 1
        }
        if zeroRun.count == 1 { zeroRun = 9..<9 }
        var text = ""
        var index = 0
        while index < 8 {
            if index == zeroRun.lowerBound {
                text += "::"
                index = zeroRun.upperBound
                continue
            }
            if index > 0 && index != zeroRun.upperBound { text += ":" }
            text += String(group(index), radix: 16)
            index += 1
        }
        return text
    }
}

extension UInt8 {
    fileprivate var hexDigit: UInt8? {
        if isDigit { return self - UInt8(ascii: "0") }
        let letter = self | 0x20  // lower case
        guard letter >= UInt8(ascii: "a"), letter <= UInt8(ascii: "f") else { return nil }
        return letter - UInt8(ascii: "a") + 10
    }
}

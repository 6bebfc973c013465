// The Ethernet frame in which a worker tells the other workers on its network which addresses it can serve and which it
// currently announces. It is sent several times a second; a worker whose beacons stop is dead or cut off. Parsing any
// other frame returns nil. No I/O.
import API

package struct Beacon: Hashable, Sendable {
    /// An EtherType that IEEE 802 reserves for local use.
    package static let etherType: UInt16 = 0x88b5
    /// The maximum number of addresses per beacon. Longer lists are split into beacons for separate address ranges.
    package static let entriesMax = 200
    /// The limit per family, chosen so that a frame fits into 1280 bytes, the minimum MTU of IPv6.
    private static func entriesMax(_ family: IPFamily) -> Int { family == .v4 ? entriesMax : 70 }

    /// The format byte that follows the magic: 1 for IPv4 addresses and 2 for IPv6 addresses.
    private static let formatBytes: [IPFamily: UInt8] = [.v4: 1, .v6: 2]
    /// The size of the header: magic, format byte, preference, the two ends of the range, and the entry count.
    private static func headerBytes(_ family: IPFamily) -> Int { 8 + 2 * family.addressBytes }

    /// Workers and masters hold elections of their own, since one machine can be both. The value begins the frame.
    package enum Election: String, Sendable {
        case loadBalancers = "Tern"
        case api = "Tapi"
    }

    package struct Entry: Hashable, Sendable {
        package var address: IPAddress
        /// Whether the sender currently announces the address.
        package var isHeld: Bool
        /// Whether only terminating pods serve the address at the sender. Earlier workers take such an entry for one
        /// that is not held, which does no harm: the sender withdraws from an address that they list.
        package var isDraining: Bool

        package init(_ address: IPAddress, isHeld: Bool, isDraining: Bool = false) {
            (self.address, self.isHeld, self.isDraining) = (address, isHeld, isDraining)
        }

        fileprivate init(_ address: IPAddress, flags: UInt8) {
            self.init(address, isHeld: flags & 1 != 0, isDraining: flags & 2 != 0)
        }

        fileprivate var flags: UInt8 { (isHeld ? 1 : 0) | (isDraining ? 2 : 0) }
    }

    /// False if other workers should take over where they can, because this worker's node accepts no new pods.
    package var isPreferred: Bool
    /// The address range that this beacon covers. The sender cannot serve addresses in it that `entries` omits.
    package var range: ClosedRange<IPAddress>
    package var entries: [Entry]
    /// How badly the sender would serve; 0 if it is well. Earlier workers ignore it, and count as well.
    package var impairment: UInt8

    package init(isPreferred: Bool, range: ClosedRange<IPAddress>, entries: [Entry], impairment: UInt8 = 0) {
        (self.isPreferred, self.range, self.entries, self.impairment) = (isPreferred, range, entries, impairment)
    }

    /// Splits the entries of one family into beacons that together cover the whole address space. The entries must be
    /// in ascending order.
    package static func all(
        _ all: [Entry], of family: IPFamily = .v4, isPreferred: Bool, impairment: UInt8 = 0
    ) -> [Beacon] {
        let entries = all.filter { $0.address.family == family }
        // Without entries there is still one beacon, which tells the peers that the sender serves nothing.
        let starts = Array(stride(from: 0, to: max(1, entries.count), by: entriesMax(family)))
        return starts.map { start in
            let end = min(start + entriesMax(family), entries.count)
            let first = start == 0 ? family.zero : entries[start].address
            let last = end == entries.count ? family.highest : entries[end].address.previous
            return Beacon(
                isPreferred: isPreferred, range: first...last, entries: Array(entries[start..<end]),
                impairment: impairment)
        }
    }

    /// Encodes the beacon as a broadcast frame. `init(frame:)` describes the layout.
    package func frame(from source: LinkAddress, in election: Election = .loadBalancers) -> [UInt8] {
        var payload: [UInt8] =
            Array(election.rawValue.utf8) + [Self.formatBytes[range.lowerBound.family] ?? 0, isPreferred ? 1 : 0]
        payload += range.lowerBound.bytes + range.upperBound.bytes
        payload += [UInt8(entries.count >> 8), UInt8(entries.count & 0xff)]
        for entry in entries { payload += entry.address.bytes + [entry.flags] }
        if impairment != 0 { payload.append(impairment) }
        return LinkHeader(to: .broadcast, from: source, type: Self.etherType).frame(payload)
    }

    package init?(frame: [UInt8], in election: Election = .loadBalancers) {
        let magic: [UInt8] = Array(election.rawValue.utf8)
        guard let header = LinkHeader(frame), header.type == Self.etherType else { return nil }
        let payload = Array(frame[LinkHeader.bytesCount...])
        guard payload.count > magic.count, Array(payload.prefix(magic.count)) == magic,
            let family = Self.formatBytes.first(where: { $0.value == payload[magic.count] })?.key
        else { return nil }
        // The payload is: magic (4 bytes), format (1), preference (1), the two ends of the range, the entry count (2),
        // and the entries, each an address and one flag byte. The impairment follows unless it is 0, as padding is.
        let (addressSize, headerSize) = (family.addressBytes, Self.headerBytes(family))
        guard payload.count >= headerSize, let lower = IPAddress(bytes: payload[6..<6 + addressSize]),
            let upper = IPAddress(bytes: payload[6 + addressSize..<6 + 2 * addressSize])
        else { return nil }
        let count = Int(payload[headerSize - 2]) << 8 | Int(payload[headerSize - 1])
        guard lower <= upper, count <= Self.entriesMax, payload.count >= headerSize + count * (addressSize + 1) else {
            return nil
        }
        isPreferred = payload[5] == 1
        impairment = payload.dropFirst(headerSize + count * (addressSize + 1)).first ?? 0
        range = lower...upper
        entries = (0..<count).compactMap { index in
            let offset = headerSize + index * (addressSize + 1)
            return IPAddress(bytes: payload[offset..<offset + addressSize]).map {
                Entry($0, flags: payload[offset + addressSize])
            }
        }
        guard entries.allSatisfy({ lower <= $0.address && $0.address <= upper }) else { return nil }
    }
}

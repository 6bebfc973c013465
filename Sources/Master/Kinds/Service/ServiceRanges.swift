// The ranges that Services get their addresses from: those of every ServiceCIDR that is ready and not being deleted.
// The ranges that the masters are configured with also count while no ServiceCIDR has them. No I/O.
import API
import KVCore
import Objects

struct ServiceRanges {
    struct Entry {
        var range: CIDR
        /// A guard that the ServiceCIDR is unchanged since it was read. Every allocation carries it, so no master
        /// allocates from a range whose deletion has begun.
        var unchangedGuard: Compare?

        /// The offsets of the addresses that a Service may have. The network address is excluded, and for IPv4 also the
        /// broadcast address.
        var usableOffsets: ClosedRange<UInt64>? {
            range.size > 2 ? 1...(range.size - (range.isV4 ? 2 : 1)) : nil
        }

        /// The offset at which dynamic allocation starts. Lower addresses are preferably left to clients that choose
        /// their own (KEP-3070).
        var firstDynamicOffset: UInt64 {
            // The static band is 1/16 of the range, between 16 and 256 addresses. A tiny range has none.
            let staticBandSize = min(max(16, range.size / 16), 256)
            return staticBandSize + 2 < range.size ? staticBandSize : 1
        }

        func contains(_ address: IPAddress) -> Bool {
            guard let usableOffsets, let offset = range.offset(of: address) else { return false }
            return usableOffsets.contains(offset)
        }
    }

    let entries: [Entry]

    init(_ network: ServiceNetwork, _ reader: any ObjectReader, _ view: KVView) {
        let objects = reader.list(.serviceCIDRs, namespace: nil)
        // The default ServiceCIDR, `kubernetes`, is visited before the others, so that its ranges are used first.
        let defaultCIDRs = objects.filter { $0.name == ServiceCIDRKind.defaultName }
        var entries: [Entry] = []
        let declaredRanges = objects.flatMap { $0["spec", "cidrs"]?.elements ?? [] }.map { CIDR($0.string ?? "") }
        for range in network.ranges where !declaredRanges.contains(range) { entries.append(Entry(range: range)) }
        for object in defaultCIDRs + objects where Self.isReady(object) {
            let key = StoreKey.object(.serviceCIDRs, namespace: nil, name: object.name)
            let unchangedGuard = view.get(key).map { Compare.modRevision(of: key, is: $0.modRevision) }
            for text in object["spec", "cidrs"]?.elements ?? [] {
                guard let range = CIDR(text.string ?? ""), !entries.contains(where: { $0.range == range })
                else { continue }
                entries.append(Entry(range: range, unchangedGuard: unchangedGuard))
            }
        }
        self.entries = entries
    }

    /// A ServiceCIDR without conditions counts as ready, so that a new one extends the range at once.
    private static func isReady(_ object: JSON) -> Bool {
        let ready = (object["status", "conditions"]?.elements ?? []).first { $0["type"] == "Ready" }
        return !object.isBeingDeleted && (ready == nil || ready?["status"] == "True")
    }
}

/// Finds a free address.
struct AddressSearch {
    /// The number of addresses that are probed before all taken ones are listed.
    static let probesMax: UInt64 = 32

    /// Ranges of one family.
    let entries: [ServiceRanges.Entry]
    /// Decides where the search begins, so that concurrent creates seldom pick the same address.
    let seed: UInt64
    let isFree: (String) -> Bool
    /// Every address that is taken.
    let taken: () -> [IPAddress]

    /// Finds a free address. It first probes a few addresses in each range, which succeeds unless the ranges are nearly
    /// full. It then lists the taken addresses, so the cost depends on their number and not on the size of the ranges.
    func run() -> (address: String, entry: ServiceRanges.Entry)? {
        for entry in entries {
            if let address = probe(entry) { return (address, entry) }
        }
        let taken = taken()
        for entry in entries {
            if let address = firstFree(entry, Set(taken.compactMap { entry.range.offset(of: $0) })) {
                return (address, entry)
            }
        }
        return nil
    }

    private func probe(_ entry: ServiceRanges.Entry) -> String? {
        guard let last = entry.usableOffsets?.upperBound else { return nil }
        let low = entry.firstDynamicOffset
        // The distance between probes comes from the upper half of the seed, and is made odd so that it is never 0.
        let stride = (seed >> 32) | 1
        let count = last - low + 1
        for step in 0..<min(Self.probesMax, count) {
            let offset = low + (seed &+ step &* stride) % count
            if let address = entry.range.address(at: offset)?.description, isFree(address) { return address }
        }
        return nil
    }

    /// `taken` has the offsets of the taken addresses within the entry's range.
    private func firstFree(_ entry: ServiceRanges.Entry, _ taken: Set<UInt64>) -> String? {
        guard let last = entry.usableOffsets?.upperBound else { return nil }
        let low = entry.firstDynamicOffset
        // Search the dynamic band first, and then the static band below it.
        for part in [low...last, 1...max(1, low - 1)] {
            let count = part.upperBound - part.lowerBound + 1
            for step in 0..<count {
                let offset = part.lowerBound + (seed &+ step) % count
                guard !taken.contains(offset) else { continue }
                if let address = entry.range.address(at: offset)?.description, isFree(address) { return address }
            }
        }
        return nil
    }
}

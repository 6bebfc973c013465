// A cache of history that was recently read from disk for watches. When many watches resume at about the same revision,
// for example after a client reconnects, only the first one reads from disk. History is immutable, so entries stay
// valid until a snapshot replaces the state. The cache is limited in bytes, and emptied after the last such watch.
import KVCore

/// The next deliveries of one watch, and the revisions that they cover.
package struct HistoryPiece: Sendable {
    package var first: Revision
    package var last: Revision
    package var deliveries: [WatchDelivery]
}

/// The cached history. Each entry, a `Pass`, holds the consecutive revisions of one read from disk.
package struct HistoryPasses: Sendable {
    package static let bytesMax = 32 << 20
    /// The maximum number of ranges whose deliveries are cached with a piece.
    package static let rangesMax = 8

    private struct Pass {
        /// The revision before the first one. The pass has the following revisions without a gap.
        var after: Revision
        var items: [RevisionEvents]
        var bytes: Int
        /// The deliveries already computed for each key range, so that watches of the same range share the same arrays.
        var told: [(range: KeyRange, piece: HistoryPiece)] = []
        var last: Revision { Revision(after.rawValue &+ Int64(items.count)) }

        /// Caches the deliveries for a key range, unless this pass would then exceed `bytesMax`.
        mutating func remember(_ range: KeyRange, _ piece: HistoryPiece) {
            if told.count >= HistoryPasses.rangesMax { bytes -= told.removeFirst().piece.ownBytes }
            guard bytes + piece.ownBytes <= HistoryPasses.bytesMax else { return }
            told.append((range, piece))
            bytes += piece.ownBytes
        }
    }
    /// The passes, ordered by last use with the latest at the end.
    private var passes: [Pass] = []
    package private(set) var bytes = 0

    package init() {}

    package var isEmpty: Bool { passes.isEmpty }

    package mutating func add(_ items: [RevisionEvents], after: Revision) {
        guard let first = items.first, first.revision == after.next else { return }
        let size = items.reduce(0) { $0 + $1.bytes }
        guard size <= Self.bytesMax, !passes.contains(where: { $0.after == after && $0.items.count >= items.count })
        else { return }
        passes.append(Pass(after: after, items: items, bytes: size))
        bytes += size
        letGo()
    }

    /// Evicts the least recently used passes until the cache is within `bytesMax`.
    private mutating func letGo() {
        while bytes > Self.bytesMax, !passes.isEmpty { bytes -= passes.removeFirst().bytes }
    }

    /// Returns the cached deliveries for `range` from the revision after `after` to the end of one pass. Returns nil if
    /// the cache lacks that revision, so that the caller must read from disk.
    package mutating func next(_ range: KeyRange, after: Revision) -> HistoryPiece? {
        guard let found = passes.lastIndex(where: { $0.after <= after && after < $0.last }) else { return nil }
        var pass = passes.remove(at: found)
        bytes -= pass.bytes
        defer {
            passes.append(pass)
            bytes += pass.bytes
            letGo()
        }
        let isWhole = pass.after == after
        if isWhole, let known = pass.told.first(where: { $0.range == range }) { return known.piece }
        let rest = pass.items[Int(after.rawValue &- pass.after.rawValue)...]
        guard let piece = HistoryPiece(rest, range) else { return nil }
        if isWhole { pass.remember(range, piece) }
        return piece
    }

    package mutating func removeAll() { self = HistoryPasses() }
}

extension HistoryPiece {
    /// The size of the piece in bytes. The events' keys and values do not count, because the pass already holds them.
    fileprivate var ownBytes: Int {
        deliveries.reduce(64) { sum, delivery in
            guard case .events(_, let events) = delivery else { return sum }
            return sum + MemoryLayout<WatchDelivery>.stride + events.count * MemoryLayout<KVEvent>.stride
        }
    }

    /// The changes of `items` within `range`; nil if `items` is empty.
    init?(_ items: ArraySlice<RevisionEvents>, _ range: KeyRange) {
        guard let first = items.first, let last = items.last else { return nil }
        self.first = first.revision
        self.last = last.revision
        deliveries = items.compactMap { item in
            if item.events.allSatisfy({ range.contains($0.current.key) }) {
                return item.events.isEmpty ? nil : .events(revision: item.revision, item.events)
            }
            let events = item.events.filter { range.contains($0.current.key) }
            return events.isEmpty ? nil : .events(revision: item.revision, events)
        }
    }
}

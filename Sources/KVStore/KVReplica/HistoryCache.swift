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

/// The cached history. Each entry, a `Batch`, holds the consecutive revisions of one read from disk.
package struct HistoryCache: Sendable {
    package static let bytesMax = 32 << 20
    /// The maximum number of ranges whose deliveries are cached with one batch.
    package static let rangesMax = 8

    private struct Batch {
        /// The revision before the first one. The batch has the following revisions without a gap.
        var after: Revision
        var items: [RevisionEvents]
        var bytes: Int
        /// The deliveries already computed for each key range, so that watches of the same range share the same arrays.
        var piecesByRange: [(range: KeyRange, piece: HistoryPiece)] = []
        var last: Revision { Revision(after.rawValue &+ Int64(items.count)) }

        /// Caches the deliveries for a key range, unless this batch would then exceed `bytesMax`.
        mutating func cache(_ range: KeyRange, _ piece: HistoryPiece) {
            if piecesByRange.count >= HistoryCache.rangesMax {
                bytes -= piecesByRange.removeFirst().piece.overheadBytes
            }
            guard bytes + piece.overheadBytes <= HistoryCache.bytesMax else { return }
            piecesByRange.append((range, piece))
            bytes += piece.overheadBytes
        }
    }
    /// The batches, ordered by last use with the latest at the end.
    private var batches: [Batch] = []
    package private(set) var bytes = 0

    package init() {}

    package var isEmpty: Bool { batches.isEmpty }

    /// Caches consecutive revisions that begin right after `after`, unless they are too large or already cached.
    package mutating func add(_ items: [RevisionEvents], after: Revision) {
        guard let first = items.first, first.revision == after.next else { return }
        let size = items.reduce(0) { $0 + $1.bytes }
        guard size <= Self.bytesMax, !batches.contains(where: { $0.after == after && $0.items.count >= items.count })
        else { return }
        batches.append(Batch(after: after, items: items, bytes: size))
        bytes += size
        evictExcess()
    }

    /// Evicts the least recently used batches until the cache is within `bytesMax`.
    private mutating func evictExcess() {
        while bytes > Self.bytesMax, !batches.isEmpty { bytes -= batches.removeFirst().bytes }
    }

    /// Returns the cached deliveries for `range` from the revision after `after` to the end of one batch. Returns nil
    /// if the cache lacks that revision, so that the caller must read from disk.
    package mutating func next(_ range: KeyRange, after: Revision) -> HistoryPiece? {
        guard let index = batches.lastIndex(where: { $0.after <= after && after < $0.last }) else { return nil }
        var batch = batches.remove(at: index)
        bytes -= batch.bytes
        // Puts the batch back at the end, as the most recently used.
        defer {
            batches.append(batch)
            bytes += batch.bytes
            evictExcess()
        }
        let startsAtBatchStart = batch.after == after
        if startsAtBatchStart, let cached = batch.piecesByRange.first(where: { $0.range == range }) {
            return cached.piece
        }
        let rest = batch.items[Int(after.rawValue &- batch.after.rawValue)...]
        guard let piece = HistoryPiece(rest, range) else { return nil }
        if startsAtBatchStart { batch.cache(range, piece) }
        return piece
    }

    package mutating func removeAll() { self = HistoryCache() }
}

extension HistoryPiece {
    /// The size of the piece in bytes. The events' keys and values do not count, because the batch already holds them.
    fileprivate var overheadBytes: Int {
        // 64 bytes are an estimate for the piece itself.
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

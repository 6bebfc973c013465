// Reads a large key range in pieces of limited size, all from one snapshot. Each piece is read on demand. A sort order
// other than by key needs the whole range before the first piece.

/// A cursor over a range. It stays valid while the store changes.
package struct RangePieces: Sendable {
    package struct Piece: Hashable, Sendable {
        package var items: [KeyValue] = []
        package var isLast = false
        /// Whether the request's limit left records out. Like `count`, it describes the whole range and is set only in
        /// the last piece.
        package var more = false
        /// The number of keys in the range, regardless of filters and limit.
        package var count: Int64 = 0
    }

    /// The maximum number of records that are examined for one piece. A piece may be empty if none of them matches.
    package static let visitsMax = 10_000
    private let view: KVView
    private let request: RangeRequest
    private let bytesMax: Int
    /// The key at which the next piece begins.
    private var next: Key
    /// The number of records that the limit still allows.
    private var limitLeft: Int64
    /// The number of records that may still have to be visited.
    private var visitsLeft: Int
    /// The complete result, if the request asks for an order other than ascending keys.
    private var sorted: RangeResult?
    /// The number of records in `sorted` that were already returned.
    private var returnedCount = 0

    /// A piece ends with the record that reaches `bytesMax`.
    package init(_ request: RangeRequest, in view: KVView, bytesMax: Int) {
        self.view = view
        self.request = request
        self.bytesMax = bytesMax
        next = request.range.lower
        limitLeft = request.limit > 0 ? request.limit : .max
        visitsLeft = view.visits(request)
    }

    /// The maximum number of records that the next piece visits.
    package var visits: Int { request.isSorted ? visitsLeft : min(visitsLeft, Self.visitsMax) }

    /// Reads the next piece.
    package mutating func take() -> Piece {
        if request.countOnly { return Piece(isLast: true, count: view.range(request).count) }
        return request.isSorted ? takeSorted() : takeNext()
    }

    private mutating func takeNext() -> Piece {
        var piece = Piece(isLast: true)
        var bytes = 0, visited = 0, limitLeft = limitLeft, resumeKey: Key?
        view.forEach(KeyRange(lower: next, upper: request.range.upper)) { item in
            guard bytes < bytesMax, visited < Self.visitsMax else {
                resumeKey = item.key
                return false
            }
            visited += 1
            guard request.passesFilters(item) else { return true }
            piece.more = limitLeft == 0
            guard !piece.more else { return false }
            limitLeft -= 1
            piece.items.append(item)
            if request.keysOnly { piece.items[piece.items.count - 1].value = [] }
            bytes += piece.items[piece.items.count - 1].bytes
            return true
        }
        (self.limitLeft, visitsLeft) = (limitLeft, max(0, visitsLeft - visited))
        if let resumeKey {
            next = resumeKey
            piece.isLast = false
        } else {
            piece.count = Int64(view.count(request.range))
        }
        return piece
    }

    private mutating func takeSorted() -> Piece {
        let result = sorted ?? view.range(request)
        (sorted, visitsLeft) = (result, 0)
        var piece = Piece(), bytes = 0
        while returnedCount < result.items.count, bytes < bytesMax {
            piece.items.append(result.items[returnedCount])
            bytes += result.items[returnedCount].bytes
            returnedCount += 1
        }
        if returnedCount == result.items.count {
            piece = Piece(items: piece.items, isLast: true, more: result.more, count: result.count)
        }
        return piece
    }
}

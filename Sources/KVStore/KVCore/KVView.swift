// An immutable snapshot of the store at one revision. Every read is served from a view, on any thread, so reads never
// wait for the writer. A view knows nothing about Raft: the caller decides how fresh it must be.

/// The store at one revision.
package struct KVView: Sendable {
    package var revision: Revision
    /// The oldest revision that can still be read.
    package var compactRevision: Revision
    /// Whether all members can read compressed values.
    package var allowsCompressedValues = false
    /// Whether all members can read encrypted values.
    package var allowsEncryptedValues = false
    /// Whether all members enforce users and roles.
    package var allowsAuth = false
    /// The users and roles; nil if there are none, and in a view of a past revision.
    package var auth: AuthRecord?
    /// Decrypts values when they are read; nil if they are returned as stored.
    package var opener: (any ValueOpener)?
    var tree: OrderedTree

    package init() {
        revision = Revision(1)
        compactRevision = .zero
        tree = OrderedTree()
    }

    init(revision: Revision, compactRevision: Revision, tree: OrderedTree) {
        self.revision = revision
        self.compactRevision = compactRevision
        self.tree = tree
    }

    package var keyCount: Int { tree.count }

    package func get(_ key: Key) -> KeyValue? { tree.get(key).map { opened($0) } }

    /// Visits records in key order until `body` returns false.
    package func forEach(_ range: KeyRange, _ body: (KeyValue) throws -> Bool) rethrows {
        if opener == nil { return try tree.forEach(range, body) }
        try tree.forEach(range) { try body(opened($0)) }
    }

    /// Visits the records that were modified after a revision, without reading the others. Deleted keys do not appear.
    package func forEach(_ range: KeyRange, modifiedAfter revision: Revision, _ body: (KeyValue) -> Void) {
        tree.forEach(range, modifiedAfter: revision) { body(opened($0)) }
    }

    package func count(_ range: KeyRange) -> Int { tree.count(range) }

    /// Serves a range request at this view's revision, ignoring `request.revision`. As in etcd, the result's `count`
    /// covers the whole range, regardless of the revision filters and the limit. Values are returned as stored: unlike
    /// `get` and `forEach`, this does not use `opener`.
    package func range(_ request: RangeRequest) -> RangeResult {
        let total = Int64(tree.count(request.range))
        if request.countOnly { return RangeResult(items: [], more: false, count: total) }
        let limit = request.limit > 0 ? Int(clamping: request.limit) : Int.max
        var items = request.isSorted ? sorted(request) : filtered(request, limit: limit)
        let more = items.count > limit
        if more { items.removeLast(items.count - limit) }
        if request.keysOnly { for i in items.indices { items[i].value = [] } }
        return RangeResult(items: items, more: more, count: total)
    }

    /// An upper bound on the records that a request visits. Computing it costs one tree search.
    package func visits(_ request: RangeRequest) -> Int {
        // `single` is the key of a range that holds only one key.
        if request.countOnly || request.range.single != nil { return 1 }
        let total = tree.count(request.range)
        let stopsEarly = !request.isSorted && !request.isFiltered && request.limit > 0
        return stopsEarly ? min(total, Int(clamping: request.limit)) : total
    }

    /// Returns the matching records in key order, with one more than `limit` if there is one, so that the caller can
    /// set `more`.
    private func filtered(_ request: RangeRequest, limit: Int) -> [KeyValue] {
        var items: [KeyValue] = []
        if let key = request.range.single {
            if let item = tree.get(key), request.passesFilters(item) { items.append(item) }
            return items
        }
        tree.forEach(request.range) { item in
            if request.passesFilters(item) { items.append(item) }
            return items.count <= limit
        }
        return items
    }

    /// The matching records in the requested order. With a limit, the search keeps only that many records plus one.
    private func sorted(_ request: RangeRequest) -> [KeyValue] {
        let limit = request.limit > 0 ? Int(clamping: request.limit) : Int.max
        guard limit < tree.count(request.range) else {
            return filtered(request, limit: .max).sorted(by: request.isBefore)
        }
        var topRecords = TopRecords(limit + 1, request.isBefore)
        tree.forEach(request.range) { item in
            if request.passesFilters(item) { topRecords.offer(item) }
            return true
        }
        return topRecords.sorted()
    }
}

/// Keeps the first N records in a sort order, in a heap whose top is the last of them.
private struct TopRecords {
    private var heap: [KeyValue] = []
    private let count: Int
    private let isBefore: (KeyValue, KeyValue) -> Bool

    init(_ count: Int, _ isBefore: @escaping (KeyValue, KeyValue) -> Bool) {
        self.count = count
        self.isBefore = isBefore
    }

    mutating func offer(_ item: KeyValue) {
        if heap.count < count {
            heap.append(item)
            siftUp(heap.count - 1)
        } else if let top = heap.first, isBefore(item, top) {
            heap[0] = item
            siftDown()
        }
    }

    func sorted() -> [KeyValue] { heap.sorted(by: isBefore) }

    private mutating func siftUp(_ start: Int) {
        var i = start
        while i > 0, isBefore(heap[(i - 1) / 2], heap[i]) {
            heap.swapAt(i, (i - 1) / 2)
            i = (i - 1) / 2
        }
    }

    private mutating func siftDown() {
        var i = 0
        while true {
            var last = i
            for child in [2 * i + 1, 2 * i + 2] where child < heap.count && isBefore(heap[last], heap[child]) {
                last = child
            }
            if last == i { return }
            heap.swapAt(i, last)
            i = last
        }
    }
}

extension RangeRequest {
    /// Whether the request asks for an order other than ascending keys.
    var isSorted: Bool { sortTarget != .key || sortOrder == .descending }

    var isFiltered: Bool { modRevisions != nil || createRevisions != nil }

    /// Whether `a` precedes `b` in the requested order. Records with equal sort values are ordered by key.
    func isBefore(_ a: KeyValue, _ b: KeyValue) -> Bool {
        let isDescending = sortOrder == .descending
        switch order(a, b) {
        case let order where order != 0: return isDescending ? order > 0 : order < 0
        default: return isDescending ? b.key < a.key : a.key < b.key
        }
    }

    /// Whether the record passes the request's revision filters.
    func passesFilters(_ item: KeyValue) -> Bool {
        (modRevisions.map { $0.contains(item.modRevision.rawValue) } ?? true)
            && (createRevisions.map { $0.contains(item.createRevision.rawValue) } ?? true)
    }

    /// Compares two records by the sort target: negative if `a` is smaller, 0 if they are equal, otherwise positive.
    func order(_ a: KeyValue, _ b: KeyValue) -> Int {
        func compare<T: Comparable>(_ x: T, _ y: T) -> Int { x < y ? -1 : (y < x ? 1 : 0) }
        switch sortTarget {
        case .key: return compare(a.key, b.key)
        case .version: return compare(a.version, b.version)
        case .createRevision: return compare(a.createRevision, b.createRevision)
        case .modRevision: return compare(a.modRevision, b.modRevision)
        // `Key` serves only to compare the bytes.
        case .value: return compare(Key(a.value), Key(b.value))
        }
    }
}

/// Why a read at a revision is refused.
package enum ReadError: Error, Hashable, Sendable {
    /// History below this revision is gone.
    case compacted(Revision)
    /// The store has not reached the requested revision. The payload is its current revision.
    case future(Revision)
}

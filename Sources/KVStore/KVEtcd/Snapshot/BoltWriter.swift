// Writes a bbolt file sequentially, from keys in sorted order. Pages are emitted as they fill, and only one entry per
// page stays in memory. The two meta pages come first but need the file's root and length, so a first pass only counts
// and a second pass writes.

/// The root page of a file, and its number of pages.
package struct BoltPlan: Hashable, Sendable {
    let root: UInt64
    let pageCount: UInt64
    package var bytes: Int { Int(clamping: pageCount) * BoltFormat.pageBytes }
}

/// One file being counted or written. Buckets come one after the other.
package final class BoltWriter {
    /// The entry of one record in the table of a leaf page.
    private struct Element {
        var flags: UInt32
        var keyBytes: UInt32
        var valueBytes: UInt32
    }
    /// A finished page, as its parent branch page will list it.
    private struct Child {
        /// The first key of the child page; empty in the counting pass.
        var key: [UInt8]
        var keyBytes: Int
        var page: UInt64
    }
    /// Pages go out in pieces of this size, or larger ones for a larger record.
    package static let pieceBytes = 32 << 10
    private static let recordBytesLimit = 1 << 30
    /// The result of the counting pass; nil during that pass.
    private let plan: BoltPlan?
    private let sink: (UnsafeRawBufferPointer) throws -> Void
    private var nextPage = BoltFormat.firstDataPage
    /// Pages that have not gone out yet.
    private let pendingPages = PageBuffer(capacity: pieceBytes + BoltFormat.pageBytes)
    // The leaf page that is being filled. In the counting pass, `elements` and `contents` stay empty.
    private var elementCount = 0
    private var firstKeyBytes = 0
    private var elements: [Element] = []
    /// The leaf's keys and values, one after the other.
    private let contents = PageBuffer()
    private var leafBytes = BoltFormat.pageHeaderBytes
    /// The finished pages of the current tree that have no parent yet.
    private var children: [Child] = []
    /// The previous key of the current bucket, to check the order.
    private var lastKey: [UInt8]?
    /// The finished buckets, each with the value that the root bucket stores for it.
    private var buckets: [(name: [UInt8], value: [UInt8])] = []

    /// A writer that only counts and produces no bytes.
    package init() {
        plan = nil
        sink = { _ in }
    }

    /// The sink gets the file piece by piece, from its first byte on.
    package init(_ plan: BoltPlan, to sink: @escaping (UnsafeRawBufferPointer) throws -> Void) {
        self.plan = plan
        self.sink = sink
        for page in 0..<2 {
            writeMeta(page: UInt64(page), plan)
            pendingPages.pad(to: (page + 1) * BoltFormat.pageBytes)
        }
    }

    private var isCounting: Bool { plan == nil }

    /// Writes a bucket; `fill` adds its keys in ascending order.
    package func bucket(_ name: String, _ fill: (BoltWriter) throws -> Void = { _ in }) throws {
        lastKey = nil
        try fill(self)
        // A bucket's value begins with its root page and its sequence number, which is always 0 here.
        let value = PageBuffer()
        if elementCount == 0, children.isEmpty {
            // An empty bucket is stored inline: root page 0, followed by an empty leaf.
            value.put(UInt64(0))
            value.put(UInt64(0))
            value.header(page: 0, flags: BoltFormat.leafFlag, count: 0, overflow: 0)
        } else {
            value.put(try finishTree())
            value.put(UInt64(0))
        }
        buckets.append((Array(name.utf8), Array(value.bytes)))
    }

    /// Adds a key and its value to the current bucket. Keys must ascend.
    package func add(_ key: [UInt8], _ value: [UInt8]) throws {
        if let lastKey, !lastKey.lexicographicallyPrecedes(key) { throw BoltError("keys are out of order") }
        guard !key.isEmpty else { throw BoltError("a record without a key") }
        lastKey = key
        try append(flags: 0, key, value)
    }

    /// Adds a record with the given sizes to the current bucket. The caller must keep the keys ascending. `write`
    /// produces the bytes, and is not called in the counting pass.
    @inline(__always)
    func add(keyBytes: Int, valueBytes: Int, _ write: (inout RecordWriter) -> Void) throws {
        try reserve(keyBytes: keyBytes, valueBytes: valueBytes, flags: 0)
        guard !isCounting else { return }
        guard contents.record(keyBytes + valueBytes, write) else {
            throw BoltError("a record differs from its announced size")
        }
    }

    /// Writes the root bucket, which lists the others, and flushes. Returns the plan that a writing pass needs.
    package func finish() throws -> BoltPlan {
        for bucket in buckets.sorted(by: { $0.name.lexicographicallyPrecedes($1.name) }) {
            try append(flags: BoltFormat.bucketElement, bucket.name, bucket.value)
        }
        let result = BoltPlan(root: try finishTree(), pageCount: nextPage)
        if let plan, plan != result { throw BoltError("the file became \(result) instead of \(plan)") }
        if pendingPages.count > 0 { try sink(pendingPages.bytes) }
        return result
    }

    private func writeMeta(page: UInt64, _ plan: BoltPlan) {
        pendingPages.header(page: page, flags: BoltFormat.metaFlag, count: 0, overflow: 0)
        let start = pendingPages.count
        pendingPages.put(BoltFormat.magic)
        pendingPages.put(BoltFormat.version)
        pendingPages.put(UInt32(BoltFormat.pageBytes))
        pendingPages.put(UInt32(0))  // Flags.
        pendingPages.put(plan.root)
        pendingPages.put(UInt64(0))  // The root bucket's sequence number.
        pendingPages.put(BoltFormat.noFreelist)
        pendingPages.put(plan.pageCount)
        pendingPages.put(page)  // The transaction ID, which makes page 1 the newer one.
        pendingPages.put(BoltFormat.checksum(pendingPages.bytes[start...]))
    }
}

// MARK: Pages

extension BoltWriter {
    private func append(flags: UInt32, _ key: [UInt8], _ value: [UInt8]) throws {
        try reserve(keyBytes: key.count, valueBytes: value.count, flags: flags)
        guard !isCounting else { return }
        contents.append(key)
        contents.append(value)
    }

    /// Makes room for a record in the present leaf, or in the next one.
    @inline(__always)
    private func reserve(keyBytes: Int, valueBytes: Int, flags: UInt32) throws {
        let bytes = BoltFormat.elementBytes + keyBytes + valueBytes
        guard bytes < Self.recordBytesLimit else { throw BoltError("a record of \(bytes) bytes is too large") }
        if elementCount > 0, leafBytes + bytes > BoltFormat.pageBytes { try flushLeaf() }
        leafBytes += bytes
        if elementCount == 0 { firstKeyBytes = keyBytes }
        elementCount += 1
        guard !isCounting else { return }
        elements.append(Element(flags: flags, keyBytes: UInt32(keyBytes), valueBytes: UInt32(valueBytes)))
    }

    private func flushLeaf() throws {
        guard elementCount > 0 else { return }
        let page = try allocate(leafBytes) { page, overflow, out in
            out.header(page: page, flags: BoltFormat.leafFlag, count: elements.count, overflow: overflow)
            var position = UInt32(clamping: elements.count * BoltFormat.elementBytes)
            for element in elements {
                out.put(element.flags)
                out.put(position)
                out.put(element.keyBytes)
                out.put(element.valueBytes)
                // Each element stores its data's position relative to itself.
                position = position + element.keyBytes + element.valueBytes - UInt32(BoltFormat.elementBytes)
            }
            out.append(contents.bytes)
        }
        let key = isCounting ? [] : Array(contents.bytes[..<firstKeyBytes])
        children.append(Child(key: key, keyBytes: firstKeyBytes, page: page))
        elements.removeAll(keepingCapacity: true)
        elementCount = 0
        contents.removeAll()
        leafBytes = BoltFormat.pageHeaderBytes
    }

    /// Writes levels of branch pages above the leaves until one page is left, and returns that root.
    private func finishTree() throws -> UInt64 {
        if elementCount > 0 { try flushLeaf() }
        if children.isEmpty { try writeEmptyLeaf() }
        while children.count > 1 { children = try writeBranchLevel(children) }
        guard let root = children.first?.page else { throw BoltError("an empty tree") }
        children = []
        return root
    }

    private func writeEmptyLeaf() throws {
        let page = try allocate(BoltFormat.pageHeaderBytes) { page, _, out in
            out.header(page: page, flags: BoltFormat.leafFlag, count: 0, overflow: 0)
        }
        children.append(Child(key: [], keyBytes: 0, page: page))
    }

    /// Writes one level of branch pages above `below`, and returns these pages.
    private func writeBranchLevel(_ below: [Child]) throws -> [Child] {
        var above: [Child] = []
        var start = 0
        while start < below.count {
            var end = start
            var bytes = BoltFormat.pageHeaderBytes
            while end < below.count {
                let childBytes = BoltFormat.elementBytes + below[end].keyBytes
                // A branch takes two children even if they overflow the page, so that each level is smaller.
                guard end - start < 2 || bytes + childBytes <= BoltFormat.pageBytes else { break }
                bytes += childBytes
                end += 1
            }
            let page = try writeBranch(below[start..<end], bytes)
            above.append(Child(key: below[start].key, keyBytes: below[start].keyBytes, page: page))
            start = end
        }
        return above
    }

    private func writeBranch(_ below: ArraySlice<Child>, _ bytes: Int) throws -> UInt64 {
        try allocate(bytes) { page, overflow, out in
            out.header(page: page, flags: BoltFormat.branchFlag, count: below.count, overflow: overflow)
            // Each element has its key's distance from the element, the key's size, and the child's page.
            var position = below.count * BoltFormat.elementBytes
            for (i, child) in below.enumerated() {
                out.put(UInt32(clamping: position - i * BoltFormat.elementBytes))
                out.put(UInt32(clamping: child.keyBytes))
                out.put(child.page)
                position += child.keyBytes
            }
            for child in below { out.append(child.key) }
        }
    }

    /// Allocates enough pages for `bytes`, and returns the number of the first page. `body` fills the pages; it gets
    /// that number and the count of overflow pages.
    private func allocate(_ bytes: Int, _ body: (UInt64, Int, PageBuffer) -> Void) throws -> UInt64 {
        let page = nextPage
        let count = max(1, (bytes + BoltFormat.pageBytes - 1) / BoltFormat.pageBytes)
        nextPage += UInt64(count)
        guard !isCounting else { return page }
        let end = pendingPages.count + count * BoltFormat.pageBytes
        body(page, count - 1, pendingPages)
        pendingPages.pad(to: end)
        if pendingPages.count >= Self.pieceBytes {
            try sink(pendingPages.bytes)
            pendingPages.removeAll()
        }
        return page
    }
}

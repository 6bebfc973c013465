// Reads the buckets of a bbolt file, mapped into memory. Every offset is checked: for any file it returns records or
// throws, and always ends.
import Glibc

private typealias HeaderOffset = BoltFormat.HeaderOffset
private typealias ElementOffset = BoltFormat.ElementOffset
private typealias MetaOffset = BoltFormat.MetaOffset

/// An opened file.
package final class BoltReader {
    private let mapping: UnsafeRawBufferPointer
    /// The size of the database, which may be less than that of the file.
    private let byteCount: Int
    private let pageBytes: Int
    private let root: UInt64
    /// The pages that the current `forEach` has visited. More visits than pages mean a loop.
    private var visitedPages = 0

    /// Opens a database in the first `bytes` of the file, or in the whole file if that is nil.
    package init(path: String, bytes: Int? = nil) throws(BoltError) {
        let descriptor = open(path, O_RDONLY | O_CLOEXEC)
        guard descriptor >= 0 else { throw BoltError("\(path): \(String(cString: strerror(errno)))") }
        defer { close(descriptor) }
        var fileStatus = stat()
        guard fstat(descriptor, &fileStatus) == 0, fileStatus.st_size > 0, fileStatus.st_mode & S_IFMT == S_IFREG else {
            throw BoltError("\(path) is empty or no file")
        }
        let size = Int(fileStatus.st_size)
        guard let address = mmap(nil, size, PROT_READ, MAP_PRIVATE, descriptor, 0), address != MAP_FAILED else {
            throw BoltError("\(path): \(String(cString: strerror(errno)))")
        }
        mapping = UnsafeRawBufferPointer(start: address, count: size)
        byteCount = min(size, bytes ?? size)
        do throws(BoltError) { (pageBytes, root) = try BoltReader.readMeta(mapping, byteCount) } catch {
            munmap(address, size)
            throw error
        }
    }

    deinit { munmap(UnsafeMutableRawPointer(mutating: mapping.baseAddress), mapping.count) }

    /// Calls the body for every key of a bucket in order, until it returns false. Returns false if there is no such
    /// bucket.
    @discardableResult
    package func forEach(
        _ bucket: String, _ body: (_ key: [UInt8], _ value: [UInt8]) throws -> Bool
    ) throws -> Bool {
        var bucketValue: [UInt8]?
        visitedPages = 0
        _ = try walk(root, depth: 0) { flags, key, value in
            guard flags & BoltFormat.bucketElement != 0, key.elementsEqual(bucket.utf8) else { return true }
            bucketValue = Array(value)
            return false
        }
        guard let bucketValue else { return false }
        guard bucketValue.count >= BoltFormat.bucketBytes else { throw BoltError("bucket \(bucket) is malformed") }
        let page = bucketValue.withUnsafeBytes { $0.loadUnaligned(as: UInt64.self).littleEndian }
        // Page 0 means an inline bucket, whose only leaf follows the bucket header.
        if page == 0 {
            return try bucketValue.withUnsafeBytes { inline in
                let all = UnsafeRawBufferPointer(rebasing: inline[BoltFormat.bucketBytes...])
                _ = try visitLeaf(all) { _, key, value in try body(Array(key), Array(value)) }
                return true
            }
        }
        _ = try walk(page, depth: 0) { _, key, value in try body(Array(key), Array(value)) }
        return true
    }

    /// Gets the flags, key and value of a leaf element. Returns false to stop.
    private typealias Visit = (UInt32, UnsafeRawBufferPointer, UnsafeRawBufferPointer) throws -> Bool

    /// Visits the elements of the tree below `page` in order. Returns false if `visit` stopped the walk.
    private func walk(_ page: UInt64, depth: Int, _ visit: Visit) throws -> Bool {
        visitedPages += 1
        guard depth < BoltFormat.depthMax, visitedPages <= byteCount / pageBytes + 1 else {
            throw BoltError("the pages form a loop")
        }
        let bytes = try self.page(page)
        let isBranch = (readInteger(bytes, HeaderOffset.flags, UInt16.self) & BoltFormat.branchFlag) != 0
        guard isBranch else { return try visitLeaf(bytes, visit) }
        for i in 0..<Int(readInteger(bytes, HeaderOffset.elementCount, UInt16.self)) {
            let offset = BoltFormat.pageHeaderBytes + i * BoltFormat.elementBytes
            guard offset + BoltFormat.elementBytes <= bytes.count else { throw BoltError("page \(page) is malformed") }
            let child = readInteger(bytes, offset + ElementOffset.childPage, UInt64.self)
            if try !walk(child, depth: depth + 1, visit) { return false }
        }
        return true
    }

    /// Returns the bytes of a page, including its overflow pages.
    private func page(_ page: UInt64) throws -> UnsafeRawBufferPointer {
        guard page >= BoltFormat.firstDataPage, page < UInt64(byteCount / pageBytes) else {
            throw BoltError("page \(page) is not in the file")
        }
        let start = Int(page) * pageBytes
        let head = UnsafeRawBufferPointer(rebasing: mapping[start..<(start + pageBytes)])
        let pages = Int(readInteger(head, HeaderOffset.overflowPages, UInt32.self)) + 1
        guard pages <= (byteCount - start) / pageBytes, readInteger(head, HeaderOffset.pageID, UInt64.self) == page
        else {
            throw BoltError("page \(page) is malformed")
        }
        return UnsafeRawBufferPointer(rebasing: mapping[start..<(start + pages * pageBytes)])
    }

    private func visitLeaf(_ bytes: UnsafeRawBufferPointer, _ visit: Visit) throws -> Bool {
        let isLeaf = (readInteger(bytes, HeaderOffset.flags, UInt16.self) & BoltFormat.leafFlag) != 0
        guard bytes.count >= BoltFormat.pageHeaderBytes, isLeaf else { throw BoltError("a page is not a leaf") }
        for i in 0..<Int(readInteger(bytes, HeaderOffset.elementCount, UInt16.self)) {
            let offset = BoltFormat.pageHeaderBytes + i * BoltFormat.elementBytes
            guard offset + BoltFormat.elementBytes <= bytes.count else { throw BoltError("a leaf is malformed") }
            let keyStart = offset + Int(readInteger(bytes, offset + ElementOffset.position, UInt32.self))
            let valueStart = keyStart + Int(readInteger(bytes, offset + ElementOffset.keySize, UInt32.self))
            let end = valueStart + Int(readInteger(bytes, offset + ElementOffset.valueSize, UInt32.self))
            guard end <= bytes.count else { throw BoltError("a leaf is malformed") }
            let key = UnsafeRawBufferPointer(rebasing: bytes[keyStart..<valueStart])
            let value = UnsafeRawBufferPointer(rebasing: bytes[valueStart..<end])
            if try !visit(readInteger(bytes, offset + ElementOffset.flags, UInt32.self), key, value) { return false }
        }
        return true
    }

    /// Returns the page size and the root page from the newest valid one of the two meta pages.
    private static func readMeta(
        _ mapping: UnsafeRawBufferPointer, _ byteCount: Int
    ) throws(BoltError) -> (pageBytes: Int, root: UInt64) {
        let checksumBytes = 8
        var best: (id: UInt64, pageBytes: Int, root: UInt64)?
        for offset in [0, BoltFormat.pageBytes] {
            let start = offset + BoltFormat.pageHeaderBytes
            let end = start + BoltFormat.metaBytes + checksumBytes
            guard end <= byteCount else { continue }
            let meta = UnsafeRawBufferPointer(rebasing: mapping[start..<end])
            guard readInteger(meta, MetaOffset.magic, UInt32.self) == BoltFormat.magic,
                readInteger(meta, MetaOffset.version, UInt32.self) == BoltFormat.version,
                readInteger(meta, MetaOffset.pageSize, UInt32.self) == UInt32(BoltFormat.pageBytes),
                readInteger(meta, BoltFormat.metaBytes, UInt64.self)
                    == BoltFormat.checksum(meta[..<BoltFormat.metaBytes])
            else { continue }
            let id = readInteger(meta, MetaOffset.transactionID, UInt64.self)
            if id >= (best?.id ?? 0) {
                best = (id, BoltFormat.pageBytes, readInteger(meta, MetaOffset.rootPage, UInt64.self))
            }
        }
        guard let best else {
            throw BoltError("it is not a bbolt database with pages of \(BoltFormat.pageBytes) bytes")
        }
        return (best.pageBytes, best.root)
    }
}

/// Reads a little-endian number at an offset; returns 0 if the number lies outside `bytes`.
private func readInteger<Number: FixedWidthInteger>(
    _ bytes: UnsafeRawBufferPointer, _ offset: Int, _ type: Number.Type
) -> Number {
    guard offset >= 0, offset + MemoryLayout<Number>.size <= bytes.count else { return 0 }
    return Number(littleEndian: bytes.loadUnaligned(fromByteOffset: offset, as: Number.self))
}

// Reusable buffers for building bbolt pages and records. Millions of records pass through them, so bounds are checked
// per write, not per byte.
import Protobuf

/// A growing byte buffer whose memory is reused for the next page.
final class PageBuffer {
    private var memory: UnsafeMutableRawBufferPointer
    private(set) var count = 0

    init(capacity: Int = BoltFormat.pageBytes) {
        memory = .allocate(byteCount: max(capacity, 1), alignment: 16)
    }

    deinit { memory.deallocate() }

    /// The content. The pointer is valid until more is appended.
    var bytes: UnsafeRawBufferPointer { UnsafeRawBufferPointer(rebasing: memory[..<count]) }

    /// Empties the buffer but keeps its memory.
    func removeAll() { count = 0 }

    /// Appends an integer in little-endian order.
    @inline(__always)
    func put<Number: FixedWidthInteger>(_ value: Number) {
        grow(by: MemoryLayout<Number>.size)
        memory.storeBytes(of: value.littleEndian, toByteOffset: count, as: Number.self)
        count += MemoryLayout<Number>.size
    }

    func append(_ other: UnsafeRawBufferPointer) {
        grow(by: other.count)
        UnsafeMutableRawBufferPointer(rebasing: memory[count...]).copyMemory(from: other)
        count += other.count
    }

    func append(_ other: [UInt8]) { other.withUnsafeBytes { append($0) } }

    /// Appends zeros until the buffer has `end` bytes.
    func pad(to end: Int) {
        guard end > count else { return }
        grow(by: end - count)
        UnsafeMutableRawBufferPointer(rebasing: memory[count..<end]).initializeMemory(as: UInt8.self, repeating: 0)
        count = end
    }

    /// Appends a page header. `overflow` is the number of further pages that the content occupies.
    func header(page: UInt64, flags: UInt16, count: Int, overflow: Int) {
        put(page)
        put(flags)
        put(UInt16(clamping: count))
        put(UInt32(clamping: overflow))
    }

    /// Appends a record of the given size. Returns false if `write` wrote a different number of bytes.
    @inline(__always)
    func record(_ bytes: Int, _ write: (inout RecordWriter) -> Void) -> Bool {
        grow(by: bytes)
        var writer = RecordWriter(UnsafeMutableRawBufferPointer(rebasing: memory[count..<(count + bytes)]))
        write(&writer)
        count += bytes
        return writer.isExact
    }

    @inline(__always)
    private func grow(by more: Int) { if memory.count - count < more { enlarge(count + more) } }

    private func enlarge(_ needed: Int) {
        let larger = UnsafeMutableRawBufferPointer.allocate(byteCount: max(needed, 2 * memory.count), alignment: 16)
        larger.copyMemory(from: bytes)
        memory.deallocate()
        memory = larger
    }
}

/// Writes one record into memory of its precomputed size. Writes beyond that size are dropped.
struct RecordWriter {
    private let destination: UnsafeMutableRawBufferPointer
    private var position = 0
    private var isOverrun = false

    init(_ destination: UnsafeMutableRawBufferPointer) { self.destination = destination }

    /// Whether exactly the expected number of bytes was written.
    var isExact: Bool { !isOverrun && position == destination.count }

    /// Returns whether `bytes` more fit, and records an overrun if not.
    @inline(__always)
    private mutating func checkRoom(for bytes: Int) -> Bool {
        guard destination.count - position >= bytes else {
            isOverrun = true
            return false
        }
        return true
    }

    @inline(__always)
    mutating func put(_ byte: UInt8) {
        guard checkRoom(for: 1) else { return }
        destination[position] = byte
        position += 1
    }

    @inline(__always)
    mutating func put(bigEndian value: UInt64) {
        guard checkRoom(for: 8) else { return }
        destination.storeBytes(of: value.bigEndian, toByteOffset: position, as: UInt64.self)
        position += 8
    }

    @inline(__always)
    mutating func put(_ bytes: UnsafeRawBufferPointer) {
        guard checkRoom(for: bytes.count) else { return }
        UnsafeMutableRawBufferPointer(rebasing: destination[position...]).copyMemory(from: bytes)
        position += bytes.count
    }

    @inline(__always)
    private mutating func put(varint value: UInt64) { Varint.write(value) { put($0) } }
}

// MARK: Protobuf

extension RecordWriter {
    /// Writes an integer field, unless it is 0. The field number must be below 16, so that the tag fits one byte.
    @inline(__always)
    mutating func field(_ number: UInt8, _ value: Int64) {
        guard value != 0 else { return }
        put(number << 3)
        put(varint: UInt64(bitPattern: value))
    }

    /// Writes a bytes field, unless it is empty. The field number must be below 16.
    @inline(__always)
    mutating func field(_ number: UInt8, _ bytes: UnsafeRawBufferPointer) {
        guard !bytes.isEmpty else { return }
        let lengthDelimited: UInt8 = 2
        put((number << 3) | lengthDelimited)
        put(varint: UInt64(bytes.count))
        put(bytes)
    }

    /// The encoded size of an integer field, including its tag.
    @inline(__always)
    static func fieldSize(_ value: Int64) -> Int { value == 0 ? 0 : 1 + Varint.size(UInt64(bitPattern: value)) }

    /// The encoded size of a bytes field, including its tag and length.
    @inline(__always)
    static func fieldSize(_ value: UnsafeRawBufferPointer) -> Int {
        value.isEmpty ? 0 : 1 + Varint.size(UInt64(value.count)) + value.count
    }

}

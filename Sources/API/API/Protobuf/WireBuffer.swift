// A growing buffer of protobuf bytes. A nested message is written in place: `open` leaves one byte for its length, and
// `close` moves the content if the length needs more. It must never write beyond its capacity: every write reserves its
// space first. A field's tag is its number shifted left by 3, plus the wire type: 0 for a varint, 1 for 64 bits and 2
// for a length-delimited value.
import Protobuf

struct WireBuffer: ~Copyable {
    private(set) var base: UnsafeMutablePointer<UInt8>
    private(set) var count = 0
    private var capacity: Int
    private static let varintBytesMax = 10

    init(capacity: Int) {
        self.capacity = capacity
        base = .allocate(capacity: capacity)
    }

    deinit { base.deallocate() }

    /// The bytes written so far. The pointer is valid until the next write.
    var bytes: UnsafeRawBufferPointer { UnsafeRawBufferPointer(start: base, count: count) }

    mutating func removeAll() { count = 0 }

    @inline(__always)
    mutating func reserve(_ extraBytes: Int) {
        if extraBytes > capacity &- count { grow(extraBytes) }
    }

    @inline(never)
    private mutating func grow(_ extraBytes: Int) {
        capacity = max(2 * capacity, count + extraBytes)
        let larger = UnsafeMutablePointer<UInt8>.allocate(capacity: capacity)
        larger.initialize(from: base, count: count)
        base.deallocate()
        base = larger
    }

    @inline(__always)
    mutating func append(_ byte: UInt8) {
        reserve(1)
        base[count] = byte
        count &+= 1
    }

    /// Appends bytes from outside of this buffer.
    @inline(__always)
    mutating func append(_ source: UnsafePointer<UInt8>, count extraBytes: Int) {
        reserve(extraBytes)
        (base + count).initialize(from: source, count: extraBytes)
        count &+= extraBytes
    }

    mutating func append(_ source: UnsafeRawBufferPointer) {
        if let start = source.baseAddress { append(start.assumingMemoryBound(to: UInt8.self), count: source.count) }
    }

    /// Appends a copy of bytes of this buffer.
    @inline(__always)
    mutating func appendCopy(of range: Range<Int>) {
        reserve(range.count)
        append(base + range.lowerBound, count: range.count)
    }

    /// Removes a range of bytes and closes the gap.
    mutating func remove(_ range: Range<Int>) {
        (base + range.lowerBound).update(from: base + range.upperBound, count: count - range.upperBound)
        count -= range.count
    }

    @inline(__always)
    mutating func field(_ number: UInt32, varint value: UInt64) {
        varint(UInt64(number) << 3)
        varint(value)
    }

    mutating func field(_ number: UInt32, double value: Double) {
        varint(UInt64(number) << 3 | 1)
        withUnsafeBytes(of: value.bitPattern.littleEndian) { append($0) }
    }

    mutating func field(_ number: UInt32, string value: String) {
        var value = value
        let start = open(number)
        value.withUTF8 { append(UnsafeRawBufferPointer($0)) }
        close(start)
    }

    /// Begins a length-delimited field. Returns the offset of its content, for `close`.
    @inline(__always)
    mutating func open(_ number: UInt32) -> Int {
        varint(UInt64(number) << 3 | 2)
        append(0)
        return count
    }

    /// Ends the field that `open` began, and writes its length.
    @inline(__always)
    mutating func close(_ start: Int) {
        let length = count &- start
        if length < 0x80 {
            base[start &- 1] = UInt8(truncatingIfNeeded: length)
        } else {
            closeWithLongLength(start, length)
        }
    }

    /// Ends a field whose length needs several bytes: shifts the content to make room for them.
    private mutating func closeWithLongLength(_ start: Int, _ length: Int) {
        // A varint holds 7 bits in each byte, and `open` has reserved one byte already.
        let extraBytes = (Int.bitWidth - length.leadingZeroBitCount - 1) / 7
        reserve(extraBytes)
        (base + start + extraBytes).update(from: base + start, count: length)
        _ = Self.writeVarint(UInt64(length), at: base + start - 1)
        count += extraBytes
    }

    @inline(__always)
    mutating func varint(_ value: UInt64) {
        reserve(Self.varintBytesMax)
        count &+= Self.writeVarint(value, at: base + count)
    }

    /// Writes a varint and returns its number of bytes.
    @inline(__always)
    private static func writeVarint(_ value: UInt64, at target: UnsafeMutablePointer<UInt8>) -> Int {
        var written: Int = 0
        Varint.write(value) {
            target[written] = $0
            written &+= 1
        }
        return written
    }
}

// Encodes and decodes header blocks (HPACK, RFC 7541). Both directions are built for clients that repeat the same
// headers on one connection. No I/O.
import NIOCore
import NIOHPACK

/// Writes the header blocks of one connection. A field that repeats is put into the client's dynamic table once, and
/// then takes one byte. The table is never evicted: when it is full, new fields are sent in full.
package struct HTTP2FieldEncoder {
    static let tableBytesMax = 4096
    /// The index of the newest entry of the dynamic table. Lower indexes are the static table.
    private static let firstDynamicIndex = 62
    /// The table takes only this many values of one name, so that values that never repeat cannot fill it.
    private static let valuesPerNameMax = 3
    /// Each entry counts this much besides its name and value (§4.1).
    private static let entryOverheadBytes = 32

    // The first bits of a field say how it is encoded (§6).
    /// Name and value are given by a table index.
    private static let indexedPrefix: UInt8 = 0x80
    /// The value follows as text, and the client adds the field to its table.
    private static let addToTablePrefix: UInt8 = 0x40
    /// The value follows as text, and the table stays unchanged.
    private static let literalPrefix: UInt8 = 0
    /// Sets the size of the dynamic table to 0.
    private static let disableTable: UInt8 = 0x20

    /// The block that is being written.
    private(set) var block = ByteBuffer()
    /// The client's dynamic table, oldest entry first.
    private var table: [(name: String, value: String)] = []
    private var tableBytesLeft = tableBytesMax
    private var isTableDisabled = false

    package init() {}

    /// Starts a block. A client that allows only a small table is told that none is used (§4.2).
    mutating func begin(hasSmallTable: Bool) {
        if block.capacity > HTTP2.frameBytesMax { block = ByteBuffer() } else { block.clear() }
        guard hasSmallTable, !isTableDisabled else { return }
        (isTableDisabled, table, tableBytesLeft) = (true, [], 0)
        block.writeInteger(Self.disableTable)
    }

    package mutating func add(status: Int) {
        // Entry 8 of the static table is `:status: 200`.
        if status == 200 { writeNumber(8, prefix: Self.indexedPrefix, bits: 7) } else { add(":status", String(status)) }
    }

    /// Adds a field that later blocks may repeat. The name must be in lower case.
    package mutating func add(_ name: String, _ value: String) {
        // Index 0 means that the name follows as text.
        var nameIndex = 0
        var valueCount = 0
        for position in table.indices where table[position].name == name {
            nameIndex = Self.firstDynamicIndex + table.count - 1 - position
            if table[position].value.hasSameBytes(as: value) {
                return writeNumber(nameIndex, prefix: Self.indexedPrefix, bits: 7)
            }
            valueCount += 1
        }
        let size = name.utf8.count + value.utf8.count + Self.entryOverheadBytes
        if valueCount < Self.valuesPerNameMax, size <= tableBytesLeft {
            table.append((name, value))
            tableBytesLeft -= size
            writeNumber(nameIndex, prefix: Self.addToTablePrefix, bits: 6)
        } else {
            writeNumber(nameIndex, prefix: Self.literalPrefix, bits: 4)
        }
        if nameIndex == 0 { writeText(name) }
        writeText(value)
    }

    /// Adds a field without using the table. The name must be in lower case.
    package mutating func addLiteral(_ name: String, _ value: String) {
        block.writeInteger(Self.literalPrefix)
        writeText(name)
        writeText(value)
    }

    /// Writes a string literal (§5.2) without Huffman coding.
    private mutating func writeText(_ text: String) {
        writeNumber(text.utf8.count, prefix: 0, bits: 7)
        block.writeString(text)
    }

    /// Writes an integer (§5.1) that starts in the low `bits` of a byte whose high bits are `prefix`.
    private mutating func writeNumber(_ number: Int, prefix: UInt8, bits: Int) {
        let limit = (1 << bits) - 1
        block.writeInteger(prefix | UInt8(truncatingIfNeeded: min(number, limit)))
        guard number >= limit else { return }
        // The rest follows in groups of 7 bits, lowest first. The top bit says that another group follows.
        var rest = number - limit
        while rest >= 0x80 {
            block.writeInteger(UInt8(truncatingIfNeeded: (rest & 0x7F) | 0x80))
            rest >>= 7
        }
        block.writeInteger(UInt8(truncatingIfNeeded: rest))
    }
}

/// Decodes the header blocks of one connection. A block with only indexed fields keeps its meaning until the table
/// changes, so its result is cached.
struct HTTP2FieldDecoder {
    private static let cacheEntriesMax = 64
    private static let cachedBlockBytesMax = 64
    private var decoder: HPACKDecoder
    private var cache: [[UInt8]: HPACKHeaders] = [:]

    init(headerBytesMax: Int) {
        decoder = HPACKDecoder(
            allocator: ByteBufferAllocator(), maxDynamicTableSize: 4096, maxHeaderListSize: headerBytesMax)
    }

    mutating func decode(_ block: ByteBuffer) throws -> HPACKHeaders {
        // A byte with its top bit set is a whole field, given by its table index. Any other block may change the table.
        let isIndexed =
            block.readableBytes <= Self.cachedBlockBytesMax && block.readableBytesView.allSatisfy { $0 >= 0x80 }
        let key = isIndexed ? Array(block.readableBytesView) : []
        if isIndexed, let cached = cache[key] { return cached }
        var block = block
        let fields: HPACKHeaders
        do {
            fields = try decoder.decodeHeaders(from: &block)
        } catch {
            throw HTTP2ConnectionError(.compression, "\(error)")
        }
        if !isIndexed { cache = [:] } else if cache.count < Self.cacheEntriesMax { cache[key] = fields }
        return fields
    }
}

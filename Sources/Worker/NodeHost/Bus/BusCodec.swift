// The D-Bus wire encoding of values. The bytes come from another process, so every length is checked before use.

/// Encodes values in little-endian order, each aligned to the size that D-Bus prescribes.
struct BusWriter {
    var bytes: [UInt8] = []

    mutating func align(_ size: Int) { while bytes.count % size != 0 { bytes.append(0) } }

    private mutating func put<Number: FixedWidthInteger>(_ value: Number) {
        align(Number.bitWidth / 8)
        withUnsafeBytes(of: value.littleEndian) { bytes += $0 }
    }

    mutating func write(_ value: BusValue) {
        switch value {
        case .byte(let byte): bytes.append(byte)
        case .string(let text), .path(let text):
            put(UInt32(text.utf8.count))
            bytes += Array(text.utf8) + [0]
        case .signature(let text): bytes += [UInt8(text.utf8.count)] + Array(text.utf8) + [0]
        case .int(let number): put(number)
        case .uint(let number), .file(let number): put(number)
        case .long(let number): put(number)
        case .bool(let isTrue): put(UInt32(isTrue ? 1 : 0))
        case .variant(let inner):
            write(.signature(inner.type.text))
            write(inner)
        case .array(let element, let values): write(values, element)
        case .structure(let values):
            align(8)
            for value in values { write(value) }
        }
    }

    /// Writes an array. Its length field excludes the alignment padding before the first element.
    private mutating func write(_ values: [BusValue], _ element: BusType) {
        // Write a placeholder for the length, and fill it in after the elements.
        put(UInt32(0))
        let lengthOffset = bytes.count - 4
        align(element.alignment)
        let start = bytes.count
        for value in values { write(value) }
        withUnsafeBytes(of: UInt32(bytes.count - start).littleEndian) {
            bytes.replaceSubrange(lengthOffset..<(lengthOffset + 4), with: $0)
        }
    }
}

/// Decodes values in little-endian order, and throws if the bytes end early.
struct BusReader {
    private let bytes: [UInt8]
    private(set) var offset: Int

    init(_ bytes: [UInt8], offset: Int) { (self.bytes, self.offset) = (bytes, offset) }

    mutating func align(_ size: Int) { offset = (offset + size - 1) / size * size }

    private mutating func take(_ count: Int) throws(BusError) -> ArraySlice<UInt8> {
        guard count >= 0, offset <= bytes.count, bytes.count - offset >= count else {
            throw BusError("a message is cut off")
        }
        defer { offset += count }
        return bytes[offset..<(offset + count)]
    }

    mutating func byte() throws(BusError) -> UInt8 { try take(1).first ?? 0 }

    mutating func uint32() throws(BusError) -> UInt32 { UInt32(truncatingIfNeeded: try littleEndianInteger(4)) }

    private mutating func littleEndianInteger(_ size: Int) throws(BusError) -> UInt64 {
        align(size)
        return try take(size).reversed().reduce(0) { $0 << 8 | UInt64($1) }
    }

    private mutating func text(_ count: Int) throws(BusError) -> String {
        let text = String(decoding: try take(count), as: UTF8.self)
        // Skip the terminating NUL.
        _ = try take(1)
        return text
    }

    mutating func value(_ type: BusType, depth: Int = 0) throws(BusError) -> BusValue {
        guard depth <= BusType.depthMax else { throw BusError("a value is nested too deep") }
        switch type {
        case .byte: return .byte(try byte())
        case .string: return .string(try text(Int(try uint32())))
        case .path: return .path(try text(Int(try uint32())))
        case .signature: return .signature(try text(Int(try byte())))
        case .int: return .int(Int32(truncatingIfNeeded: try littleEndianInteger(4)))
        case .uint: return .uint(try uint32())
        case .long: return .long(try littleEndianInteger(8))
        case .bool: return .bool(try uint32() != 0)
        case .file: return .file(try uint32())
        case .variant:
            let types = try BusType.parse(try text(Int(try byte())))
            guard types.count == 1 else { throw BusError("a variant with \(types.count) values") }
            return .variant(try value(types[0], depth: depth + 1))
        case .array(let element): return .array(element, try elements(element, depth))
        case .structure(let types):
            align(8)
            var values: [BusValue] = []
            for type in types { values.append(try value(type, depth: depth + 1)) }
            return .structure(values)
        }
    }

    private mutating func elements(_ type: BusType, _ depth: Int) throws(BusError) -> [BusValue] {
        let count = Int(try uint32())
        align(type.alignment)
        let end = offset + count
        guard end <= bytes.count else { throw BusError("a message is cut off") }
        var values: [BusValue] = []
        while offset < end { values.append(try value(type, depth: depth + 1)) }
        guard offset == end else { throw BusError("the last element of an array is longer than the array") }
        return values
    }
}

// Reads the fields of a protobuf message one after the other. The caller knows the message's definition and picks the
// fields by number; fields that it does not read are skipped. No I/O. Hostile bytes end in an error, never in a trap or
// a read outside the message: each tag and length is checked.

/// The reason why bytes are not a protobuf message, or not the expected one. The messages are those of Go's decoder.
package struct ProtobufError: Error, Sendable, Hashable, CustomStringConvertible {
    package var message: String
    package var description: String { message }

    package init(message: String) { self.message = message }

    static let truncated = ProtobufError(message: "unexpected EOF")
}

/// Steps through the fields of one message.
package struct ProtobufReader: Sendable {
    package enum WireType: UInt8, Sendable { case varint = 0, fixed64 = 1, bytes = 2, fixed32 = 5 }

    private static let fieldMax: UInt64 = (1 << 29) - 1

    private let bytes: ArraySlice<UInt8>
    private var position: Int
    /// The field that `next` stopped at.
    package private(set) var field: UInt32 = 0
    package private(set) var wireType = WireType.varint
    /// Whether the current field's value is still unread, so that `next` must skip it.
    private var isUnread = false

    package init(_ bytes: [UInt8]) { self.init(bytes[...]) }

    package init(_ bytes: ArraySlice<UInt8>) {
        self.bytes = bytes
        position = bytes.startIndex
    }

    /// Steps to the next field; false at the end. A field that was not read is skipped.
    package mutating func next() throws(ProtobufError) -> Bool {
        if isUnread { try skip() }
        guard position < bytes.endIndex else { return false }
        let tag = try rawVarint()
        // A tag has the wire type in its low three bits, and the field number above them.
        let number = tag >> 3
        guard let type = WireType(rawValue: UInt8(tag & 7)), number > 0, number <= Self.fieldMax else {
            throw Self.illegalTag(tag)
        }
        field = UInt32(number)
        wireType = type
        isUnread = true
        return true
    }

    package mutating func uint64() throws(ProtobufError) -> UInt64 {
        isUnread = false
        switch wireType {
        case .varint: return try rawVarint()
        case .fixed64: return try fixed(8)
        case .fixed32: return try fixed(4)
        case .bytes: throw wrongType
        }
    }

    package mutating func int64() throws(ProtobufError) -> Int64 { Int64(bitPattern: try uint64()) }
    package mutating func int() throws(ProtobufError) -> Int { Int(truncatingIfNeeded: try int64()) }
    package mutating func int32() throws(ProtobufError) -> Int32 { Int32(truncatingIfNeeded: try uint64()) }
    package mutating func bool() throws(ProtobufError) -> Bool { try uint64() != 0 }
    package mutating func double() throws(ProtobufError) -> Double { Double(bitPattern: try uint64()) }

    /// Reads a zigzag-encoded integer.
    package mutating func sint64() throws(ProtobufError) -> Int64 {
        let raw = try uint64()
        return Int64(bitPattern: raw >> 1) ^ -Int64(bitPattern: raw & 1)
    }

    /// The payload of a length-delimited field, without a copy.
    package mutating func slice() throws(ProtobufError) -> ArraySlice<UInt8> {
        guard wireType == .bytes else { throw wrongType }
        isUnread = false
        let length = try rawVarint()
        guard length <= UInt64(bytes.endIndex - position) else { throw .truncated }
        let end = position + Int(length)
        defer { position = end }
        return bytes[position..<end]
    }

    package mutating func byteArray() throws(ProtobufError) -> [UInt8] { Array(try slice()) }
    package mutating func string() throws(ProtobufError) -> String { String(decoding: try slice(), as: UTF8.self) }

    /// A reader over a nested message.
    package mutating func message() throws(ProtobufError) -> ProtobufReader { ProtobufReader(try slice()) }

    /// One entry of a `map<string, string>`.
    package mutating func stringPair() throws(ProtobufError) -> (key: String, value: String) {
        var entry = try message()
        var pair = (key: "", value: "")
        while try entry.next() {
            if entry.field == 1 {
                pair.key = try entry.string()
            } else if entry.field == 2 {
                pair.value = try entry.string()
            }
        }
        return pair
    }

    /// The elements of a repeated integer field, packed or not.
    package mutating func packedInts(_ body: (Int64) -> Void) throws(ProtobufError) {
        guard wireType == .bytes else { return body(try int64()) }
        var inner = ProtobufReader(try slice())
        while inner.position < inner.bytes.endIndex { body(Int64(bitPattern: try inner.rawVarint())) }
    }

    private mutating func skip() throws(ProtobufError) {
        if wireType == .bytes { _ = try slice() } else { _ = try uint64() }
    }

    /// Reads a little-endian integer of `count` bytes.
    private mutating func fixed(_ count: Int) throws(ProtobufError) -> UInt64 {
        guard bytes.endIndex - position >= count else { throw .truncated }
        var value: UInt64 = 0
        for index in 0..<count { value |= UInt64(bytes[position + index]) << UInt64(8 * index) }
        position += count
        return value
    }

    /// Reads a varint: seven bits per byte, lowest first, with the top bit set in all bytes but the last.
    private mutating func rawVarint() throws(ProtobufError) -> UInt64 {
        if position < bytes.endIndex, bytes[position] < 0x80 {
            position += 1
            return UInt64(bytes[position - 1])
        }
        return try longVarint()
    }

    private mutating func longVarint() throws(ProtobufError) -> UInt64 {
        var value: UInt64 = 0
        var shift: UInt64 = 0
        // A varint has at most ten bytes.
        while shift < 70 {
            guard position < bytes.endIndex else { throw .truncated }
            let byte = bytes[position]
            position += 1
            value |= UInt64(byte & 0x7F) << shift
            if byte < 0x80 { return value }
            shift += 7
        }
        throw ProtobufError(message: "proto: integer overflow")
    }

    private var wrongType: ProtobufError { ProtobufError(message: "proto: wrong wireType for field \(field)") }

    private static func illegalTag(_ tag: UInt64) -> ProtobufError {
        let number = tag >> 3
        let type = tag & 7
        if (1...fieldMax).contains(number) { return ProtobufError(message: "proto: illegal wireType \(type)") }
        return ProtobufError(message: "proto: illegal tag \(number) (wire type \(type))")
    }
}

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

    private static let fieldMax: UInt64 = 1 << 29 - 1

    private let bytes: ArraySlice<UInt8>
    private var at: Int
    /// The field that `next` stopped at.
    package private(set) var field: UInt32 = 0
    package private(set) var wireType = WireType.varint
    private var isUnread = false

    package init(_ bytes: [UInt8]) { self.init(bytes[...]) }

    package init(_ bytes: ArraySlice<UInt8>) {
        self.bytes = bytes
        at = bytes.startIndex
    }

    /// Steps to the next field; false at the end. A field that was not read is skipped.
    package mutating func next() throws(ProtobufError) -> Bool {
        if isUnread { try skip() }
        guard at < bytes.endIndex else { return false }
        let tag = try rawVarint()
        guard let type = WireType(rawValue: UInt8(tag & 7)), tag >> 3 > 0, tag >> 3 <= Self.fieldMax else {
            throw Self.illegalTag(tag)
        }
        field = UInt32(tag >> 3)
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

    package mutating func sint64() throws(ProtobufError) -> Int64 {
        let raw = try uint64()
        return Int64(bitPattern: raw >> 1) ^ -Int64(bitPattern: raw & 1)
    }

    /// The payload of a length-delimited field, without a copy.
    package mutating func slice() throws(ProtobufError) -> ArraySlice<UInt8> {
        guard wireType == .bytes else { throw wrongType }
        isUnread = false
        let length = try rawVarint()
        guard length <= UInt64(bytes.endIndex - at) else { throw .truncated }
        let end = at + Int(length)
        defer { at = end }
        return bytes[at..<end]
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
        while inner.at < inner.bytes.endIndex { body(Int64(bitPattern: try inner.rawVarint())) }
    }

    private mutating func skip() throws(ProtobufError) {
        if wireType == .bytes { _ = try slice() } else { _ = try uint64() }
    }

    private mutating func fixed(_ count: Int) throws(ProtobufError) -> UInt64 {
        guard bytes.endIndex - at >= count else { throw .truncated }
        var value: UInt64 = 0
        for index in 0..<count { value |= UInt64(bytes[at + index]) << UInt64(8 * index) }
        at += count
        return value
    }

    private mutating func rawVarint() throws(ProtobufError) -> UInt64 {
        if at < bytes.endIndex, bytes[at] < 0x80 {
            at += 1
            return UInt64(bytes[at - 1])
        }
        return try longVarint()
    }

    private mutating func longVarint() throws(ProtobufError) -> UInt64 {
        var value: UInt64 = 0
        var shift: UInt64 = 0
        while shift < 70 {
            guard at < bytes.endIndex else { throw .truncated }
            let byte = bytes[at]
            at += 1
            value |= UInt64(byte & 0x7F) << shift
            if byte < 0x80 { return value }
            shift += 7
        }
        throw ProtobufError(message: "proto: integer overflow")
    }

    private var wrongType: ProtobufError { ProtobufError(message: "proto: wrong wireType for field \(field)") }

    private static func illegalTag(_ tag: UInt64) -> ProtobufError {
        let isNumber = (1...fieldMax).contains(tag >> 3)
        return ProtobufError(
            message: "proto: illegal " + (isNumber ? "wireType \(tag & 7)" : "tag \(tag >> 3) (wire type \(tag & 7))"))
    }
}

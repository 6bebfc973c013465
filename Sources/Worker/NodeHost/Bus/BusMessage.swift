// Encodes and decodes D-Bus messages: calls, replies, errors and signals. Lengths come from another process, so each is
// checked before use. No I/O.

package struct BusMessage: Sendable, Equatable {
    package enum Kind: UInt8, Sendable {
        case call = 1
        case reply = 2
        case error = 3
        case signal = 4
    }
    /// Header fields by their numbers in the specification.
    package enum Field: UInt8, Sendable, Comparable {
        case path = 1
        case interface = 2
        case member = 3
        case errorName = 4
        case replySerial = 5
        case destination = 6
        case sender = 7
        case signature = 8
        case files = 9
        package static func < (left: Self, right: Self) -> Bool { left.rawValue < right.rawValue }
    }

    package static let bytesMax = 1 << 20
    private static let littleEndian = UInt8(ascii: "l")
    private static let protocolVersion: UInt8 = 1
    private static let noFlags: UInt8 = 0
    /// The header begins with four single bytes: endianness, kind, flags and version. The body length, the serial
    /// number and the length of the header fields follow, with four bytes each.
    private static let fixedBytes = 16

    package var kind: Kind
    package var serial: UInt32
    package var fields: [Field: BusValue]
    /// The encoded arguments, which `arguments()` decodes.
    private var body: [UInt8]

    package init(_ kind: Kind, serial: UInt32, _ fields: [Field: BusValue], _ arguments: [BusValue] = []) {
        (self.kind, self.serial, self.fields) = (kind, serial, fields)
        var writer = BusWriter()
        for argument in arguments { writer.write(argument) }
        body = writer.bytes
        if !arguments.isEmpty { self.fields[.signature] = .signature(arguments.map(\.type.text).joined()) }
    }

    /// The message's bytes.
    package var encoded: [UInt8] {
        var list = BusWriter()
        for (field, value) in fields.sorted(by: { $0.key < $1.key }) {
            list.align(8)
            list.bytes.append(field.rawValue)
            list.write(.variant(value))
        }
        var message = BusWriter()
        message.bytes = [Self.littleEndian, kind.rawValue, Self.noFlags, Self.protocolVersion]
        message.write(.uint(UInt32(body.count)))
        message.write(.uint(serial))
        message.write(.uint(UInt32(list.bytes.count)))
        message.bytes += list.bytes
        message.align(8)
        return message.bytes + body
    }

    /// The size of the message at the start of `bytes`; nil until its fixed header has arrived.
    package static func size(of bytes: [UInt8]) throws(BusError) -> Int? {
        guard bytes.count >= fixedBytes else { return nil }
        guard bytes[0] == littleEndian, bytes[3] == protocolVersion else {
            throw BusError("not a little-endian D-Bus version 1 message")
        }
        var reader = BusReader(bytes, offset: 4)
        let bodyLength = Int(try reader.uint32())
        _ = try reader.uint32()  // The serial number.
        let fieldsLength = Int(try reader.uint32())
        guard bodyLength <= bytesMax, fieldsLength <= bytesMax else { throw BusError("a message is too long") }
        // The body begins at a multiple of eight bytes.
        let paddedFieldsLength = (fieldsLength + 7) / 8 * 8
        return fixedBytes + paddedFieldsLength + bodyLength
    }

    /// Decodes one complete message. Unknown header fields are skipped.
    package init(_ bytes: [UInt8]) throws(BusError) {
        guard let size = try Self.size(of: bytes), size == bytes.count, let kind = Kind(rawValue: bytes[1]) else {
            throw BusError("a message is incomplete or of an unknown kind")
        }
        self.kind = kind
        var reader = BusReader(bytes, offset: 4)
        let bodyCount = Int(try reader.uint32())
        serial = try reader.uint32()
        let end = Self.fixedBytes + Int(try reader.uint32())
        fields = [:]
        while reader.offset < end {
            reader.align(8)
            guard reader.offset < end else { break }
            let code = try reader.byte()
            guard case .variant(let value) = try reader.value(.variant) else { continue }
            if let field = Field(rawValue: code) { fields[field] = value }
        }
        body = Array(bytes.suffix(bodyCount))
    }

    /// The arguments. Throws for types that `BusType` does not know.
    package func arguments() throws(BusError) -> [BusValue] {
        var reader = BusReader(body, offset: 0)
        var values: [BusValue] = []
        for type in try BusType.parse(fields[.signature]?.text ?? "") { values.append(try reader.value(type)) }
        return values
    }
}

// The envelope of every protobuf body: `k8s\0`, then runtime.Unknown with apiVersion, kind and the message. It is read
// as a whole but written in pieces, so that a large message need not be copied into it. Pure. Malformed input throws.
import Protobuf

/// A decoded `runtime.Unknown` message.
package struct ProtobufEnvelope {
    private(set) var apiVersion = ""
    private(set) var kind = ""
    private(set) var contentType = ""
    private(set) var body: ArraySlice<UInt8> = []

    /// Decodes a body. The caller has checked that it begins with `k8s\0`.
    init(_ bytes: [UInt8]) throws(ProtobufError) {
        var reader = ProtobufReader(bytes.dropFirst(SchemaTable.protobufMagic.count))
        while try reader.next() {
            guard reader.wireType == .bytes else { continue }
            // Field 1 is the TypeMeta, 2 the message and 4 its content type.
            switch reader.field {
            case 1: try readTypeMeta(reader.message())
            case 2: body = try reader.slice()
            case 4: contentType = try reader.string()
            default: break
            }
        }
    }

    private mutating func readTypeMeta(_ message: ProtobufReader) throws(ProtobufError) {
        var reader = message
        while try reader.next() {
            guard reader.wireType == .bytes else { continue }
            if reader.field == 1 { apiVersion = try reader.string() }
            if reader.field == 2 { kind = try reader.string() }
        }
    }
}

// An envelope is written in three parts: `head`, then the message as field `bodyField`, then `tail`.
extension ProtobufEnvelope {
    package static let bodyField: UInt32 = 2
    /// The maximum size of `bodyHead`.
    package static let bodyHeadBytesMax = 11
    /// The encoded fields `contentEncoding` and `contentType`, both empty.
    package static let tail: [UInt8] = [0x1A, 0, 0x22, 0]

    /// The bytes that precede the field that holds the message.
    package static func head(apiVersion: String, kind: String) -> [UInt8] {
        var output = WireBuffer(capacity: 128)
        output.append(SchemaTable.protobufMagic, count: SchemaTable.protobufMagic.count)
        // Field 1 is the TypeMeta. `open` and `close` enclose a nested message and fill in its length.
        let type = output.open(1)
        output.field(1, string: apiVersion)
        output.field(2, string: kind)
        output.close(type)
        return Array(output.bytes)
    }

    /// The tag and length that precede a message of this size.
    package static func bodyHead(bytes: Int) -> [UInt8] {
        var output = WireBuffer(capacity: 32)
        // The tag: the field number, and wire type 2 (length-delimited).
        output.varint(UInt64(bodyField) << 3 | 2)
        output.varint(UInt64(bytes))
        return Array(output.bytes)
    }
}

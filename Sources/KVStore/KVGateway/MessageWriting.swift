// Converts protobuf to JSON in one pass, without building a tree, because a response can have a hundred thousand keys.
// Bytes become base64, and 64-bit numbers become strings. It relies on `EtcdService` writing the values of a repeated
// field consecutively, and omits default values. No I/O.
// A `MessageTable` has a `MessageDescriptor` for each of etcd's messages: the names, numbers and types of its fields.
import API
import Protobuf

extension MessageTable {
    /// Converts a protobuf message to JSON text. The message must come from `EtcdService` or from `bytes(_:_:)`.
    package func text(_ message: [UInt8], _ descriptor: MessageDescriptor) throws(ProtobufError) -> [UInt8] {
        var out: [UInt8] = []
        out.reserveCapacity(message.count * 2)
        try write(ProtobufReader(message), descriptor, &out)
        return out
    }

    private func write(
        _ message: ProtobufReader, _ descriptor: MessageDescriptor, _ out: inout [UInt8]
    ) throws(ProtobufError) {
        var reader = message
        /// The number of the repeated field whose array is open; 0 if there is none.
        var openArrayField: UInt32 = 0
        var isFirst = true
        out.append(UInt8(ascii: "{"))
        while try reader.next() {
            guard let field = descriptor.field(reader.field) else { continue }
            let continuesArray = openArrayField == field.number
            if openArrayField != 0, !continuesArray { out.append(UInt8(ascii: "]")) }
            if !isFirst { out.append(UInt8(ascii: ",")) }
            if !continuesArray {
                // The label is the text `"name":`.
                out += field.label
                if field.isRepeated { out.append(UInt8(ascii: "[")) }
                openArrayField = field.isRepeated ? field.number : 0
            }
            isFirst = false
            try write(&reader, field.kind, &out)
        }
        if openArrayField != 0 { out.append(UInt8(ascii: "]")) }
        out.append(UInt8(ascii: "}"))
    }

    private func write(
        _ reader: inout ProtobufReader, _ kind: MessageDescriptor.Kind, _ out: inout [UInt8]
    ) throws(ProtobufError) {
        switch kind {
        case .bytes: Self.quote(Base64.encode(try reader.slice()), &out)
        case .string: JSON.string(try reader.string()).write(into: &out)
        case .bool: out += (try reader.bool() ? "true" : "false").utf8
        case .int64: Self.quote(String(try reader.int64()), &out)
        case .uint64: Self.quote(String(try reader.uint64()), &out)
        case .uint32: out += String(try reader.uint64()).utf8
        case .enumeration(let names):
            let value = try reader.int()
            if names.indices.contains(value) { Self.quote(names[value], &out) } else { out += String(value).utf8 }
        case .message(let index): try write(try reader.message(), messages[index], &out)
        }
    }

    /// Appends a quoted string. It must not contain characters that need escapes.
    private static func quote(_ text: String, _ out: inout [UInt8]) {
        out.append(UInt8(ascii: "\""))
        out += text.utf8
        out.append(UInt8(ascii: "\""))
    }
}

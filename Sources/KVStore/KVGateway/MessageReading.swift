// Converts JSON to protobuf. A `MessageTable` has a `MessageDescriptor` for each of etcd's protobuf messages, with the
// names, numbers and types of its fields. As protobuf's JSON mapping allows, it accepts both spellings of field names,
// numbers as strings, and both base64 alphabets. Unknown fields are ignored, as in etcd. No I/O.
import API
import Protobuf

/// Why a request body is invalid. The message goes to the client.
package struct GatewayRefusal: Error, Sendable, Hashable {
    package var message: String
}

extension MessageTable {
    /// Converts a message from JSON to protobuf.
    package func bytes(_ json: JSON, _ descriptor: MessageDescriptor) throws(GatewayRefusal) -> [UInt8] {
        if case .null = json { return [] }
        guard case .object(let object) = json else {
            throw GatewayRefusal(message: "\(descriptor.name): expected a JSON object")
        }
        var writer = ProtobufWriter()
        for member in object.members where member.value != .null {
            guard let field = descriptor.field(member.key) else { continue }
            guard field.isRepeated else {
                try write(member.value, field, &writer)
                continue
            }
            guard case .array(let elements) = member.value else { throw invalidValue(field, "expected a JSON array") }
            for element in elements { try write(element, field, &writer) }
        }
        return writer.bytes
    }

    private func write(
        _ json: JSON, _ field: MessageDescriptor.Field, _ writer: inout ProtobufWriter
    ) throws(GatewayRefusal) {
        // Protobuf omits default values, except where presence matters: in a `oneof` and in a list.
        let keepsDefault = field.isOneof || field.isRepeated
        switch field.kind {
        case .bytes:
            guard case .string(let text) = json, let bytes = Self.decodeBase64(text) else {
                throw invalidValue(field, "expected base64 in a JSON string")
            }
            if keepsDefault || !bytes.isEmpty { writer.field(field.number, bytes: bytes) }
        case .string:
            guard case .string(let text) = json else { throw invalidValue(field, "expected a JSON string") }
            if keepsDefault || !text.isEmpty { writer.field(field.number, string: text) }
        // `index` is the position of the nested message's descriptor in this table.
        case .message(let index): writer.field(field.number, bytes: try bytes(json, messages[index]))
        case .bool, .int64, .uint64, .uint32, .enumeration:
            let value = try number(json, field)
            if keepsDefault || value != 0 { writer.field(field.number, varint: value) }
        }
    }

    /// The varint for a field that is a Boolean, an enum or an integer.
    private func number(_ json: JSON, _ field: MessageDescriptor.Field) throws(GatewayRefusal) -> UInt64 {
        switch field.kind {
        case .bool:
            guard case .bool(let value) = json else { throw invalidValue(field, "expected true or false") }
            return value ? 1 : 0
        case .enumeration(let names):
            if case .int(let value) = json { return UInt64(bitPattern: value) }
            guard case .string(let name) = json, let value = names.firstIndex(of: name) else {
                throw invalidValue(field, "expected one of \(names.joined(separator: ", "))")
            }
            return UInt64(value)
        case .uint64, .uint32:
            let maximum = if case .uint32 = field.kind { UInt64(UInt32.max) } else { UInt64.max }
            guard let value = Self.integer(json, as: UInt64.self), value <= maximum else {
                throw invalidValue(
                    field, "expected a whole number from 0 to \(maximum), in quotes above 9007199254740992")
            }
            return value
        // Only `.int64` arrives here; the other kinds complete the switch.
        case .int64, .bytes, .string, .message:
            guard let value = Self.integer(json, as: Int64.self) else {
                throw invalidValue(field, "expected a whole number of 64 bits")
            }
            return UInt64(bitPattern: value)
        }
    }

    /// Reads an integer from a JSON number or string. A floating-point number above 2⁵³ is rejected, because it is not
    /// exact.
    private static func integer<Number: FixedWidthInteger>(_ json: JSON, as type: Number.Type) -> Number? {
        switch json {
        case .int(let value): Number(exactly: value)
        case .string(let text): Number(text)
        case .double(let value) where abs(value) <= 9_007_199_254_740_992: Number(exactly: value)
        default: nil
        }
    }

    /// Decodes standard or URL-safe base64, with or without padding.
    private static func decodeBase64(_ text: String) -> [UInt8]? {
        if let bytes = Base64.bytes(text) { return bytes }
        var standard = text.replacing("-", with: "+").replacing("_", with: "/")
        guard !standard.contains("=") else { return Base64.bytes(standard) }
        while standard.utf8.count % 4 != 0 { standard += "=" }
        return Base64.bytes(standard)
    }

    private func invalidValue(_ field: MessageDescriptor.Field, _ reason: String) -> GatewayRefusal {
        GatewayRefusal(message: "invalid value for field \(field.name): \(reason)")
    }
}

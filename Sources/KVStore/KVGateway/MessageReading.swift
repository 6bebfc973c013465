// Converts JSON to protobuf, using the message table. It accepts everything that protobuf's JSON mapping allows: both
// spellings of field names, numbers as strings, and both base64 alphabets. Unknown fields are ignored, as in etcd. No
// I/O.
import API
import Protobuf

/// Why a request body is invalid. The message goes to the client.
package struct GatewayRefusal: Error, Sendable, Hashable {
    package var message: String
}

extension FormTable {
    /// The protobuf bytes of a message that was given as JSON.
    package func bytes(_ json: JSON, _ form: MessageForm) throws(GatewayRefusal) -> [UInt8] {
        if case .null = json { return [] }
        guard case .object(let object) = json else {
            throw GatewayRefusal(message: "\(form.name): expected a JSON object")
        }
        var writer = ProtobufWriter()
        for member in object.members where member.value != .null {
            guard let field = form.field(member.key) else { continue }
            guard field.isRepeated else {
                try write(member.value, field, &writer)
                continue
            }
            guard case .array(let elements) = member.value else { throw wrong(field, "expected a JSON array") }
            for element in elements { try write(element, field, &writer) }
        }
        return writer.bytes
    }

    private func write(
        _ json: JSON, _ field: MessageForm.Field, _ writer: inout ProtobufWriter
    ) throws(GatewayRefusal) {
        let isKept = field.isAlternative || field.isRepeated
        switch field.kind {
        case .bytes:
            guard case .string(let text) = json, let bytes = Self.base64(text) else {
                throw wrong(field, "expected base64 in a JSON string")
            }
            if isKept || !bytes.isEmpty { writer.field(field.number, bytes: bytes) }
        case .string:
            guard case .string(let text) = json else { throw wrong(field, "expected a JSON string") }
            if isKept || !text.isEmpty { writer.field(field.number, string: text) }
        case .message(let place): writer.field(field.number, bytes: try bytes(json, messages[place]))
        case .bool, .int64, .uint64, .uint32, .choice:
            let value = try number(json, field)
            if isKept || value != 0 { writer.field(field.number, varint: value) }
        }
    }

    private func number(_ json: JSON, _ field: MessageForm.Field) throws(GatewayRefusal) -> UInt64 {
        switch field.kind {
        case .bool:
            guard case .bool(let value) = json else { throw wrong(field, "expected true or false") }
            return value ? 1 : 0
        case .choice(let names):
            if case .int(let value) = json { return UInt64(bitPattern: value) }
            guard case .string(let name) = json, let value = names.firstIndex(of: name) else {
                throw wrong(field, "expected one of \(names.joined(separator: ", "))")
            }
            return UInt64(value)
        case .uint64, .uint32:
            let most = if case .uint32 = field.kind { UInt64(UInt32.max) } else { UInt64.max }
            guard let value = Self.whole(json, as: UInt64.self), value <= most else {
                throw wrong(field, "expected a whole number from 0 to \(most), in quotes above 9007199254740992")
            }
            return value
        case .int64, .bytes, .string, .message:
            guard let value = Self.whole(json, as: Int64.self) else {
                throw wrong(field, "expected a whole number of 64 bits")
            }
            return UInt64(bitPattern: value)
        }
    }

    /// Reads an integer from a JSON number or string. A floating-point number above 2⁵³ is rejected, because it is not
    /// exact.
    private static func whole<Number: FixedWidthInteger>(_ json: JSON, as type: Number.Type) -> Number? {
        switch json {
        case .int(let value): Number(exactly: value)
        case .string(let text): Number(text)
        case .double(let value) where abs(value) <= 9_007_199_254_740_992: Number(exactly: value)
        default: nil
        }
    }

    /// Decodes standard or URL-safe base64, with or without padding.
    private static func base64(_ text: String) -> [UInt8]? {
        if let bytes = Base64.bytes(text) { return bytes }
        var standard = text.replacing("-", with: "+").replacing("_", with: "/")
        guard !standard.contains("=") else { return Base64.bytes(standard) }
        while standard.utf8.count % 4 != 0 { standard += "=" }
        return Base64.bytes(standard)
    }

    private func wrong(_ field: MessageForm.Field, _ why: String) -> GatewayRefusal {
        GatewayRefusal(message: "invalid value for field \(field.name): \(why)")
    }
}

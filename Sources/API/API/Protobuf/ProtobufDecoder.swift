// Decodes protobuf request bodies into JSON trees, using the schema table. kubectl ≥ 1.32 and Helm send typed writes in
// this format. The envelope is upstream's: `k8s\0`, then runtime.Unknown with apiVersion, kind and the message. The
// conventions are gogoproto's (maps as repeated entries, embedded messages inline in JSON). Malformed input throws.
// Importers of this module also see the `Protobuf` module, because they catch its error.
@_exported import Protobuf

extension SchemaTable {
    package static let protobufMagic: [UInt8] = [0x6B, 0x38, 0x73, 0]

    /// Decodes a body with its envelope, which supplies the tree's apiVersion and kind. Call `check` on the result, as
    /// for a JSON body. `expected` supplies what the envelope leaves empty.
    package func decodeProtobuf(_ bytes: [UInt8], expected: GroupVersionKind? = nil) throws(ProtobufError) -> JSON {
        guard bytes.starts(with: Self.protobufMagic) else {
            throw ProtobufError(
                message: "provided data does not appear to be a protobuf message, expected prefix [107 56 115 0]")
        }
        let envelope = try ProtobufEnvelope(bytes)
        let kind = GroupVersionKind(
            apiVersion: envelope.apiVersion.isEmpty ? expected?.apiVersion ?? "" : envelope.apiVersion,
            kind: envelope.kind.isEmpty ? expected?.kind ?? "" : envelope.kind)
        if envelope.contentType.contains("json") { return try Self.parseEmbeddedJSON(envelope.body) }
        guard let schema = type(of: kind) else {
            throw ProtobufError(
                message: "no kind \(Go.quote(kind.kind)) is registered for version \(Go.quote(kind.apiVersion))")
        }
        let decoder = ProtobufDecoder(table: self)
        let members = try decoder.decodeMessage(envelope.body, schema, depth: 0).members
        let typeMembers: [JSONObject.Member] = [
            .init(key: "kind", value: .string(kind.kind)),
            .init(key: "apiVersion", value: .string(kind.apiVersion))
        ]
        return .object(
            JSONObject(uniqueMembers: typeMembers + members.filter { $0.key != "kind" && $0.key != "apiVersion" }))
    }

    fileprivate static func parseEmbeddedJSON(_ bytes: ArraySlice<UInt8>) throws(ProtobufError) -> JSON {
        if bytes.isEmpty { return .null }
        do throws(JSONError) { return try JSON.parse(Array(bytes)) } catch {
            throw ProtobufError(message: error.message)
        }
    }
}

/// Reads messages with a `ProtobufReader`: its `next()` steps to the next field and skips an unread one, and `slice()`
/// and `message()` return a length-delimited field as bytes or as a nested reader. The `name` parameters are the
/// field's JSON name.
struct ProtobufDecoder {
    let table: SchemaTable
    private static let depthMax = 128

    func decodeMessage(_ bytes: ArraySlice<UInt8>, _ schema: TypeSchema, depth: Int) throws(ProtobufError) -> JSONObject
    {
        var message = PartialMessage()
        try readFields(bytes, schema.wire, schema, depth, into: &message)
        // Map entries were appended as they arrived; duplicate keys are resolved here, in one pass.
        for name in message.mapNames {
            message.object.modify(name) { map in
                guard case .object(var entries) = map else { return }
                map = .null
                entries.keepLastOfEachKey()
                map = .object(entries)
            }
        }
        return message.object
    }

    /// A message whose fields are still being read.
    private struct PartialMessage {
        var object = JSONObject()
        /// Names of members that are maps.
        var mapNames: [String] = []
    }

    /// Reads all fields in `bytes`. `node` maps a field number to an index in `schema.fields` (`.field`), or to an
    /// embedded Go struct, which is a nested message here but has its fields in the same JSON object (`.inline`).
    private func readFields(
        _ bytes: ArraySlice<UInt8>, _ node: WireNode, _ schema: TypeSchema, _ depth: Int,
        into message: inout PartialMessage
    ) throws(ProtobufError) {
        guard depth <= Self.depthMax else { throw ProtobufError(message: "exceeded max depth") }
        var reader = ProtobufReader(bytes)
        while try reader.next() {
            switch node.targets[reader.field] {
            case .inline(let inner): try readFields(try reader.slice(), inner, schema, depth + 1, into: &message)
            case .field(let index):
                try readField(schema.fields[index].name, schema.fields[index].type, &reader, depth, in: &message)
            case nil: break
            }
        }
    }

    /// Reads one occurrence of a field. A list or map occurs once for each element, and grows in place: it is set to
    /// `.null` meanwhile, so that its storage has a single reference and is not copied.
    private func readField(
        _ name: String, _ type: FieldType, _ reader: inout ProtobufReader, _ depth: Int,
        in message: inout PartialMessage
    ) throws(ProtobufError) {
        switch type {
        case .list(let element):
            let items = try readElements(&reader, element, name, depth)
            message.object.modify(name, default: .array([])) { list in
                guard case .array(var values) = list else { return }
                list = .null
                values += items
                list = .array(values)
            }
        case .map(let element):
            let entry = try readMapEntry(&reader, element, name, depth)
            if message.object.index(of: name) == nil { message.mapNames.append(name) }
            message.object.modify(name, default: .object([:])) { map in
                guard case .object(var entries) = map else { return }
                map = .null
                entries.appendUnchecked(entry)
                map = .object(entries)
            }
        default:
            let decoded = try readValue(&reader, type, name, depth)
            if !decoded.isNull { message.object[name] = decoded }
        }
    }

    /// Reads one element of a list, or several if they are packed numbers.
    private func readElements(
        _ reader: inout ProtobufReader, _ type: FieldType, _ name: String, _ depth: Int
    ) throws(ProtobufError) -> [JSON] {
        switch (type, reader.wireType) {
        case (.int32, .bytes), (.int64, .bytes), (.bool, .bytes):
            var values: [JSON] = []
            try reader.packedInts { values.append(Self.scalar($0, type)) }
            return values
        default: return [try readValue(&reader, type, name, depth)]
        }
    }

    /// Reads one entry of a map: field 1 is the key and 2 the value.
    private func readMapEntry(
        _ reader: inout ProtobufReader, _ type: FieldType, _ name: String, _ depth: Int
    ) throws(ProtobufError) -> JSONObject.Member {
        var entryReader = try reader.message()
        var entry = JSONObject.Member(key: "", value: Self.defaultMapValue(type))
        while try entryReader.next() {
            if entryReader.field == 1, entryReader.wireType == .bytes {
                entry.key = try decodeUTF8(entryReader.slice())
            }
            if entryReader.field == 2 { entry.value = try readMapValue(&entryReader, type, name, depth) }
        }
        return entry
    }

    /// The value of a map entry whose value field is missing.
    private static func defaultMapValue(_ type: FieldType) -> JSON {
        switch type {
        case .string, .bytes: ""
        case .quantity: "0"
        case .list: .array([])
        default: .object([:])
        }
    }

    private func readMapValue(
        _ reader: inout ProtobufReader, _ type: FieldType, _ name: String, _ depth: Int
    ) throws(ProtobufError) -> JSON {
        guard case .list(let element) = type else { return try readValue(&reader, type, name, depth) }
        // A list inside a map is a message of its own with the items as field 1 (ExtraValue).
        var list = try reader.message()
        var items: [JSON] = []
        while try list.next() {
            if list.field == 1 { items += try readElements(&list, element, name, depth + 1) }
        }
        return .array(items)
    }
}

// Values.
extension ProtobufDecoder {
    /// Reads a value that is not a list or map. Each case pairs the schema's type with the protobuf wire type, where
    /// `.bytes` means length-delimited. `.reference` is a nested message, and `.raw` is arbitrary JSON.
    private func readValue(
        _ reader: inout ProtobufReader, _ type: FieldType, _ name: String, _ depth: Int
    ) throws(ProtobufError) -> JSON {
        switch (type, reader.wireType) {
        case (.reference(let id), .bytes):
            return .object(try decodeMessage(reader.slice(), table.type(id), depth: depth + 1))
        case (.string, .bytes): return .string(try decodeUTF8(reader.slice()))
        case (.bytes, .bytes): return .string(Base64.encode(try reader.slice()))
        case (.int32, .varint), (.int64, .varint), (.bool, .varint): return Self.scalar(try reader.int64(), type)
        case (.double, .fixed64): return .double(try reader.double())
        case (.quantity, .bytes): return .string(try readStringField(in: reader.message(), number: 1) ?? "0")
        case (.intOrString, .bytes): return try readIntOrString(reader.message())
        case (.time, .bytes): return try readTime(reader.slice(), isMicro: false)
        case (.microTime, .bytes): return try readTime(reader.slice(), isMicro: true)
        case (.raw, .bytes): return try readRawJSON(reader.message())
        case (.either(let id, let alternative), .bytes):
            return try readUnion(reader.message(), table.type(id), alternative, depth)
        default: throw ProtobufError(message: "proto: wrong wireType for field \(name)")
        }
    }

    private static func scalar(_ value: Int64, _ type: FieldType) -> JSON {
        switch type {
        case .bool: .bool(value != 0)
        case .int32: .int(Int64(Int32(truncatingIfNeeded: value)))
        default: .int(value)
        }
    }

    private func decodeUTF8(_ bytes: ArraySlice<UInt8>) throws(ProtobufError) -> String {
        // The validating initialiser is generic and slow, and nearly all text is ASCII.
        let text = bytes.withUnsafeBufferPointer { bytes -> String? in
            if bytes.reduce(0, |) < 0x80 { return String(decoding: bytes, as: UTF8.self) }
            return String(validating: bytes, as: UTF8.self)
        }
        guard let text else { throw ProtobufError(message: "proto: invalid UTF-8 in string") }
        return text
    }

    /// Reads the string field with this number from a message; nil if it is absent.
    private func readStringField(in message: ProtobufReader, number: UInt32) throws(ProtobufError) -> String? {
        var reader = message
        var found: String?
        while try reader.next() {
            if reader.field == number, reader.wireType == .bytes { found = try decodeUTF8(reader.slice()) }
        }
        return found
    }

    /// Reads an IntOrString: field 1 is the type (0 integer, 1 string), 2 the integer and 3 the string.
    private func readIntOrString(_ message: ProtobufReader) throws(ProtobufError) -> JSON {
        var reader = message
        var isString = false
        var number: Int32 = 0
        while try reader.next() {
            guard reader.wireType == .varint else { continue }
            if reader.field == 1 { isString = try reader.uint64() == 1 }
            if reader.field == 2 { number = try reader.int32() }
        }
        return isString ? .string(try readStringField(in: message, number: 3) ?? "") : .int(Int64(number))
    }

    /// Reads a Time or MicroTime. Field 1 is the seconds and 2 the nanoseconds. An empty message becomes null.
    private func readTime(_ bytes: ArraySlice<UInt8>, isMicro: Bool) throws(ProtobufError) -> JSON {
        if bytes.isEmpty { return .null }
        var reader = ProtobufReader(bytes)
        var seconds: Int64 = 0
        var nanoseconds: Int64 = 0
        while try reader.next() {
            guard reader.wireType == .varint else { continue }
            if reader.field == 1 { seconds = try reader.int64() }
            if reader.field == 2 { nanoseconds = try reader.int64() }
        }
        // 2e11 seconds are about 6,300 years, the range that `Timestamp` formats.
        guard abs(Double(seconds)) < 2e11, (0..<1_000_000_000).contains(nanoseconds) else {
            throw ProtobufError(message: "time out of range")
        }
        return .string(Timestamp.text(seconds: seconds, microseconds: isMicro ? nanoseconds / 1000 : nil))
    }

    /// Reads a union type: a message with one field for the definition's value and one for its alternative.
    /// Such unions occur in CRD schemas. The alternative is a boolean (`.flag`: field 1, with the value in field 2), or
    /// a list of values or of strings (`.list`, `.strings`: field 2, with the value in field 1).
    private func readUnion(
        _ message: ProtobufReader, _ schema: TypeSchema, _ alternative: TypeAlternative, _ depth: Int
    ) throws(ProtobufError) -> JSON {
        var reader = message
        var value: JSON?
        var list: [JSON] = []
        var flag = false
        while try reader.next() {
            switch (alternative, reader.field, reader.wireType) {
            case (.flag, 1, .varint): flag = try reader.bool()
            case (.flag, 2, .bytes), (.list, 1, .bytes), (.strings, 1, .bytes):
                value = .object(try self.decodeMessage(reader.slice(), schema, depth: depth + 1))
            case (.list, 2, .bytes):
                list.append(.object(try self.decodeMessage(reader.slice(), schema, depth: depth + 1)))
            case (.strings, 2, .bytes): list.append(.string(try decodeUTF8(reader.slice())))
            default: break
            }
        }
        return value ?? (alternative == .flag ? .bool(flag) : .array(list))
    }

    /// Reads a RawExtension or FieldsV1, whose field 1 holds JSON text.
    private func readRawJSON(_ message: ProtobufReader) throws(ProtobufError) -> JSON {
        var reader = message
        while try reader.next() {
            if reader.field == 1, reader.wireType == .bytes { return try SchemaTable.parseEmbeddedJSON(reader.slice()) }
        }
        return .null
    }
}

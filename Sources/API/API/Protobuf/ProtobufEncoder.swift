// Encodes JSON trees as protobuf bodies with upstream's envelope, using the schema table. Fields are written in the
// order of their numbers; absent members are omitted. The tests of `ProtobufTranscoder` compare it with this encoder,
// so the two share no encoding code.
import Protobuf

extension SchemaTable {
    /// Whether a kind has a protobuf form.
    /// It has one if any of its fields has a protobuf field number (`wire.targets`).
    package func hasProtobuf(_ kind: GroupVersionKind) -> Bool {
        type(of: kind).map { !$0.wire.targets.isEmpty } ?? false
    }

    /// Encodes a tree with its envelope; throws for kinds without protobuf and for trees that do not fit their
    /// definition.
    package func encodeProtobuf(_ object: JSON) throws(ProtobufError) -> [UInt8] {
        let kind = GroupVersionKind(apiVersion: object.apiVersion, kind: object.kind)
        var body = try encodePartialMetadata(object, kind)
        if body == nil { body = try encodeObject(object, kind) }
        // The envelope is a runtime.Unknown: 1 TypeMeta (1 apiVersion, 2 kind), 2 the message, 3 contentEncoding and 4
        // contentType.
        var type = ProtobufWriter()
        type.field(1, string: object.apiVersion)
        type.field(2, string: object.kind)
        var envelope = ProtobufWriter(capacity: type.bytes.count + (body?.count ?? 0) + 24)
        envelope.field(1, bytes: type.bytes)
        envelope.field(2, bytes: body ?? [])
        envelope.field(3, bytes: [])
        envelope.field(4, bytes: [])
        return Self.protobufMagic + envelope.bytes
    }

    /// Encodes an object as a message of this type, without an envelope.
    package func encodeProtobuf(_ object: JSONObject, as schema: TypeSchema) throws(ProtobufError) -> [UInt8] {
        try ProtobufEncoder(table: self).encodeMessage(object, schema)
    }

    private func encodeObject(_ object: JSON, _ kind: GroupVersionKind) throws(ProtobufError) -> [UInt8] {
        guard let schema = type(of: kind), !schema.wire.targets.isEmpty else {
            throw ProtobufError(
                message: "object *\(kind.version).\(kind.kind) does not implement the protobuf marshalling interface")
        }
        return try ProtobufEncoder(table: self).encodeMessage(object.object ?? [:], schema)
    }

    /// Encodes `PartialObjectMetadata` and its list, which have no definition in the table. Nil for other kinds.
    private func encodePartialMetadata(_ object: JSON, _ kind: GroupVersionKind) throws(ProtobufError) -> [UInt8]? {
        guard kind.group == "meta.k8s.io" else { return nil }
        switch kind.kind {
        case "PartialObjectMetadata": return try encodeMetadataField(object, "ObjectMeta", 1)
        case "PartialObjectMetadataList":
            // `v1beta1` has the two fields in the other order.
            let isV1Beta1 = kind.version == "v1beta1"
            var writer = ProtobufWriter()
            for item in object["items"]?.elements ?? [] {
                writer.field(isV1Beta1 ? 1 : 2, bytes: try encodeMetadataField(item, "ObjectMeta", 1))
            }
            return try encodeMetadataField(object, "ListMeta", isV1Beta1 ? 2 : 1) + writer.bytes
        default: return nil
        }
    }

    /// Encodes the object's `metadata` as field `number`, with the meta/v1 type `name`.
    private func encodeMetadataField(_ object: JSON, _ name: String, _ number: UInt32) throws(ProtobufError) -> [UInt8]
    {
        var writer = ProtobufWriter()
        if let schema = type(named: "io.k8s.apimachinery.pkg.apis.meta.v1.\(name)") {
            let members = object["metadata"]?.object ?? [:]
            writer.field(number, bytes: try ProtobufEncoder(table: self).encodeMessage(members, schema))
        }
        return writer.bytes
    }
}

/// Encodes messages by their `TypeSchema`. A field's `protoPath` is its field number, preceded by the numbers of any
/// embedded Go structs around it, which are nested messages in protobuf but inline in JSON.
struct ProtobufEncoder {
    let table: SchemaTable

    /// A member to write: its position in the message, its index among the fields and its index in the object.
    private typealias PresentField = (rank: Int, field: Int, member: Int)

    func encodeMessage(_ object: JSONObject, _ schema: TypeSchema) throws(ProtobufError) -> [UInt8] {
        // The loop is over the members, because objects have few of the many fields of their type.
        var present: [PresentField] = []
        present.reserveCapacity(object.count)
        for memberIndex in object.members.indices where !object.members[memberIndex].value.isNull {
            guard let index = schema.index(of: object.members[memberIndex].key), let rank = schema.wireRanks[index]
            else {
                continue
            }
            present.append((rank, index, memberIndex))
        }
        present.sort { $0.rank < $1.rank }
        return try encodeFields(present[...], of: object, schema, level: 0)
    }

    /// Encodes the members in `present`. `level` is the number of embedded messages around them: consecutive members
    /// whose `protoPath` continues beyond that level are wrapped in one embedded message.
    private func encodeFields(
        _ present: ArraySlice<PresentField>, of object: JSONObject, _ schema: TypeSchema, level: Int
    ) throws(ProtobufError) -> [UInt8] {
        var writer = ProtobufWriter(capacity: 32 * present.count)
        var rest = present
        while let first = rest.first {
            let number = schema.fields[first.field].protoPath[level]
            if schema.fields[first.field].protoPath.count == level + 1 {
                try write(object.members[first.member].value, schema.fields[first.field].type, number, &writer)
                rest = rest.dropFirst()
            } else {
                let group = rest.prefix { schema.fields[$0.field].protoPath[level] == number }
                let bytes = try encodeFields(group, of: object, schema, level: level + 1)
                if !bytes.isEmpty { writer.field(number, bytes: bytes) }
                rest = rest.dropFirst(group.count)
            }
        }
        return writer.bytes
    }

    private func write(
        _ value: JSON, _ type: FieldType, _ number: UInt32, _ writer: inout ProtobufWriter
    )
        throws(ProtobufError)
    {
        switch (type, value) {
        case (.string, .string(let text)): writer.field(number, string: text)
        case (.int32, .int(let integer)), (.int64, .int(let integer)):
            writer.field(number, varint: UInt64(bitPattern: integer))
        case (.bool, .bool(let flag)): writer.field(number, varint: flag ? 1 : 0)
        case (.double, _):
            guard let double = value.double else { throw mismatchError(value, type) }
            writer.field(number, double: double)
        case (.list(let element), .array(let values)):
            for item in values { try write(item, element, number, &writer) }
        case (.map(let element), .object(let object)):
            for member in object { try writeEntry(member, element, number, &writer) }
        // A nested message with the definition `id`.
        case (.reference(let id), .object(let object)):
            let schema = table.type(id)
            writer.field(number, bytes: try encodeMessage(object, schema))
        // A union in a CRD's schema: the definition `id`, or else a boolean (`.flag`) or a list.
        case (.either(let id, let alternative), _):
            writer.field(number, bytes: try encodeUnion(value, table.type(id), alternative))
        default: writer.field(number, bytes: try encodeWrappedScalar(value, type))
        }
    }

    /// Encodes a union type. With a flag, field 1 is the flag and 2 the message; otherwise 1 is the message and 2 the
    /// list.
    private func encodeUnion(
        _ value: JSON, _ schema: TypeSchema, _ alternative: TypeAlternative
    ) throws(ProtobufError) -> [UInt8] {
        var writer = ProtobufWriter()
        switch (alternative, value) {
        case (.flag, .bool(let flag)): writer.field(1, varint: flag ? 1 : 0)
        case (.flag, .object(let object)):
            writer.field(1, varint: 1)
            writer.field(2, bytes: try encodeMessage(object, schema))
        case (_, .object(let object)): writer.field(1, bytes: try encodeMessage(object, schema))
        case (.list, .array(let values)):
            for item in values { writer.field(2, bytes: try encodeMessage(item.object ?? [:], schema)) }
        case (.strings, .array(let values)):
            for item in values { try write(item, .string, 2, &writer) }
        default: throw mismatchError(value, .either(schema.id, or: alternative))
        }
        return writer.bytes
    }

    /// Writes one entry of a map: field 1 is the key and 2 the value. A list value is wrapped in a message with the
    /// items as field 1.
    private func writeEntry(
        _ member: JSONObject.Member, _ element: FieldType, _ number: UInt32, _ writer: inout ProtobufWriter
    ) throws(ProtobufError) {
        var entry = ProtobufWriter(capacity: 64)
        entry.field(1, string: member.key)
        if case .list(let item) = element {
            var items = ProtobufWriter()
            for value in member.value.elements { try write(value, item, 1, &items) }
            entry.field(2, bytes: items.bytes)
        } else {
            try write(member.value, element, 2, &entry)
        }
        writer.field(number, bytes: entry.bytes)
    }

    /// Encodes the contents of a length-delimited value: bytes, Quantity, IntOrString, a time, or raw JSON. An
    /// IntOrString has the fields 1 type, 2 integer and 3 string; a time has 1 seconds and 2 nanoseconds.
    private func encodeWrappedScalar(_ value: JSON, _ type: FieldType) throws(ProtobufError) -> [UInt8] {
        var writer = ProtobufWriter(capacity: 24)
        switch (type, value) {
        case (.bytes, .string(let text)):
            do throws(Base64Error) { return try Base64.decode(text) } catch { throw mismatchError(value, type) }
        case (.quantity, .string(let text)): writer.field(1, string: text)
        case (.quantity, .int), (.quantity, .double): writer.field(1, string: value.text)
        case (.intOrString, .int(let integer)):
            writer.field(1, varint: 0)
            writer.field(2, varint: UInt64(bitPattern: integer))
            writer.field(3, string: "")
        case (.intOrString, .string(let text)):
            writer.field(1, varint: 1)
            writer.field(2, varint: 0)
            writer.field(3, string: text)
        case (.time, .string(let text)), (.microTime, .string(let text)):
            guard let parts = Timestamp.parts(text) else { throw mismatchError(value, type) }
            writer.field(1, varint: UInt64(bitPattern: parts.seconds))
            writer.field(2, varint: UInt64(bitPattern: parts.nanoseconds))
        case (.raw, _): writer.field(1, bytes: value.serialized())
        default: throw mismatchError(value, type)
        }
        return writer.bytes
    }

    private func mismatchError(_ value: JSON, _ type: FieldType) -> ProtobufError {
        ProtobufError(message: "cannot encode \(Go.jsonType(value)) as \(type)")
    }
}

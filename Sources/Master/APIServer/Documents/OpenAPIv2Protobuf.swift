// An OpenAPI v2 document as the protobuf message that Go clients read (`openapi.v2.Document` of the public gnostic
// definitions): the tree's members by their field numbers, extensions as YAML text. Members without a number are left
// out. Every bare number here is a field number in gnostic's `OpenAPIv2.proto`. No I/O.
import API

enum OpenAPIv2Protobuf {
    /// Clients send this type in `Accept`. The response has `contentType`, because `@` is not valid in a media type.
    static let requestedContentType = "application/com.github.proto-openapi.spec.v2@v1.0+protobuf"
    static let contentType = "application/com.github.proto-openapi.spec.v2.v1.0+protobuf"

    /// A document in parts to which paths and definitions can be added.
    struct Parts: Sendable {
        private let head: [UInt8]
        private let paths: [UInt8]
        private let definitions: [UInt8]

        init(_ document: JSON) {
            head = OpenAPIv2Protobuf.head(document)
            paths = OpenAPIv2Protobuf.namedEntries(document["paths"], 2, OpenAPIv2Protobuf.pathItem)
            definitions = OpenAPIv2Protobuf.namedEntries(document["definitions"], 1, OpenAPIv2Protobuf.schema)
        }

        func adding(paths morePaths: JSONObject, definitions moreDefinitions: JSONObject) -> [UInt8] {
            // `Document.paths` (8) lists its entries in field 2, and `Document.definitions` (9) in field 1.
            var out = ProtobufWriter()
            out.field(
                8, bytes: paths + OpenAPIv2Protobuf.namedEntries(.object(morePaths), 2, OpenAPIv2Protobuf.pathItem))
            out.field(
                9,
                bytes: definitions
                    + OpenAPIv2Protobuf.namedEntries(.object(moreDefinitions), 1, OpenAPIv2Protobuf.schema))
            return head + out.bytes
        }
    }

    private static func head(_ document: JSON) -> [UInt8] {
        var out = ProtobufWriter()
        out.field(1, string: document["swagger"]?.string ?? "")
        var info = ProtobufWriter()
        info.field(1, string: document["info", "title"]?.string ?? "")
        info.field(2, string: document["info", "version"]?.string ?? "")
        out.field(2, bytes: info.bytes)
        return out.bytes
    }

    /// Encodes each member of `json` as a name-value pair in the repeated field `number`.
    private static func namedEntries(_ json: JSON?, _ number: UInt32, _ encode: (JSON) -> [UInt8]) -> [UInt8] {
        var out = ProtobufWriter()
        for member in json?.object ?? [:] { out.field(number, bytes: nameValuePair(member.key, encode(member.value))) }
        return out.bytes
    }

    private static func nameValuePair(_ name: String, _ value: [UInt8]) -> [UInt8] {
        var out = ProtobufWriter()
        out.field(1, string: name)
        out.field(2, bytes: value)
        return out.bytes
    }

    /// A message whose only member is `bytes` at `number`.
    private static func wrapped(_ number: UInt32, _ bytes: [UInt8]) -> [UInt8] {
        var out = ProtobufWriter()
        out.field(number, bytes: bytes)
        return out.bytes
    }

    /// Encodes an `Any` message. Its content is YAML, of which JSON is a subset.
    private static func any(_ value: JSON) -> [UInt8] { wrapped(2, value.serialized()) }

    private static func writeExtensions(_ json: JSON, _ number: UInt32, _ out: inout ProtobufWriter) {
        for member in json.object ?? [:] where member.key.hasPrefix("x-") {
            out.field(number, bytes: nameValuePair(member.key, any(member.value)))
        }
    }

    private static func writeStrings(_ json: JSON?, _ number: UInt32, _ out: inout ProtobufWriter) {
        for value in json?.elements ?? [] { out.field(number, string: value.string ?? "") }
    }
}

// Paths.
extension OpenAPIv2Protobuf {
    private static let methodFields: [(String, UInt32)] = [
        ("get", 2), ("put", 3), ("post", 4), ("delete", 5), ("options", 6), ("head", 7), ("patch", 8)
    ]

    private static func pathItem(_ json: JSON) -> [UInt8] {
        var out = ProtobufWriter()
        for (method, number) in methodFields {
            if let operationJSON = json[method] { out.field(number, bytes: operation(operationJSON)) }
        }
        for item in json["parameters"]?.elements ?? [] { out.field(9, bytes: parameter(item)) }
        return out.bytes
    }

    private static func operation(_ json: JSON) -> [UInt8] {
        var out = ProtobufWriter()
        writeStrings(json["produces"], 6, &out)
        writeStrings(json["consumes"], 7, &out)
        for item in json["parameters"]?.elements ?? [] { out.field(8, bytes: parameter(item)) }
        out.field(9, bytes: namedEntries(json["responses"], 1) { wrapped(1, response($0)) })
        writeExtensions(json, 13, &out)
        return out.bytes
    }

    private static func response(_ json: JSON) -> [UInt8] {
        var out = ProtobufWriter()
        out.field(1, string: json["description"]?.string ?? "")
        if let responseSchema = json["schema"] { out.field(2, bytes: wrapped(1, schema(responseSchema))) }
        return out.bytes
    }

    /// Encodes a parameter in its wrappers: `ParametersItem`, `Parameter` and the kind of parameter.
    private static func parameter(_ json: JSON) -> [UInt8] {
        switch json["in"]?.string {
        case "body": wrapped(1, wrapped(1, bodyParameter(json)))
        case "path": wrapped(1, wrapped(2, wrapped(4, nonBodyParameter(json, typeField: 5))))
        default: wrapped(1, wrapped(2, wrapped(3, nonBodyParameter(json, typeField: 6))))
        }
    }

    private static func bodyParameter(_ json: JSON) -> [UInt8] {
        var out = ProtobufWriter()
        out.field(2, string: json["name"]?.string ?? "")
        out.field(3, string: "body")
        out.field(4, varint: 1)
        out.field(5, bytes: schema(json["schema"] ?? [:]))
        return out.bytes
    }

    /// Encodes a path or query parameter. `typeField` is the field number of `type`, which differs between the two.
    private static func nonBodyParameter(_ json: JSON, typeField: UInt32) -> [UInt8] {
        var out = ProtobufWriter()
        if json["required"]?.bool == true { out.field(1, varint: 1) }
        out.field(2, string: json["in"]?.string ?? "")
        out.field(4, string: json["name"]?.string ?? "")
        out.field(typeField, string: json["type"]?.string ?? "")
        return out.bytes
    }
}

// Definitions.
extension OpenAPIv2Protobuf {
    private static let doubleFields: [(String, UInt32)] = [("multipleOf", 6), ("maximum", 7), ("minimum", 9)]
    private static let boolFields: [(String, UInt32)] = [
        ("exclusiveMaximum", 8), ("exclusiveMinimum", 10), ("uniqueItems", 16)
    ]
    private static let integerFields: [(String, UInt32)] = [
        ("maxLength", 11), ("minLength", 12), ("maxItems", 14), ("minItems", 15), ("maxProperties", 17),
        ("minProperties", 18)
    ]

    private static func writeLimits(_ json: JSON, _ out: inout ProtobufWriter) {
        for (name, number) in doubleFields { if let value = json[name]?.double { out.field(number, double: value) } }
        for (name, number) in boolFields where json[name] == true { out.field(number, varint: 1) }
        for (name, number) in integerFields {
            if let value = json[name]?.int { out.field(number, varint: UInt64(bitPattern: value)) }
        }
        if let pattern = json["pattern"]?.string { out.field(13, string: pattern) }
    }

    private static func schema(_ json: JSON) -> [UInt8] {
        var out = ProtobufWriter()
        if let reference = json["$ref"]?.string { out.field(1, string: reference) }
        if let format = json["format"]?.string { out.field(2, string: format) }
        if let title = json["title"]?.string { out.field(3, string: title) }
        if let text = json["description"]?.string { out.field(4, string: text) }
        if let value = json["default"] { out.field(5, bytes: any(value)) }
        writeLimits(json, &out)
        writeStrings(json["required"], 19, &out)
        for value in json["enum"]?.elements ?? [] { out.field(20, bytes: any(value)) }
        switch json["additionalProperties"] {
        case nil: break
        case .bool(let flag)?:
            var item = ProtobufWriter()
            item.field(2, varint: flag ? 1 : 0)
            out.field(21, bytes: item.bytes)
        case let element?: out.field(21, bytes: wrapped(1, schema(element)))
        }
        if let type = json["type"]?.string { out.field(22, bytes: wrapped(1, Array(type.utf8))) }
        if let items = json["items"] { out.field(23, bytes: wrapped(1, schema(items))) }
        if let properties = json["properties"] { out.field(25, bytes: namedEntries(properties, 1, schema)) }
        writeExtensions(json, 31, &out)
        return out.bytes
    }
}

// Caches the part of the OpenAPI v2 document that covers the built-in kinds. Building it takes a hundred times as long
// as adding a few CRDs, so it is reused when the served kinds change.
import API
import Objects
import Synchronization

final class OpenAPIv2Base: Sendable {
    /// The serialized document in three pieces. Each lacks its closing brace, so that members can be appended.
    struct Text: Sendable {
        private let head: [UInt8]
        private let paths: [UInt8]
        private let definitions: [UInt8]

        init(_ document: JSON) {
            var rest = document
            rest["paths"] = nil
            rest["definitions"] = nil
            head = Array(rest.serialized().dropLast())
            paths = Array((document["paths"] ?? [:]).serialized().dropLast())
            definitions = Array((document["definitions"] ?? [:]).serialized().dropLast())
        }

        func adding(paths morePaths: JSONObject, definitions moreDefinitions: JSONObject) -> [UInt8] {
            var text = head
            text += Array(",\"paths\":".utf8) + paths
            Self.add(morePaths, to: &text)
            text += Array("},\"definitions\":".utf8) + definitions
            Self.add(moreDefinitions, to: &text)
            text += Array("}}".utf8)
            return text
        }

        /// Appends members to an open JSON object, which must already have at least one.
        private static func add(_ members: JSONObject, to text: inout [UInt8]) {
            for member in members {
                text.append(UInt8(ascii: ","))
                Wire.append(member, to: &text)
            }
        }
    }

    private struct Cache {
        var json: Text?
        var protobuf: OpenAPIv2Protobuf.Parts?
    }

    private let schema: SchemaTable
    private let version: String
    private let resources: [GroupVersionResource]
    private let cache = Mutex(Cache())

    init(_ schema: SchemaTable, version: String) {
        self.schema = schema
        self.version = version
        resources = Self.builtIn(schema)
    }

    private static func builtIn(_ schema: SchemaTable) -> [GroupVersionResource] {
        schema.served.filter { $0.custom == nil }.map(\.resource)
    }

    /// Whether this cache is valid for `schema`, which is the case if that serves the same built-in resources.
    func isValid(for schema: SchemaTable) -> Bool { Self.builtIn(schema) == resources }

    var json: Text {
        if let cached = cache.withLock({ $0.json }) { return cached }
        let text = Text(OpenAPIv2.document(schema, version: version))
        cache.withLock { $0.json = text }
        return text
    }

    var protobuf: OpenAPIv2Protobuf.Parts {
        if let cached = cache.withLock({ $0.protobuf }) { return cached }
        let parts = OpenAPIv2Protobuf.Parts(OpenAPIv2.document(schema, version: version))
        cache.withLock { $0.protobuf = parts }
        return parts
    }
}

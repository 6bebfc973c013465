// Converts the schema of a CustomResourceDefinition (`openAPIV3Schema`) to a `CELSchema`. Parts that expressions may
// not read are left out: properties without a type, and lists and maps of such values. Where the schema sets no maximum
// size, one is derived from the largest request, as in Kubernetes. The cost estimates of rules depend on these sizes.
//
// In `CELSchema(shape, type, ...)`, the shape says how to read the JSON, and the type is the one that expressions see.
// `sizeMax` is the maximum number of elements, members or bytes, and `bytesMin` the length of the shortest JSON text of
// such a value.
import API

extension CELSchema {
    /// Converts an OpenAPI schema; nil if expressions cannot read such data. At the root of a resource, `apiVersion`,
    /// `kind` and the object's name always exist. `name` is the name of the root's type.
    package convenience init?(openAPI schema: JSON, isResourceRoot: Bool, name: String = "selfType") {
        guard let converted = OpenAPISchema(schema, isResourceRoot: isResourceRoot).convert(name) else { return nil }
        self.init(
            converted.shape, converted.type, sizeMax: converted.sizeMax, bytesMin: converted.bytesMin,
            isNullable: converted.isNullable)
    }

    /// The highest number of times that data of this schema can occur in one request.
    package var cardinalityMax: UInt64 { UInt64(CELLimits.requestBytesMax / (bytesMin + 1)) }
}

private struct OpenAPISchema {
    /// The largest request without the two quotes or brackets around a value.
    private static let contentBytesMax: Int64 = CELLimits.requestBytesMax - 2

    let json: JSON
    let isResourceRoot: Bool

    init(_ json: JSON, isResourceRoot: Bool = false) {
        self.json = json
        self.isResourceRoot = isResourceRoot || json["x-kubernetes-embedded-resource"]?.bool == true
    }

    private var isNullable: Bool { json["nullable"]?.bool == true }

    /// The CEL schema of this value, with `name` as its type name; nil if expressions cannot read it.
    func convert(_ name: String) -> CELSchema? {
        if json["x-kubernetes-int-or-string"]?.bool == true {
            return CELSchema(
                .intOrString, .dynamic, sizeMax: stringBytesMax(Self.contentBytesMax), isNullable: isNullable)
        }
        switch json["type"]?.string {
        case "array": return convertArray(name)
        case "object": return convertObject(name)
        case "string": return convertString()
        case "boolean": return CELSchema(.bool, .bool, bytesMin: 4, isNullable: isNullable)
        case "number": return CELSchema(.double, .double, isNullable: isNullable)
        case "integer": return CELSchema(.int, .int, isNullable: isNullable)
        default: return nil
        }
    }

    private func limit(_ key: String) -> Int64? { json[key]?.int.map { max(0, $0) } }

    /// The maximum size of a string in bytes: `maxLength` times 4, because a character can have four bytes.
    /// `defaultBytes` is used if there is no `maxLength`.
    private func stringBytesMax(_ defaultBytes: Int64) -> Int64 {
        limit("maxLength").map { $0.multipliedReportingOverflow(by: 4).overflow ? .max : $0 * 4 } ?? defaultBytes
    }

    private func convertArray(_ name: String) -> CELSchema? {
        // Kubernetes names the type of a list's elements with `@idx`, and that of a map's values with `@elem`.
        guard let items = json["items"], let element = OpenAPISchema(items).convert("\(name).@idx") else { return nil }
        let identity: CELSchema.ListIdentity =
            switch json["x-kubernetes-list-type"]?.string {
            case "set": .set
            case "map": .map(keys: json["x-kubernetes-list-map-keys"]?.elements.compactMap(\.string) ?? [])
            default: .ordered
            }
        // Each element is followed by a comma.
        let sizeMax = limit("maxItems") ?? Self.contentBytesMax / (element.bytesMin + 1)
        return .list(element, identity: identity, sizeMax: sizeMax, isNullable: isNullable)
    }

    private func convertObject(_ name: String) -> CELSchema? {
        if case .object = json["additionalProperties"], let values = json["additionalProperties"] {
            guard let value = OpenAPISchema(values).convert("\(name).@elem") else { return nil }
            // Kubernetes counts 6 more bytes per entry, for a short key in quotes, a colon and a comma.
            let sizeMax = limit("maxProperties") ?? Self.contentBytesMax / (value.bytesMin + 6)
            return .map(value, sizeMax: sizeMax, isNullable: isNullable)
        }
        let required = Set(json["required"]?.elements.compactMap(\.string) ?? [])
        var bytesMin: Int64 = 2
        var convertedProperties: [CELSchema.Property] = []
        for member in properties {
            let path = "\(name).\(PropertyName.escape(member.key) ?? member.key)"
            guard let schema = OpenAPISchema(member.value).convert(path) else { continue }
            convertedProperties.append(CELSchema.Property(name: member.key, schema: schema))
            guard required.contains(member.key), member.value["default"] == nil else { continue }
            // 4 bytes for the quotes around the name, the colon and the comma.
            bytesMin += Int64(member.key.utf8.count) + schema.bytesMin + 4
        }
        return .object(name, convertedProperties, bytesMin: bytesMin, isNullable: isNullable)
    }

    /// The schema's properties. At the root of a resource, `apiVersion`, `kind`, `metadata.name` and
    /// `metadata.generateName` are added unless the schema declares all of them.
    private var properties: JSONObject {
        var properties = json["properties"]?.object ?? [:]
        let metadata = properties["metadata"]
        let isComplete =
            properties["kind"]?["type"] == "string" && properties["apiVersion"]?["type"] == "string"
            && metadata?["type"] == "object" && metadata?["properties", "name", "type"] == "string"
            && metadata?["properties", "generateName", "type"] == "string"
        if !isResourceRoot || isComplete { return properties }
        let stringSchema: JSON = ["type": "string"]
        properties["kind"] = stringSchema
        properties["apiVersion"] = stringSchema
        properties["metadata"] = ["type": "object", "properties": ["name": stringSchema, "generateName": stringSchema]]
        return properties
    }

    private func convertString() -> CELSchema {
        let isNullable = isNullable
        switch json["format"]?.string {
        case "byte":
            let sizeMax = limit("maxLength") ?? Self.contentBytesMax
            return CELSchema(.bytes, .bytes, sizeMax: sizeMax, bytesMin: 2, isNullable: isNullable)
        // These sizes are Kubernetes' constants for the longest and shortest JSON text of each format.
        case "duration": return CELSchema(.duration, .duration, sizeMax: 32, bytesMin: 3, isNullable: isNullable)
        case "date": return CELSchema(.date, .timestamp, sizeMax: 12, bytesMin: 12, isNullable: isNullable)
        case "date-time": return CELSchema(.timestamp, .timestamp, sizeMax: 32, bytesMin: 21, isNullable: isNullable)
        default: break
        }
        let enumValues = json["enum"]?.elements ?? []
        let longest = enumValues.compactMap { $0.string.map { Int64($0.utf8.count) } }.max() ?? 0
        let sizeMax = stringBytesMax(enumValues.isEmpty ? Self.contentBytesMax : longest)
        return CELSchema(.string, .string, sizeMax: sizeMax, bytesMin: 2, isNullable: isNullable)
    }
}

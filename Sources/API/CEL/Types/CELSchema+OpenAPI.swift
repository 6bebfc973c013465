// Converts the schema of a CustomResourceDefinition (`openAPIV3Schema`) to a `CELSchema`. Parts that expressions may
// not read are left out: properties without a type, and lists and maps of such values. Where the schema sets no maximum
// size, one is derived from the largest request, as in Kubernetes. The cost estimates of rules depend on these sizes.
import API

extension CELSchema {
    /// Converts an OpenAPI schema; nil if expressions cannot read such data. At the root of a resource, `apiVersion`,
    /// `kind` and the object's name always exist. `name` is the name of the root's type.
    package convenience init?(openAPI schema: JSON, isResourceRoot: Bool, name: String = "selfType") {
        guard let made = OpenAPISchema(schema, isResourceRoot: isResourceRoot).declared(name) else { return nil }
        self.init(
            made.shape, made.type, sizeMax: made.sizeMax, bytesMin: made.bytesMin, isNullable: made.isNullable)
    }

    /// The highest number of times that data of this schema can occur in one request.
    package var cardinalityMax: UInt64 { UInt64(CELLimits.requestBytesMax / (bytesMin + 1)) }
}

private struct OpenAPISchema {
    let json: JSON
    let isResourceRoot: Bool

    init(_ json: JSON, isResourceRoot: Bool? = nil) {
        self.json = json
        self.isResourceRoot = isResourceRoot ?? (json["x-kubernetes-embedded-resource"]?.bool == true)
    }

    private var isNullable: Bool { json["nullable"]?.bool == true }

    func declared(_ name: String) -> CELSchema? {
        if json["x-kubernetes-int-or-string"]?.bool == true {
            return CELSchema(
                .intOrString, .dynamic, sizeMax: textMax(CELLimits.requestBytesMax - 2), isNullable: isNullable)
        }
        switch json["type"]?.string {
        case "array": return list(name)
        case "object": return object(name)
        case "string": return text()
        case "boolean": return CELSchema(.bool, .bool, bytesMin: 4, isNullable: isNullable)
        case "number": return CELSchema(.double, .double, isNullable: isNullable)
        case "integer": return CELSchema(.int, .int, isNullable: isNullable)
        default: return nil
        }
    }

    private func limit(_ key: String) -> Int64? { json[key]?.int.map { max(0, $0) } }

    /// The maximum size of a string in bytes: `maxLength` times 4, because a character can have four bytes. `unlimited`
    /// is used if there is no `maxLength`.
    private func textMax(_ unlimited: Int64) -> Int64 {
        limit("maxLength").map { $0.multipliedReportingOverflow(by: 4).overflow ? .max : $0 * 4 } ?? unlimited
    }

    private func list(_ name: String) -> CELSchema? {
        guard let items = json["items"], let element = OpenAPISchema(items).declared("\(name).@idx") else { return nil }
        let identity: CELSchema.ListIdentity =
            switch json["x-kubernetes-list-type"]?.string {
            case "set": .set
            case "map": .map(keys: json["x-kubernetes-list-map-keys"]?.elements.compactMap(\.string) ?? [])
            default: .ordered
            }
        let sizeMax = limit("maxItems") ?? (CELLimits.requestBytesMax - 2) / (element.bytesMin + 1)
        return .list(element, identity: identity, sizeMax: sizeMax, isNullable: isNullable)
    }

    private func object(_ name: String) -> CELSchema? {
        if case .object = json["additionalProperties"], let values = json["additionalProperties"] {
            guard let value = OpenAPISchema(values).declared("\(name).@elem") else { return nil }
            let sizeMax = limit("maxProperties") ?? (CELLimits.requestBytesMax - 2) / (value.bytesMin + 6)
            return .map(value, sizeMax: sizeMax, isNullable: isNullable)
        }
        let required = Set(json["required"]?.elements.compactMap(\.string) ?? [])
        var bytesMin: Int64 = 2
        var found: [CELSchema.Property] = []
        for member in properties {
            let path = "\(name).\(PropertyName.escape(member.key) ?? member.key)"
            guard let schema = OpenAPISchema(member.value).declared(path) else { continue }
            found.append(CELSchema.Property(name: member.key, schema: schema))
            guard required.contains(member.key), member.value["default"] == nil else { continue }
            bytesMin += Int64(member.key.utf8.count) + schema.bytesMin + 4
        }
        return .object(name, found, bytesMin: bytesMin, isNullable: isNullable)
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
        let text: JSON = ["type": "string"]
        properties["kind"] = text
        properties["apiVersion"] = text
        properties["metadata"] = ["type": "object", "properties": ["name": text, "generateName": text]]
        return properties
    }

    private func text() -> CELSchema {
        let isNullable = isNullable
        switch json["format"]?.string {
        case "byte":
            let sizeMax = limit("maxLength") ?? CELLimits.requestBytesMax - 2
            return CELSchema(.bytes, .bytes, sizeMax: sizeMax, bytesMin: 2, isNullable: isNullable)
        case "duration": return CELSchema(.duration, .duration, sizeMax: 32, bytesMin: 3, isNullable: isNullable)
        case "date": return CELSchema(.date, .timestamp, sizeMax: 12, bytesMin: 12, isNullable: isNullable)
        case "date-time": return CELSchema(.timestamp, .timestamp, sizeMax: 32, bytesMin: 21, isNullable: isNullable)
        default: break
        }
        let choices = json["enum"]?.elements ?? []
        let longest = choices.compactMap { $0.string.map { Int64($0.utf8.count) } }.max() ?? 0
        let sizeMax = textMax(choices.isEmpty ? CELLimits.requestBytesMax - 2 : longest)
        return CELSchema(.string, .string, sizeMax: sizeMax, bytesMin: 2, isNullable: isNullable)
    }
}

// Checks that a schema is structural: every node has a type, and schemas under `allOf`, `anyOf`, `oneOf` or `not` only
// restrict values and never add fields. Only a structural schema determines which fields are unknown.
import API
import Objects

struct SchemaStructure {
    /// The position of a schema node: the root, the `items` of an array, or a field of an object.
    private enum Level { case root, item, field }

    private var issues = Issues()
    /// Compiles the regular expressions of `pattern` fields.
    private let language: any SchemaLanguage

    private static let unsupportedFields = [
        "id", "$schema", "$ref", "patternProperties", "dependencies", "additionalItems", "definitions"
    ]

    /// Whether all features of the schema are supported; `SchemaCheck` reports those that are not.
    static func isSupported(_ node: JSON) -> Bool {
        if unsupportedFields.contains(where: { node[$0] != nil }) { return false }
        if case .array = node["items"] { return false }
        if node["x-kubernetes-preserve-unknown-fields"] == false { return false }
        return children(of: node).allSatisfy(isSupported)
    }

    /// The schemas directly inside a schema.
    static func children(of node: JSON) -> [JSON] {
        let nested = ["allOf", "anyOf", "oneOf"].flatMap { node[$0]?.elements ?? [] }
        let single = ["items", "additionalProperties", "not"].compactMap { node[$0] }
        let properties = node["properties"]?.object?.map(\.value) ?? []
        return (nested + single + properties).filter { $0.object != nil }
    }

    static func problems(_ root: JSON, at path: FieldPath, _ language: any SchemaLanguage) -> [FieldError] {
        var structure = SchemaStructure(language: language)
        structure.validateNode(root, .root, path)
        structure.validateCompleteness(root, root, path, path)
        return structure.issues.list.sorted { ("\($0.field): \($0.message)") < ("\($1.field): \($1.message)") }
    }

    private init(language: any SchemaLanguage) { self.language = language }

    private mutating func validateNode(_ node: JSON, _ level: Level, _ path: FieldPath) {
        let type = node["type"]?.string ?? ""
        if type == "array" && node["items"] == nil { issues.required(path["items"], "must be specified") }
        if let items = node["items"] { validateNode(items, .item, path["items"]) }
        for property in SchemaCheck.sortedEntries(node["properties"]) {
            validateNode(property.value, .field, path["properties"].key(property.key))
        }
        if let additionalProperties = node["additionalProperties"] {
            if level == .root { issues.forbidden(path["additionalProperties"], "must not be used at the root") }
            if case .object = additionalProperties {
                validateNode(additionalProperties, .field, path["additionalProperties"])
            }
        }
        validateIntOrString(node, path)
        validateValueRestrictions(node, path, skipsAnyOf: Self.isIntOrString(node["anyOf"]))
        validateType(node, type, level, path)
        validateMetadata(node, level, path)
    }

    private mutating func validateIntOrString(_ node: JSON, _ path: FieldPath) {
        guard node["x-kubernetes-int-or-string"] == true else { return }
        for name in ["x-kubernetes-preserve-unknown-fields", "x-kubernetes-embedded-resource"]
        where node[name] == true {
            issues.invalid(path[name], true, "must be false if x-kubernetes-int-or-string is true")
        }
    }

    private mutating func validateType(_ node: JSON, _ type: String, _ level: Level, _ path: FieldPath) {
        let preservesUnknownFields = node["x-kubernetes-preserve-unknown-fields"] == true
        if node["x-kubernetes-embedded-resource"] == true {
            let text = "must be object if x-kubernetes-embedded-resource is true"
            if type.isEmpty { issues.required(path["type"], text) }
            if !type.isEmpty && type != "object" { issues.invalid(path["type"], .string(type), text) }
            if node["additionalProperties"] != nil {
                let detail = "must not be used if x-kubernetes-embedded-resource is set"
                issues.forbidden(path["additionalProperties"], detail)
            }
            if !preservesUnknownFields && node["properties"]?.object?.isEmpty != false {
                let detail =
                    "must not be empty if x-kubernetes-embedded-resource is true without "
                    + "x-kubernetes-preserve-unknown-fields"
                issues.required(path["properties"], detail)
            }
        } else if type.isEmpty && !preservesUnknownFields && node["x-kubernetes-int-or-string"] != true {
            let location =
                switch level {
                case .root: "at the root"
                case .item: "for specified array items"
                case .field: "for specified object fields"
                }
            issues.required(path["type"], "must not be empty \(location)")
        }
        if level == .root && !type.isEmpty && type != "object" {
            issues.invalid(path["type"], .string(type), "must be object at the root")
        }
    }

    private mutating func validateMetadata(_ node: JSON, _ level: Level, _ path: FieldPath) {
        guard level == .root || node["x-kubernetes-embedded-resource"] == true else { return }
        let propertiesPath = path["properties"]
        for (name, expected) in [("kind", "string"), ("apiVersion", "string"), ("metadata", "object")] {
            guard let property = node["properties", name], property["type"]?.string != expected else { continue }
            issues.invalid(propertiesPath.key(name)["type"], property["type"] ?? "", "must be \(expected)")
        }
        guard level == .root, let metadataSchema = node["properties", "metadata"]?.object else { return }
        let names = Set(metadataSchema["properties"]?.object?.keys ?? [])
        if metadataSchema.contains(where: { !["type", "default", "properties"].contains($0.key) })
            || !names.isSubset(of: ["name", "generateName"])
        {
            let detail =
                "must not specify anything other than name and generateName, but metadata is implicitly specified"
            issues.forbidden(propertiesPath.key("metadata"), detail)
        }
    }

    private static let integer: JSON = ["type": "integer"]
    private static let string: JSON = ["type": "string"]

    /// An `anyOf` of integer and string, allowed beside `x-kubernetes-int-or-string`, which means the same.
    private static func isIntOrString(_ node: JSON?) -> Bool { node?.elements == [integer, string] }
}

// Checks of the schemas under `allOf`, `anyOf`, `oneOf` and `not`.
extension SchemaStructure {
    /// `skipsAnyOf` is true if the node's `anyOf` is the integer-or-string pair, whose members may have a `type`.
    private mutating func validateValueRestrictions(_ node: JSON, _ path: FieldPath, skipsAnyOf: Bool) {
        if !skipsAnyOf {
            for (index, subschema) in (node["anyOf"]?.elements ?? []).enumerated() {
                validateNestedSchema(subschema, path["anyOf"][index])
            }
        }
        for (index, subschema) in (node["allOf"]?.elements ?? []).enumerated() {
            validateNestedSchema(
                subschema, path["allOf"][index], skipsAnyOf: index == 0 && Self.isIntOrString(subschema["anyOf"]))
        }
        for (index, subschema) in (node["oneOf"]?.elements ?? []).enumerated() {
            validateNestedSchema(subschema, path["oneOf"][index])
        }
        if let not = node["not"] { validateNestedSchema(not, path["not"]) }
        if let pattern = node["pattern"]?.string, let problem = language.problem(ofPattern: pattern) {
            let detail = "must be a valid regular expression, but isn't: \(problem)"
            issues.invalid(path["pattern"], .string(pattern), detail)
        }
    }

    /// The fields that are forbidden in such nested schemas, each with the word that completes the message "must be
    /// ...".
    private static let forbiddenWhenNested = [
        ("type", "empty"), ("additionalProperties", "undefined"), ("default", "undefined"), ("title", "empty"),
        ("description", "empty"), ("nullable", "false"), ("x-kubernetes-preserve-unknown-fields", "false"),
        ("x-kubernetes-embedded-resource", "false"), ("x-kubernetes-int-or-string", "false"),
        ("x-kubernetes-list-map-keys", "empty"), ("x-kubernetes-list-type", "undefined"),
        ("x-kubernetes-map-type", "undefined"), ("x-kubernetes-validations", "empty")
    ]

    private mutating func validateNestedSchema(_ node: JSON, _ path: FieldPath, skipsAnyOf: Bool = false) {
        validateValueRestrictions(node, path, skipsAnyOf: skipsAnyOf)
        if let items = node["items"] { validateNestedSchema(items, path["items"]) }
        for property in SchemaCheck.sortedEntries(node["properties"]) {
            validateNestedSchema(property.value, path["properties"].key(property.key))
        }
        for (name, expected) in Self.forbiddenWhenNested {
            let value = node[name] ?? .null
            if value.isNull || value == false || value == "" || value == [] { continue }
            issues.forbidden(path[name], "must be \(expected) to be structural")
        }
        if node["properties", "metadata"] != nil {
            issues.forbidden(path["properties"].key("metadata"), "must not be specified in a nested context")
        }
    }

    /// Every field that is restricted under `allOf`, `anyOf`, `oneOf` or `not` must exist in the schema itself.
    /// `restrictions`, at `path`, is the node that has these keywords. `schema`, at `schemaPath`, is the node that must
    /// declare the fields; it is nil if there is none.
    private mutating func validateCompleteness(
        _ restrictions: JSON, _ schema: JSON?, _ schemaPath: FieldPath, _ path: FieldPath
    ) {
        for name in ["allOf", "anyOf", "oneOf"] {
            for (index, subschema) in (restrictions[name]?.elements ?? []).enumerated() {
                validateNestedCompleteness(subschema, schema, schemaPath, path[name][index])
            }
        }
        if let not = restrictions["not"] { validateNestedCompleteness(not, schema, schemaPath, path["not"]) }
    }

    private mutating func validateNestedCompleteness(
        _ restrictions: JSON, _ schema: JSON?, _ schemaPath: FieldPath, _ path: FieldPath
    ) {
        guard let schema else { return issues.required(schemaPath, "because it is defined in \(path.text)") }
        validateCompleteness(restrictions, schema, schemaPath, path)
        if let items = restrictions["items"] {
            validateNestedCompleteness(items, schema["items"], schemaPath["items"], path["items"])
        }
        for property in SchemaCheck.sortedEntries(restrictions["properties"]) {
            let (restrictionPath, propertyPath) = (
                path["properties"].key(property.key), schemaPath["properties"].key(property.key)
            )
            validateNestedCompleteness(
                property.value, schema["properties"]?[property.key], propertyPath, restrictionPath)
        }
    }
}

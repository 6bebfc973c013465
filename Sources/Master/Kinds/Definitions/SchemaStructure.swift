// Checks that a schema is structural: every node has a type, and schemas under `allOf`, `anyOf`, `oneOf` or `not` only
// restrict values and never add fields. Only a structural schema determines which fields are unknown.
import API
import Objects

struct SchemaStructure {
    private enum Level { case root, item, field }

    private var issues = Issues()
    private let language: any SchemaLanguage

    private static let unsupported = [
        "id", "$schema", "$ref", "patternProperties", "dependencies", "additionalItems", "definitions"
    ]

    /// Whether all features of the schema are supported; `SchemaCheck` reports those that are not.
    static func isSupported(_ tree: JSON) -> Bool {
        if unsupported.contains(where: { tree[$0] != nil }) { return false }
        if case .array = tree["items"] { return false }
        if tree["x-kubernetes-preserve-unknown-fields"] == false { return false }
        let nested = ["allOf", "anyOf", "oneOf"].flatMap { tree[$0]?.elements ?? [] }
        let single = ["items", "additionalProperties", "not"].compactMap { tree[$0] }
        let properties = tree["properties"]?.object?.map(\.value) ?? []
        return (nested + single + properties).allSatisfy { $0.object == nil || isSupported($0) }
    }

    static func problems(_ root: JSON, at path: FieldPath, _ language: any SchemaLanguage) -> [FieldError] {
        var structure = SchemaStructure(language: language)
        structure.place(root, .root, path)
        structure.complete(root, root, path, path)
        return structure.issues.list.sorted { ("\($0.field): \($0.message)") < ("\($1.field): \($1.message)") }
    }

    private init(language: any SchemaLanguage) { self.language = language }

    private mutating func place(_ tree: JSON, _ level: Level, _ path: FieldPath) {
        let type = tree["type"]?.string ?? ""
        if type == "array" && tree["items"] == nil { issues.required(path["items"], "must be specified") }
        if let items = tree["items"] { place(items, .item, path["items"]) }
        for property in SchemaCheck.sorted(tree["properties"]) {
            place(property.value, .field, path["properties"].key(property.key))
        }
        if let extra = tree["additionalProperties"] {
            if level == .root { issues.forbidden(path["additionalProperties"], "must not be used at the root") }
            if case .object = extra { place(extra, .field, path["additionalProperties"]) }
        }
        marks(tree, path)
        values(tree, path, skipsAnyOf: Self.isIntOrString(tree["anyOf"]))
        self.type(tree, type, level, path)
        metadata(tree, level, path)
    }

    private mutating func marks(_ tree: JSON, _ path: FieldPath) {
        guard tree["x-kubernetes-int-or-string"] == true else { return }
        for name in ["x-kubernetes-preserve-unknown-fields", "x-kubernetes-embedded-resource"]
        where tree[name] == true {
            issues.invalid(path[name], true, "must be false if x-kubernetes-int-or-string is true")
        }
    }

    private mutating func type(_ tree: JSON, _ type: String, _ level: Level, _ path: FieldPath) {
        let isOpen = tree["x-kubernetes-preserve-unknown-fields"] == true
        if tree["x-kubernetes-embedded-resource"] == true {
            let text = "must be object if x-kubernetes-embedded-resource is true"
            if type.isEmpty { issues.required(path["type"], text) }
            if !type.isEmpty && type != "object" { issues.invalid(path["type"], .string(type), text) }
            if tree["additionalProperties"] != nil {
                let text = "must not be used if x-kubernetes-embedded-resource is set"
                issues.forbidden(path["additionalProperties"], text)
            }
            if !isOpen && tree["properties"]?.object?.isEmpty != false {
                let text =
                    "must not be empty if x-kubernetes-embedded-resource is true without "
                    + "x-kubernetes-preserve-unknown-fields"
                issues.required(path["properties"], text)
            }
        } else if type.isEmpty && !isOpen && tree["x-kubernetes-int-or-string"] != true {
            let place =
                switch level {
                case .root: "at the root"
                case .item: "for specified array items"
                case .field: "for specified object fields"
                }
            issues.required(path["type"], "must not be empty \(place)")
        }
        if level == .root && !type.isEmpty && type != "object" {
            issues.invalid(path["type"], .string(type), "must be object at the root")
        }
    }

    private mutating func metadata(_ tree: JSON, _ level: Level, _ path: FieldPath) {
        guard level == .root || tree["x-kubernetes-embedded-resource"] == true else { return }
        let properties = path["properties"]
        for (name, wanted) in [("kind", "string"), ("apiVersion", "string"), ("metadata", "object")] {
            guard let found = tree["properties", name], found["type"]?.string != wanted else { continue }
            issues.invalid(properties.key(name)["type"], found["type"] ?? "", "must be \(wanted)")
        }
        guard level == .root, let given = tree["properties", "metadata"]?.object else { return }
        let names = Set(given["properties"]?.object?.keys ?? [])
        if given.contains(where: { !["type", "default", "properties"].contains($0.key) })
            || !names.isSubset(of: ["name", "generateName"])
        {
            let text =
                "must not specify anything other than name and generateName, but metadata is implicitly specified"
            issues.forbidden(properties.key("metadata"), text)
        }
    }

    private static let integer: JSON = ["type": "integer"]
    private static let string: JSON = ["type": "string"]

    /// An `anyOf` of integer and string, allowed beside `x-kubernetes-int-or-string`, which means the same.
    private static func isIntOrString(_ tree: JSON?) -> Bool { tree?.elements == [integer, string] }
}

// Checks of the schemas under `allOf`, `anyOf`, `oneOf` and `not`.
extension SchemaStructure {
    private mutating func values(_ tree: JSON, _ path: FieldPath, skipsAnyOf: Bool) {
        if !skipsAnyOf {
            for (index, one) in (tree["anyOf"]?.elements ?? []).enumerated() { nested(one, path["anyOf"][index]) }
        }
        for (index, one) in (tree["allOf"]?.elements ?? []).enumerated() {
            nested(one, path["allOf"][index], skipsAnyOf: index == 0 && Self.isIntOrString(one["anyOf"]))
        }
        for (index, one) in (tree["oneOf"]?.elements ?? []).enumerated() { nested(one, path["oneOf"][index]) }
        if let not = tree["not"] { nested(not, path["not"]) }
        if let pattern = tree["pattern"]?.string, let problem = language.problem(ofPattern: pattern) {
            let text = "must be a valid regular expression, but isn't: \(problem)"
            issues.invalid(path["pattern"], .string(pattern), text)
        }
    }

    /// The fields that are forbidden in such nested schemas, each with the word that completes the message "must be
    /// ...".
    private static let forbidden = [
        ("type", "empty"), ("additionalProperties", "undefined"), ("default", "undefined"), ("title", "empty"),
        ("description", "empty"), ("nullable", "false"), ("x-kubernetes-preserve-unknown-fields", "false"),
        ("x-kubernetes-embedded-resource", "false"), ("x-kubernetes-int-or-string", "false"),
        ("x-kubernetes-list-map-keys", "empty"), ("x-kubernetes-list-type", "undefined"),
        ("x-kubernetes-map-type", "undefined"), ("x-kubernetes-validations", "empty")
    ]

    private mutating func nested(_ tree: JSON, _ path: FieldPath, skipsAnyOf: Bool = false) {
        values(tree, path, skipsAnyOf: skipsAnyOf)
        if let items = tree["items"] { nested(items, path["items"]) }
        for property in SchemaCheck.sorted(tree["properties"]) {
            nested(property.value, path["properties"].key(property.key))
        }
        for (name, wanted) in Self.forbidden {
            let value = tree[name] ?? .null
            if value.isNull || value == false || value == "" || value == [] { continue }
            issues.forbidden(path[name], "must be \(wanted) to be structural")
        }
        if tree["properties", "metadata"] != nil {
            issues.forbidden(path["properties"].key("metadata"), "must not be specified in a nested context")
        }
    }

    /// Every field that is restricted under `allOf`, `anyOf`, `oneOf` or `not` must exist in the schema itself.
    private mutating func complete(_ limits: JSON, _ schema: JSON?, _ place: FieldPath, _ path: FieldPath) {
        for name in ["allOf", "anyOf", "oneOf"] {
            for (index, one) in (limits[name]?.elements ?? []).enumerated() {
                completeNested(one, schema, place, path[name][index])
            }
        }
        if let not = limits["not"] { completeNested(not, schema, place, path["not"]) }
    }

    private mutating func completeNested(_ limits: JSON, _ schema: JSON?, _ place: FieldPath, _ path: FieldPath) {
        guard let schema else { return issues.required(place, "because it is defined in \(path.text)") }
        complete(limits, schema, place, path)
        if let items = limits["items"] {
            completeNested(items, schema["items"], place["items"], path["items"])
        }
        for property in SchemaCheck.sorted(limits["properties"]) {
            let (inner, outer) = (path["properties"].key(property.key), place["properties"].key(property.key))
            completeNested(property.value, schema["properties"]?[property.key], outer, inner)
        }
    }
}

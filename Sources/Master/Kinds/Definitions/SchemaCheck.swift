// Validates a CRD's schema: its OpenAPI features must be supported, its extensions consistent, and its defaults valid.
// `SchemaStructure` checks that it is structural. Each schema node is visited once.
import API
import Objects

struct SchemaCheck {
    private var issues = Issues()

    /// All errors in a version's schema. `hasStatus`: the version has a status subresource.
    static func problems(
        _ root: JSON, at path: FieldPath, hasStatus: Bool, _ language: any SchemaLanguage
    ) -> [FieldError] {
        var check = SchemaCheck()
        if hasStatus { check.statusRoot(root, path) }
        if root["nullable"] == true { check.issues.forbidden(path["nullable"], "nullable cannot be true at the root") }
        if SchemaStructure.isSupported(root) {
            let structure = SchemaStructure.problems(root, at: path, language)
            check.issues.add(structure)
            if structure.isEmpty { check.defaults(root, path, language, isInsideMetadata: false) }
        }
        check.schema(root, path, Context(isRoot: true))
        // Compile the rules only if the schema is valid, because an invalid schema would cause follow-up errors in the
        // rules.
        if check.issues.isEmpty { check.issues.add(language.problems(ofRulesIn: root, at: path.text)) }
        return check.issues.list
    }

    /// Restrictions on a schema node that follow from its ancestors.
    private struct Context {
        var isRoot = false
        var isInsideMetadata = false
        /// The reason why a default is forbidden here; nil if it is allowed.
        var forbidsDefault: String?
    }

    private static let atStatusRoot = [
        "description", "type", "format", "title", "maximum", "exclusiveMaximum", "minimum", "exclusiveMinimum",
        "maxLength", "minLength", "pattern", "maxItems", "minItems", "uniqueItems", "multipleOf", "required", "items",
        "properties", "externalDocs", "example", "x-kubernetes-preserve-unknown-fields", "x-kubernetes-validations"
    ]

    private mutating func statusRoot(_ root: JSON, _ path: FieldPath) {
        if let type = root["type"]?.string, type != "object" {
            let text =
                "only \"object\" is allowed as the type at the root of the schema if the status subresource is enabled"
            return issues.invalid(path["type"], .string(type), text)
        }
        guard let other = root.object?.first(where: { !Self.atStatusRoot.contains($0.key) }) else { return }
        let names = Self.atStatusRoot.joined(separator: " ")
        issues.invalid(
            path, .string(other.key),
            "only [\(names)] fields are allowed at the root of the schema if the status subresource is enabled")
    }

    static func sorted(_ object: JSON?) -> [JSONObject.Member] {
        (object?.object?.members ?? []).sorted { $0.key < $1.key }
    }
}

// Checks that apply to every schema node.
extension SchemaCheck {
    private static let types = ["array", "boolean", "integer", "number", "object", "string"]
    private static let unsupported = [
        "id", "additionalItems", "patternProperties", "definitions", "dependencies", "$ref"
    ]

    private mutating func schema(_ tree: JSON?, _ path: FieldPath, _ context: Context) {
        guard let tree, case .object = tree else { return }
        features(tree, path, context)
        children(tree, path, context)
        extensions(tree, path)
        keyedList(tree, path)
        rules(tree, path)
    }

    private mutating func features(_ tree: JSON, _ path: FieldPath, _ context: Context) {
        if let type = tree["type"]?.string, !type.isEmpty, !Self.types.contains(type) {
            issues.unsupported(path["type"], .string(type), Self.types)
        }
        if let reason = context.forbidsDefault, !(tree["default"] ?? .null).isNull {
            issues.forbidden(path["default"], "must not be set \(reason)")
        }
        for name in Self.unsupported where tree[name] != nil {
            issues.forbidden(path[name], "\(name) is not supported")
        }
        if tree["type"] == "null" {
            issues.forbidden(path["type"], "type cannot be set to null, use nullable as an alternative")
        }
        if case .array = tree["items"] {
            issues.forbidden(path["items"], "items must be a schema object and not an array")
        }
        if context.isInsideMetadata && tree["x-kubernetes-embedded-resource"] == true {
            issues.forbidden(path["x-kubernetes-embedded-resource"], "must not be used inside of resource meta")
        }
        if tree["uniqueItems"] == true {
            let text = "uniqueItems cannot be set to true since the runtime complexity becomes quadratic"
            issues.forbidden(path["uniqueItems"], text)
        }
    }

    private mutating func children(_ tree: JSON, _ path: FieldPath, _ context: Context) {
        var inner = context
        inner.isRoot = false
        let properties = Self.sorted(tree["properties"])
        if let extra = tree["additionalProperties"] {
            if !properties.isEmpty && extra != true {
                issues.forbidden(
                    path["additionalProperties"], "additionalProperties and properties are mutual exclusive")
            }
            var below = inner
            if context.isInsideMetadata {
                below.forbidsDefault = "inside additionalProperties applying to object metadata"
            }
            schema(extra, path["additionalProperties"], below)
        }
        let isResource = context.isRoot || tree["x-kubernetes-embedded-resource"] == true
        for property in properties {
            var below = inner
            if isResource && ["metadata", "kind", "apiVersion"].contains(property.key) {
                below.isInsideMetadata = true
                if context.isRoot { below.forbidsDefault = "in top-level \(property.key)" }
            }
            schema(property.value, path["properties"].key(property.key), below)
        }
        schema(tree["not"], path["not"], inner)
        for name in ["allOf", "oneOf", "anyOf"] {
            for (index, one) in (tree[name]?.elements ?? []).enumerated() { schema(one, path[name][index], inner) }
        }
        schema(tree["items"], path["items"], inner)
    }

    private mutating func extensions(_ tree: JSON, _ path: FieldPath) {
        let open = "x-kubernetes-preserve-unknown-fields"
        if tree[open] == false { issues.invalid(path[open], false, "must be true or undefined") }
        let type = tree["type"]?.string ?? ""
        let kinds = [("map", "object", ["atomic", "granular"]), ("list", "array", ["atomic", "set", "map"])]
        for (kind, wanted, values) in kinds {
            let name = "x-kubernetes-\(kind)-type"
            guard let given = tree[name]?.string else { continue }
            let text = "must be \(wanted) if \(name) is specified"
            if type.isEmpty { issues.required(path["type"], text) }
            if !type.isEmpty && type != wanted { issues.invalid(path["type"], .string(type), text) }
            if !values.contains(given) { issues.unsupported(path[name], .string(given), values) }
        }
        guard tree["x-kubernetes-list-type"] == "set", type == "array", let items = tree["items"] else { return }
        let text = "must be atomic as item of a list with x-kubernetes-list-type=set"
        if items["type"] == "array", let inner = items["x-kubernetes-list-type"], inner != "atomic" {
            issues.invalid(path["items"]["x-kubernetes-list-type"], inner, text)
        }
        if items["type"] == "object", items["x-kubernetes-map-type"] != "atomic" {
            issues.invalid(path["items"]["x-kubernetes-map-type"], items["x-kubernetes-map-type"], text)
        }
    }

    private mutating func keyedList(_ tree: JSON, _ path: FieldPath) {
        let listType = tree["x-kubernetes-list-type"]?.string
        let keysName = "x-kubernetes-list-map-keys"
        let keys = tree[keysName]?.elements ?? []
        if !keys.isEmpty && listType != "map" {
            let text = "must be map if x-kubernetes-list-map-keys is non-empty"
            let place = path["x-kubernetes-list-type"]
            if let listType { issues.invalid(place, .string(listType), text) } else { issues.required(place, text) }
        }
        guard listType == "map" || listType == "set", let items = tree["items"], case .object = items else { return }
        if items["nullable"] == true {
            issues.forbidden(
                path["items"]["nullable"], "cannot be nullable when x-kubernetes-list-type is \(listType ?? "")")
        }
        guard listType == "map" else { return }
        if keys.isEmpty {
            issues.required(path[keysName], "must not be empty if x-kubernetes-list-type is map")
        }
        guard items["type"] == "object" else {
            let text = "must be object if parent array's x-kubernetes-list-type is map"
            return issues.invalid(path["items"]["type"], items["type"] ?? "", text)
        }
        keyProperties(keys, items, tree, path)
    }

    private mutating func keyProperties(_ keys: [JSON], _ items: JSON, _ tree: JSON, _ path: FieldPath) {
        let place = path["x-kubernetes-list-map-keys"]
        let required = items["required"]?.elements ?? []
        var seen: Set<JSON> = []
        for key in keys {
            if !seen.insert(key).inserted { issues.invalid(place, .array(keys), "must not contain duplicate entries") }
            guard let property = items["properties"]?[key.string ?? ""] else {
                issues.invalid(place, .array(keys), "entries must all be names of item properties")
                continue
            }
            let here = path["items"]["properties"].key(key.string ?? "")
            if property["type"] == "array" || property["type"] == "object" {
                let text = "must be a scalar type if parent array's x-kubernetes-list-type is map"
                issues.invalid(here["type"], items["type"], text)
            }
            let isKey = "this property is in x-kubernetes-list-map-keys, so it"
            if !required.contains(key) && (property["default"] ?? .null).isNull {
                issues.required(here["default"], "\(isKey) must have a default or be a required property")
            }
            if property["nullable"] == true { issues.forbidden(here["nullable"], "\(isKey) cannot be nullable") }
        }
    }

    private static let reasons = [
        "FieldValueDuplicate", "FieldValueForbidden", "FieldValueInvalid", "FieldValueRequired"
    ]

    /// Checks the string fields of validation rules; the expressions are compiled later.
    private mutating func rules(_ tree: JSON, _ path: FieldPath) {
        for (index, rule) in (tree["x-kubernetes-validations"]?.elements ?? []).enumerated() {
            let path = path["x-kubernetes-validations"][index]
            func text(_ name: String) -> String { rule[name]?.string ?? "" }
            func isBlank(_ name: String) -> Bool { text(name).allSatisfy(\.isWhitespace) }
            let message = text("message")
            if isBlank("rule") {
                issues.required(path["rule"], "rule is not specified")
            } else if !message.isEmpty && isBlank("message") {
                issues.invalid(path["message"], .string(message), "must be non-empty if specified")
            } else if message.contains(where: \.isNewline) {
                issues.invalid(path["message"], .string(message), "must not contain line breaks")
            } else if message.isEmpty, text("rule").contains(where: \.isNewline) {
                issues.required(path["message"], "message must be specified if rule contains line breaks")
            }
            if let reason = rule["reason"]?.string, !Self.reasons.contains(reason) {
                issues.unsupported(path["reason"], .string(reason), Self.reasons)
            }
            let place = text("fieldPath")
            if !place.isEmpty && isBlank("fieldPath") {
                issues.invalid(path["fieldPath"], .string(place), "must be non-empty if specified")
            }
        }
    }
}

// Defaults.
extension SchemaCheck {
    /// A default must be in the form in which it would be stored: valid, and without unknown fields.
    private mutating func defaults(
        _ tree: JSON?, _ path: FieldPath, _ language: any SchemaLanguage, isInsideMetadata: Bool
    ) {
        guard let tree, case .object = tree else { return }
        if let value = tree["default"], !value.isNull, !isInsideMetadata {
            let schema = StructuralSchema(tree, language)
            let place = path["default"]
            var normalizer = ObjectNormalizer(nil, fillsDefaults: false)
            let kept = normalizer.normalize(["v": value], StructuralSchema(["properties": ["v": tree]], language))
            if !normalizer.unknown.isEmpty || kept["v"] != value {
                issues.invalid(place, value, "must not have unknown fields")
            }
            var check = ValueCheck(base: place.text)
            check.check(value, schema)
            issues.add(check.causes)
        }
        defaults(tree["items"], path["items"], language, isInsideMetadata: isInsideMetadata)
        let isEmbedded = tree["x-kubernetes-embedded-resource"] == true
        for property in Self.sorted(tree["properties"]) {
            let isMeta = isEmbedded && ["metadata", "kind", "apiVersion"].contains(property.key)
            defaults(
                property.value, path["properties"].key(property.key), language,
                isInsideMetadata: isInsideMetadata || isMeta)
        }
    }
}

// The schema of a custom resource, parsed once from `openAPIV3Schema`: the allowed fields, their defaults, and how
// lists and maps merge. Pruning, defaulting, validation and server-side apply use it. Immutable. The API server has
// checked before that the schema is structural.

package final class StructuralSchema: Sendable {
    /// The rule for members that are not listed in `properties`.
    package enum AdditionalProperties: Sendable {
        /// Such members are unknown fields.
        case none
        /// `additionalProperties: true`
        case any
        case schema(StructuralSchema)
    }

    /// `object`, `array`, `string`, `integer`, `number`, `boolean`, or "".
    package let type: String
    package let properties: [String: StructuralSchema]
    /// The names of the properties, sorted.
    package let propertyNames: [String]
    package let items: StructuralSchema?
    package let additionalProperties: AdditionalProperties
    package let defaultValue: JSON?
    package let isNullable: Bool
    /// Whether unknown fields are kept (`x-kubernetes-preserve-unknown-fields`).
    package let preservesUnknownFields: Bool
    /// Whether the value is a Kubernetes object itself (`x-kubernetes-embedded-resource`).
    package let isEmbeddedResource: Bool
    package let isIntOrString: Bool
    package let listType: ListType?
    package let isAtomicMap: Bool
    let constraints: ValueConstraints?
    /// The compiled CEL rules (`x-kubernetes-validations`) of this schema itself.
    package let rules: (any ValueRules)?
    /// Whether this schema or one inside it has validation rules.
    package let hasRules: Bool

    /// Parses a schema. `isRoot` is true for the schema of a whole resource. A pattern that does not compile matches
    /// nothing.
    /// `language` compiles the regular expressions and CEL rules.
    package init(_ json: JSON, _ language: any SchemaLanguage, isRoot: Bool = false) {
        type = json["type"]?.string ?? ""
        var properties: [String: StructuralSchema] = [:]
        for member in json["properties"]?.object ?? [:] {
            properties[member.key] = StructuralSchema(member.value, language)
        }
        self.properties = properties
        propertyNames = properties.keys.sorted()
        let items = Self.parseSubschema(json["items"], language)
        self.items = items
        switch json["additionalProperties"] {
        case .bool(true): additionalProperties = .any
        case .object(let object): additionalProperties = .schema(StructuralSchema(.object(object), language))
        default: additionalProperties = .none
        }
        defaultValue = json["default"].flatMap { $0.isNull ? nil : $0 }
        isNullable = json["nullable"] == true
        preservesUnknownFields = json["x-kubernetes-preserve-unknown-fields"] == true
        isEmbeddedResource = json["x-kubernetes-embedded-resource"] == true
        isIntOrString = json["x-kubernetes-int-or-string"] == true
        switch json["x-kubernetes-list-type"]?.string {
        case "set": listType = .set
        case "map":
            listType = .map(keys: (json["x-kubernetes-list-map-keys"]?.elements ?? []).compactMap(\.string))
        default: listType = nil
        }
        isAtomicMap = json["x-kubernetes-map-type"] == "atomic"
        constraints = ValueConstraints(json, language)
        let declaresRules = !(json["x-kubernetes-validations"]?.elements ?? []).isEmpty
        rules = declaresRules ? language.rules(of: json, isRoot: isRoot) : nil
        var hasRules = rules != nil || items?.hasRules == true || properties.values.contains(where: \.hasRules)
        if case .schema(let inner) = additionalProperties, inner.hasRules { hasRules = true }
        self.hasRules = hasRules
    }

    private static func parseSubschema(_ json: JSON?, _ language: any SchemaLanguage) -> StructuralSchema? {
        guard let json, case .object = json else { return nil }
        return StructuralSchema(json, language)
    }

    /// The schema of a member; nil if the member is unknown or can be anything.
    package func member(_ name: String) -> StructuralSchema? {
        if let property = properties[name] { return property }
        if case .schema(let inner) = additionalProperties { return inner }
        return nil
    }

    /// Whether validation refuses a null that is still here after defaulting.
    var refusesNull: Bool { !isNullable && defaultValue == nil && (!type.isEmpty || isIntOrString) }

    /// Members that every resource has, even if its schema does not name them.
    static let metaMembers: Set<String> = ["apiVersion", "kind", "metadata"]
}

extension StructuralSchema: Hashable {
    package static func == (left: StructuralSchema, right: StructuralSchema) -> Bool { left === right }
    package func hash(into hasher: inout Hasher) { hasher.combine(ObjectIdentifier(self)) }
}

/// A schema's constraints on a value, other than its type.
final class ValueConstraints: Sendable {
    /// The format; empty if there is none, or if it has no effect on this type.
    let format: String
    let minimum: Double?
    let maximum: Double?
    let isMinimumExclusive: Bool
    let isMaximumExclusive: Bool
    let multipleOf: Double?
    let minLength: Int64?
    let maxLength: Int64?
    let pattern: String
    /// The compiled `pattern`; nil if that is empty or does not compile.
    let regex: (any TextPattern)?
    let minItems: Int64?
    let maxItems: Int64?
    let minProperties: Int64?
    let maxProperties: Int64?
    let required: [String]
    /// The values of `enum`.
    let enumValues: [JSON]
    let allOf: [StructuralSchema]
    let anyOf: [StructuralSchema]
    let oneOf: [StructuralSchema]
    let not: StructuralSchema?

    private static let keywords: Set<String> = [
        "format", "minimum", "maximum", "multipleOf", "minLength", "maxLength", "pattern", "minItems", "maxItems",
        "minProperties", "maxProperties", "required", "enum", "allOf", "anyOf", "oneOf", "not"
    ]

    /// Reads the constraints of a schema; nil if it has none.
    init?(_ json: JSON, _ language: any SchemaLanguage) {
        guard json.object?.contains(where: { Self.keywords.contains($0.key) }) == true else { return nil }
        let declaredFormat = json["format"]?.string ?? ""
        format = TextFormat.isKnown(declaredFormat, type: json["type"]?.string ?? "") ? declaredFormat : ""
        minimum = json["minimum"]?.double
        maximum = json["maximum"]?.double
        isMinimumExclusive = json["exclusiveMinimum"] == true
        isMaximumExclusive = json["exclusiveMaximum"] == true
        multipleOf = json["multipleOf"]?.double
        minLength = json["minLength"]?.int
        maxLength = json["maxLength"]?.int
        pattern = json["pattern"]?.string ?? ""
        regex = pattern.isEmpty ? nil : language.pattern(pattern)
        minItems = json["minItems"]?.int
        maxItems = json["maxItems"]?.int
        minProperties = json["minProperties"]?.int
        maxProperties = json["maxProperties"]?.int
        required = (json["required"]?.elements ?? []).compactMap(\.string)
        enumValues = json["enum"]?.elements ?? []
        func subschemas(_ name: String) -> [StructuralSchema] {
            (json[name]?.elements ?? []).map { StructuralSchema($0, language) }
        }
        allOf = subschemas("allOf")
        anyOf = subschemas("anyOf")
        oneOf = subschemas("oneOf")
        not = json["not"].flatMap { $0.isNull ? nil : StructuralSchema($0, language) }
    }
}

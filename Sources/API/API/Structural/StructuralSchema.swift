// The schema of a custom resource, parsed once from `openAPIV3Schema`: the allowed fields, their defaults, and how
// lists and maps merge. Pruning, defaulting, validation and server-side apply use it. Immutable. The API server has
// checked before that the schema is structural.

package final class StructuralSchema: Sendable {
    /// The rule for members that are not listed in `properties`.
    package enum Extra: Sendable {
        case none
        /// `additionalProperties: true`
        case any
        case schema(StructuralSchema)
    }

    /// `object`, `array`, `string`, `integer`, `number`, `boolean`, or "".
    package let type: String
    package let properties: [String: StructuralSchema]
    /// The names of the properties, sorted.
    package let names: [String]
    package let items: StructuralSchema?
    package let extra: Extra
    package let defaultValue: JSON?
    package let isNullable: Bool
    /// Whether unknown fields are kept (`x-kubernetes-preserve-unknown-fields`).
    package let isOpen: Bool
    /// Whether the value is a Kubernetes object itself (`x-kubernetes-embedded-resource`).
    package let isEmbedded: Bool
    package let isIntOrString: Bool
    package let listType: ListType?
    package let isAtomicMap: Bool
    let limits: ValueLimits?
    package let rules: (any ValueRules)?
    /// Whether this schema or one inside it has validation rules.
    package let hasRules: Bool

    /// Parses a schema. `isRoot` is true for the schema of a whole resource. A pattern that does not compile matches
    /// nothing.
    package init(_ tree: JSON, _ language: any SchemaLanguage, isRoot: Bool = false) {
        type = tree["type"]?.string ?? ""
        var properties: [String: StructuralSchema] = [:]
        for member in tree["properties"]?.object ?? [:] {
            properties[member.key] = StructuralSchema(member.value, language)
        }
        self.properties = properties
        names = properties.keys.sorted()
        let items = Self.child(tree["items"], language)
        self.items = items
        switch tree["additionalProperties"] {
        case .bool(true): extra = .any
        case .object(let object): extra = .schema(StructuralSchema(.object(object), language))
        default: extra = .none
        }
        defaultValue = tree["default"].flatMap { $0.isNull ? nil : $0 }
        isNullable = tree["nullable"] == true
        isOpen = tree["x-kubernetes-preserve-unknown-fields"] == true
        isEmbedded = tree["x-kubernetes-embedded-resource"] == true
        isIntOrString = tree["x-kubernetes-int-or-string"] == true
        switch tree["x-kubernetes-list-type"]?.string {
        case "set": listType = .set
        case "map":
            listType = .map(keys: (tree["x-kubernetes-list-map-keys"]?.elements ?? []).compactMap(\.string))
        default: listType = nil
        }
        isAtomicMap = tree["x-kubernetes-map-type"] == "atomic"
        limits = ValueLimits(tree, language)
        let isRuled = !(tree["x-kubernetes-validations"]?.elements ?? []).isEmpty
        rules = isRuled ? language.rules(of: tree, isRoot: isRoot) : nil
        var hasRules = rules != nil || items?.hasRules == true || properties.values.contains(where: \.hasRules)
        if case .schema(let inner) = extra, inner.hasRules { hasRules = true }
        self.hasRules = hasRules
    }

    private static func child(_ tree: JSON?, _ language: any SchemaLanguage) -> StructuralSchema? {
        guard let tree, case .object = tree else { return nil }
        return StructuralSchema(tree, language)
    }

    /// The schema of a member; nil if the member is unknown or can be anything.
    package func member(_ name: String) -> StructuralSchema? {
        if let known = properties[name] { return known }
        if case .schema(let inner) = extra { return inner }
        return nil
    }

    /// Members that every resource has, even if its schema does not name them.
    static let metaMembers: Set<String> = ["apiVersion", "kind", "metadata"]
}

extension StructuralSchema: Hashable {
    package static func == (left: StructuralSchema, right: StructuralSchema) -> Bool { left === right }
    package func hash(into hasher: inout Hasher) { hasher.combine(ObjectIdentifier(self)) }
}

/// A schema's constraints on a value, other than its type.
final class ValueLimits: Sendable {
    let format: String
    let minimum: Double?
    let maximum: Double?
    let isMinimumExclusive: Bool
    let isMaximumExclusive: Bool
    let multipleOf: Double?
    let lengthMin: Int64?
    let lengthMax: Int64?
    let pattern: String
    let regex: (any TextPattern)?
    let itemsMin: Int64?
    let itemsMax: Int64?
    let propertiesMin: Int64?
    let propertiesMax: Int64?
    let required: [String]
    /// The values of `enum`.
    let choices: [JSON]
    let allOf: [StructuralSchema]
    let anyOf: [StructuralSchema]
    let oneOf: [StructuralSchema]
    let not: StructuralSchema?

    private static let names: Set<String> = [
        "format", "minimum", "maximum", "multipleOf", "minLength", "maxLength", "pattern", "minItems", "maxItems",
        "minProperties", "maxProperties", "required", "enum", "allOf", "anyOf", "oneOf", "not"
    ]

    /// Reads the constraints of a schema; nil if it has none.
    init?(_ tree: JSON, _ language: any SchemaLanguage) {
        guard tree.object?.contains(where: { Self.names.contains($0.key) }) == true else { return nil }
        let wanted = tree["format"]?.string ?? ""
        format = TextFormat.isKnown(wanted, type: tree["type"]?.string ?? "") ? wanted : ""
        minimum = tree["minimum"]?.double
        maximum = tree["maximum"]?.double
        isMinimumExclusive = tree["exclusiveMinimum"] == true
        isMaximumExclusive = tree["exclusiveMaximum"] == true
        multipleOf = tree["multipleOf"]?.double
        lengthMin = tree["minLength"]?.int
        lengthMax = tree["maxLength"]?.int
        pattern = tree["pattern"]?.string ?? ""
        regex = pattern.isEmpty ? nil : language.pattern(pattern)
        itemsMin = tree["minItems"]?.int
        itemsMax = tree["maxItems"]?.int
        propertiesMin = tree["minProperties"]?.int
        propertiesMax = tree["maxProperties"]?.int
        required = (tree["required"]?.elements ?? []).compactMap(\.string)
        choices = tree["enum"]?.elements ?? []
        func all(_ name: String) -> [StructuralSchema] {
            (tree[name]?.elements ?? []).map { StructuralSchema($0, language) }
        }
        allOf = all("allOf")
        anyOf = all("anyOf")
        oneOf = all("oneOf")
        not = tree["not"].flatMap { $0.isNull ? nil : StructuralSchema($0, language) }
    }
}

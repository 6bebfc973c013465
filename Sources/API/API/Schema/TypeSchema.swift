// The structure of one type definition (`PodSpec`, `ObjectMeta`, ...) from the schema table. Decoding, defaulting,
// patches, protobuf and OpenAPI all read these immutable values. They contain no kind-specific behaviour.

/// The index of a definition in its `SchemaTable`.
package struct TypeID: Sendable, Hashable {
    package var index: Int
    package init(_ index: Int) { self.index = index }
}

/// The type of a field or of an element.
package indirect enum FieldType: Sendable, Hashable {
    case string, int32, int64, bool, double
    /// A quantity such as `500m` or `1Gi`; a number is accepted too.
    case quantity
    case intOrString
    /// RFC 3339 with seconds.
    case time
    /// RFC 3339 with microseconds.
    case microTime
    /// Base64 in JSON.
    case bytes
    /// Any JSON value, kept as it is (RawExtension, FieldsV1, JSON).
    case raw
    /// An object with the fields of another definition.
    case reference(TypeID)
    /// Either a value of the definition, or a value of the alternative type.
    case either(TypeID, or: TypeAlternative)
    /// A value that a CRD's schema describes. With `isResource` it also has `apiVersion`, `kind` and `metadata`.
    case structural(StructuralSchema, isResource: Bool)
    /// Any JSON value. Unlike with `raw`, the members of an object are treated as separate fields.
    case open
    case list(FieldType)
    /// An object with arbitrary keys and values of this type.
    case map(FieldType)
}

/// The second form that a union-typed field may have, such as the boolean in `JSONSchemaPropsOrBool`. Upstream uses
/// such unions inside CRD schemas. The raw value is the letter in the schema table.
package enum TypeAlternative: Character, Sendable {
    /// A list of values of the definition.
    case list = "a"
    /// A boolean.
    case flag = "b"
    /// A list of strings.
    case strings = "s"
}

/// One field of a definition.
package struct FieldSchema: Sendable {
    package let name: String
    package let type: FieldType
    package let isRequired: Bool
    /// The protobuf field number, or a chain of numbers where upstream's Go type embeds another (`Volume.emptyDir` is
    /// 2.2). Empty if the field has no protobuf form.
    package let protoPath: [UInt32]
    /// A constant default, as OpenAPI states it.
    package let defaultValue: JSON?
    package let enumValues: [String]
    /// How server-side apply merges the list; nil counts as atomic.
    package let listType: ListType?
    /// A map that is replaced whole by server-side apply.
    package let isAtomicMap: Bool
    /// Whether a strategic merge patch merges this list instead of replacing it.
    package let mergesPatch: Bool
    /// Whether the field has the patch strategy `retainKeys`.
    package let retainsKeys: Bool
    /// Whether a strategic merge patch replaces this object instead of merging into it.
    package let isReplacedByPatch: Bool
    /// The key by which a strategic merge patch merges this list of objects.
    package let mergeKey: String?
    /// Whether 0 or false means the same as absent, and is dropped.
    package let dropsZero: Bool
    /// Whether an empty string or list is significant, and is kept.
    package let keepsEmpty: Bool
    /// The value that Go serializes if the field is absent; nil if it omits the field. Such a field is never added or
    /// removed, so a write that leaves it empty does not own it.
    let valueWhenAbsent: JSON?
    /// The name of the element's Go type for error messages, if it is not a built-in type: `v1.Protocol`.
    package let goType: String?
}

/// One type definition, such as `PodSpec`.
package final class TypeSchema: Sendable {
    package let id: TypeID
    /// The full name: `io.k8s.api.core.v1.PodSpec`.
    package let name: String
    package let fields: [FieldSchema]
    /// The name in Go's messages: `PodSpec`.
    package let goName: String
    /// The Go type with its package: `v1.PodSpec`.
    package let goType: String
    private let indexByName: [String: Int]
    /// The fields by protobuf field number.
    package let wire: WireNode
    /// For each field, its position in an encoded message; nil for a field without a protobuf number.
    let wireRanks: [Int?]
    /// Whether server-side apply replaces the struct as a whole.
    let isAtomic: Bool
    /// The fields that Go serializes even if they are absent, with the values that they then have.
    let zeroFields: [JSONObject.Member]

    init(id: TypeID, name: String, fields: [FieldSchema]) {
        self.id = id
        self.name = name
        self.fields = fields
        let parts = name.split(separator: ".")
        goName = String(parts.last ?? "")
        goType = parts.suffix(2).joined(separator: ".")
        indexByName = Dictionary(fields.enumerated().map { ($1.name, $0) }, uniquingKeysWith: { first, _ in first })
        wire = WireNode(fields)
        let protobufOrder = fields.indices.filter { !fields[$0].protoPath.isEmpty }
            .sorted { fields[$0].protoPath.lexicographicallyPrecedes(fields[$1].protoPath) }
        wireRanks = fields.indices.map(protobufOrder.firstIndex)
        isAtomic = GoShapes.isAtomic(name, goType: goType)
        zeroFields = fields.compactMap { field in field.valueWhenAbsent.map { .init(key: field.name, value: $0) } }
    }

    package func field(_ name: String) -> FieldSchema? { indexByName[name].map { fields[$0] } }
    package func index(of name: String) -> Int? { indexByName[name] }
}

/// Maps the field numbers of a message to fields, or to embedded messages whose fields appear inline in JSON.
package struct WireNode: Sendable {
    package enum Target: Sendable {
        /// An index into `TypeSchema.fields`.
        case field(Int)
        case inline(WireNode)
    }

    package private(set) var targets: [UInt32: Target] = [:]

    init(_ fields: [FieldSchema]) {
        for (index, field) in fields.enumerated() where !field.protoPath.isEmpty { insert(field.protoPath[...], index) }
    }

    private init() {}

    private mutating func insert(_ path: ArraySlice<UInt32>, _ index: Int) {
        guard let number = path.first else { return }
        if path.count == 1 {
            targets[number] = .field(index)
            return
        }
        var child = WireNode()
        if case .inline(let existing) = targets[number] { child = existing }
        child.insert(path.dropFirst(), index)
        targets[number] = .inline(child)
    }
}

// Converts definitions of the schema table, with all definitions that they refer to, into OpenAPI v3 schemas. No I/O.
import API

struct OpenAPISchemas {
    private let schema: SchemaTable
    private var schemas: [String: JSON] = [:]
    /// Definitions that are referred to, but not converted yet.
    private var pending: [TypeSchema] = []
    /// The `x-kubernetes-group-version-kind` entries of each definition, by its name.
    private var kinds: [String: [GroupVersionKind]] = [:]

    private let customConverter: CustomSchemaConverter

    /// With `isV2`, custom resources are described in the form of OpenAPI v2.
    init(_ schema: SchemaTable, isV2: Bool = false) {
        self.schema = schema
        customConverter = CustomSchemaConverter(isV2: isV2)
    }

    /// Queues the definition with this name, such as `io.k8s.api.core.v1.Pod`, and records that it describes `kind`.
    mutating func add(_ definition: String, kind: GroupVersionKind) {
        kinds[definition, default: []].append(kind)
        if let type = schema.type(named: definition) { pending.append(type) }
    }

    /// Queues the definition of a kind, if the table has one.
    mutating func add(kind: GroupVersionKind) {
        guard let type = schema.type(of: kind) else { return }
        if !(kinds[type.name] ?? []).contains(kind) { kinds[type.name, default: []].append(kind) }
        pending.append(type)
    }

    /// Adds the schemas of a resource, of its subresources and of its list.
    mutating func add(_ resource: ResourceSchema) {
        add(resource.definition, kind: resource.kind)
        if let custom = resource.custom {
            if let type = schema.type(named: ObjectNormalizer.metadataType) { pending.append(type) }
            schemas[resource.definition] = customConverter.definition(custom, resource)
        }
        for subresource in resource.subresources { add(kind: subresource.kind) }
        addList(resource)
    }

    /// Adds the schema `<Kind>List`, which the table may not have as a definition of its own.
    mutating func addList(_ resource: ResourceSchema) {
        guard resource.verbs.contains("list") else { return }
        if let list = schema.type(named: resource.definition + "List") { pending.append(list) }
        if let meta = schema.type(named: "io.k8s.apimachinery.pkg.apis.meta.v1.ListMeta") { pending.append(meta) }
        schemas[resource.definition + "List"] = [
            "type": "object", "required": ["items"],
            "properties": [
                "apiVersion": ["type": "string"], "kind": ["type": "string"],
                "items": ["type": "array", "items": ["allOf": [Self.reference(resource.definition)], "default": [:]]],
                "metadata": [
                    "allOf": [Self.reference("io.k8s.apimachinery.pkg.apis.meta.v1.ListMeta")], "default": [:]
                ]
            ],
            "x-kubernetes-group-version-kind": [
                Self.groupVersionKind(GroupVersionKind(resource.group, resource.version, resource.listKind))
            ]
        ]
    }

    /// Adds all definitions to which the schemas refer.
    mutating func addReferencedDefinitions() {
        while let type = pending.popLast() {
            if schemas[type.name] != nil { continue }
            // A placeholder, so that a type that refers to itself is not queued again.
            schemas[type.name] = .null
            schemas[type.name] = define(type)
        }
        for (name, json) in Self.wellKnown where schemas[name] == nil { schemas[name] = json }
    }

    /// The schemas by name. Call `addReferencedDefinitions` first if they must be complete.
    var tree: JSON {
        .object(
            JSONObject(uniqueMembers: schemas.sorted { $0.key < $1.key }.map { .init(key: $0.key, value: $0.value) }))
    }

    private mutating func define(_ type: TypeSchema) -> JSON {
        var properties: [JSONObject.Member] = []
        for field in type.fields.sorted(by: { $0.name < $1.name }) {
            var value = property(field)
            if let text = FieldDescriptions.description(type, field.name) { value["description"] = .string(text) }
            properties.append(.init(key: field.name, value: value))
        }
        var json: JSON = ["type": "object"]
        json["description"] = FieldDescriptions.description(type).map { .string($0) }
        let required = type.fields.filter(\.isRequired).map(\.name).sorted()
        if !required.isEmpty { json["required"] = .array(required.map { .string($0) }) }
        if !properties.isEmpty { json["properties"] = .object(JSONObject(uniqueMembers: properties)) }
        if let kinds = kinds[type.name] {
            json["x-kubernetes-group-version-kind"] = .array(kinds.map(Self.groupVersionKind))
        }
        return json
    }

    private mutating func property(_ field: FieldSchema) -> JSON {
        var json = typeSchema(field.type)
        if let value = field.defaultValue { json["default"] = value }
        if !field.enumValues.isEmpty { json["enum"] = .array(field.enumValues.map { .string($0) }) }
        switch field.listType {
        case nil: break
        case .atomic: json["x-kubernetes-list-type"] = "atomic"
        case .set: json["x-kubernetes-list-type"] = "set"
        case .map(let keys):
            json["x-kubernetes-list-type"] = "map"
            json["x-kubernetes-list-map-keys"] = .array(keys.map { .string($0) })
        }
        if field.isAtomicMap { json["x-kubernetes-map-type"] = "atomic" }
        let strategies = [field.mergesPatch ? "merge" : nil, field.retainsKeys ? "retainKeys" : nil].compactMap { $0 }
        if !strategies.isEmpty {
            json["x-kubernetes-patch-strategy"] = .string(strategies.count == 2 ? "merge,retainKeys" : strategies[0])
        }
        if field.isReplacedByPatch { json["x-kubernetes-patch-strategy"] = "replace" }
        if let key = field.mergeKey { json["x-kubernetes-patch-merge-key"] = .string(key) }
        return json
    }

    private mutating func typeSchema(_ type: FieldType) -> JSON {
        switch type {
        case .string: return ["type": "string"]
        case .int32: return ["type": "integer", "format": "int32"]
        case .int64: return ["type": "integer", "format": "int64"]
        case .bool: return ["type": "boolean"]
        case .double: return ["type": "number", "format": "double"]
        case .bytes: return ["type": "string", "format": "byte"]
        case .quantity: return Self.allOfReference("io.k8s.apimachinery.pkg.api.resource.Quantity")
        case .intOrString: return Self.allOfReference("io.k8s.apimachinery.pkg.util.intstr.IntOrString")
        case .time: return Self.allOfReference("io.k8s.apimachinery.pkg.apis.meta.v1.Time")
        case .microTime: return Self.allOfReference("io.k8s.apimachinery.pkg.apis.meta.v1.MicroTime")
        // These types have no fixed list of fields, so they are described as any object.
        case .raw, .either, .structural, .open:
            return Self.allOfReference("io.k8s.apimachinery.pkg.runtime.RawExtension")
        case .list(let element): return ["type": "array", "items": typeSchema(element)]
        case .map(let element): return ["type": "object", "additionalProperties": typeSchema(element)]
        case .reference(let id):
            let target = schema.type(id)
            if schemas[target.name] == nil { pending.append(target) }
            return Self.allOfReference(target.name)
        }
    }

    private static func allOfReference(_ name: String) -> JSON { ["allOf": [reference(name)]] }
    static func reference(_ name: String) -> JSON { ["$ref": .string("#/components/schemas/\(name)")] }

    static func groupVersionKind(_ kind: GroupVersionKind) -> JSON {
        ["group": .string(kind.group), "kind": .string(kind.kind), "version": .string(kind.version)]
    }

    /// The schemas of types that the table treats as primitive. Every document gets them.
    static let wellKnown: [(String, JSON)] = [
        ("io.k8s.apimachinery.pkg.api.resource.Quantity", ["oneOf": [["type": "string"], ["type": "number"]]]),
        (
            "io.k8s.apimachinery.pkg.util.intstr.IntOrString",
            ["format": "int-or-string", "oneOf": [["type": "integer"], ["type": "string"]]]
        ),
        ("io.k8s.apimachinery.pkg.apis.meta.v1.Time", ["type": "string", "format": "date-time"]),
        ("io.k8s.apimachinery.pkg.apis.meta.v1.MicroTime", ["type": "string", "format": "date-time"]),
        ("io.k8s.apimachinery.pkg.runtime.RawExtension", ["type": "object"])
    ]
}

// Schema-aware operations for server-side apply: listing the fields that a configuration sets, comparing two objects,
// merging a configuration into a live object, and removing fields from it. Lists merge by their keys; atomic values are
// replaced whole. No I/O.

struct TypedFields {
    let table: SchemaTable

    /// How a value is merged: as a whole, or by field, map key, set element or list key.
    private enum Shape {
        case whole
        case structure(Members)
        case map(FieldType)
        /// A list of scalars with `listType: set`.
        case set
        /// A list with `listType: map`: the type of its elements and the names of their key fields.
        case keyed(FieldType, [String])
    }

    /// The members of a structure.
    private enum Members {
        case definition(TypeSchema)
        /// The schema of a custom resource. `metadata` is the ObjectMeta type if the struct is a resource, and
        /// otherwise nil.
        case schema(StructuralSchema, metadata: FieldType?)

        /// The type and schema of a member; nil if there is no such member.
        func member(_ name: String) -> (type: FieldType, field: FieldSchema?)? {
            switch self {
            case .definition(let schema): return schema.field(name).map { ($0.type, $0) }
            case .schema(let schema, let metadata):
                if let metadata, name == "metadata" { return (metadata, nil) }
                if metadata != nil, name == "apiVersion" || name == "kind" { return (.string, nil) }
                if let inner = schema.member(name) { return (.structural(inner, isResource: inner.isEmbedded), nil) }
                return schema.isOpen ? (.open, nil) : nil
            }
        }

        /// The name of the struct's Go type; empty for a custom resource.
        var owner: String {
            if case .definition(let schema) = self { schema.goName } else { "" }
        }
    }

    /// Types that are always replaced as a whole.
    private static let atomicTypes: Set<String> = [
        "ConfigMapKeySelector", "EndpointAddress", "EndpointPort", "LabelSelector", "LocalObjectReference",
        "NodeSelector",
        "NodeSelectorTerm", "ObjectFieldSelector", "ObjectReference", "ResourceFieldSelector", "RoleRef",
        "ScopeSelector", "SecretKeySelector", "SecretReference", "Subject", "TopologySelectorTerm",
        "TypedLocalObjectReference"
    ]

    private func shape(_ type: FieldType, _ field: FieldSchema?) -> Shape {
        switch type {
        case .reference(let id):
            let schema = table.type(id)
            return Self.atomicTypes.contains(schema.goName) || schema.fields.isEmpty
                ? .whole : .structure(.definition(schema))
        case .structural(let schema, let isResource): return shape(schema, isResource: isResource)
        case .open: return .map(.open)
        case .map(let element): return field?.isAtomicMap == true ? .whole : .map(element)
        case .list(let element):
            switch field?.listType {
            case .set: return .set
            case .map(let keys): return .keyed(element, keys)
            default: return .whole
            }
        default: return .whole
        }
    }

    private func shape(_ schema: StructuralSchema, isResource: Bool) -> Shape {
        if schema.isAtomicMap { return .whole }
        if let items = schema.items {
            switch schema.listType {
            case .set: return .set
            case .map(let keys): return .keyed(.structural(items, isResource: items.isEmbedded), keys)
            default: return .whole
            }
        }
        let metadata =
            isResource ? table.type(named: ObjectNormalizer.metadataType).map { FieldType.reference($0.id) } : nil
        if metadata != nil || !schema.properties.isEmpty { return .structure(.schema(schema, metadata: metadata)) }
        if case .schema(let inner) = schema.extra { return .map(.structural(inner, isResource: inner.isEmbedded)) }
        return schema.type == "object" || schema.isOpen ? .map(.open) : .whole
    }

    /// Returns the `k:{...}` path step for an element of a keyed list. A key field that the element omits gets its
    /// default.
    private func step(_ item: JSON, _ element: FieldType, _ keys: [String]) -> String {
        func filling(_ key: String) -> JSON? {
            switch element {
            case .reference(let id): table.type(id).field(key)?.defaultValue
            case .structural(let schema, _): schema.properties[key]?.defaultValue
            default: nil
            }
        }
        let members = keys.sorted().compactMap { key -> JSONObject.Member? in
            (item[key] ?? filling(key)).map { .init(key: key, value: $0) }
        }
        return "k:" + JSON.object(JSONObject(uniqueMembers: members)).text
    }
}

// Listing and comparing fields.
extension TypedFields {
    /// The field paths that `value` sets. With `containers`, non-empty structs, maps and lists are included themselves,
    /// as they are when an ordinary write adds them.
    func fields(_ value: JSON, _ type: FieldType, _ field: FieldSchema?, containers: Bool) -> FieldSet {
        var result = FieldSet()
        switch (shape(type, field), value) {
        case (.structure(let schema), .object(let object)) where !object.isEmpty:
            result.isMember = containers
            for member in object {
                guard let (type, field) = schema.member(member.key) else { continue }
                result.add(fields(member.value, type, field, containers: containers), at: "f:\(member.key)")
            }
        case (.map(let element), .object(let object)) where !object.isEmpty:
            result.isMember = containers
            for member in object {
                let below = fields(member.value, element, nil, containers: containers)
                result.add(below.union(.leaf), at: "f:\(member.key)")
            }
        case (.set, .array(let values)):
            result.isMember = containers
            for item in values { result.add(.leaf, at: "v:\(item.text)") }
        case (.keyed(let element, let keys), .array(let values)):
            result.isMember = containers
            for item in values {
                let below = fields(item, element, nil, containers: containers)
                result.add(below.union(.leaf), at: step(item, element, keys))
            }
        default: return .leaf
        }
        return result
    }

    /// Describes list elements with duplicate keys, in upstream's words: `.spec.ports: duplicate entries for key
    /// [port=80]`.
    func duplicates(_ value: JSON, _ type: FieldType, _ field: FieldSchema?, at way: [String] = []) -> [String] {
        guard let parts = parts(value, type, field) else { return [] }
        var found: [String] = []
        if case .array = value {
            var seen: Set<String> = []
            for part in parts where !seen.insert(part.step).inserted && found.count < Self.duplicatesMax {
                let place = way.map(FieldSet.text).joined()
                found.append("\(place): duplicate entries for key \(FieldSet.text(of: part.step))")
            }
        }
        for part in parts where found.count < Self.duplicatesMax {
            switch part.value {
            case .array, .object: found += duplicates(part.value, part.type, part.field, at: way + [part.step])
            default: break
            }
        }
        return found
    }

    /// The maximum number of duplicates that are reported.
    private static let duplicatesMax = 100

    /// The paths of the lists and structs that can only be replaced as a whole.
    func atomics(_ value: JSON, _ type: FieldType, _ field: FieldSchema?, at way: [String] = []) -> [String] {
        switch value {
        case .array, .object: break
        default: return []
        }
        guard let parts = parts(value, type, field) else { return [way.map(FieldSet.text).joined()] }
        return parts.flatMap { atomics($0.value, $0.type, $0.field, at: way + [$0.step]) }
    }

    /// The field paths that were added, changed and removed.
    struct Difference {
        var added = FieldSet()
        var modified = FieldSet()
        var removed = FieldSet()

        mutating func add(_ other: Difference, at step: String) {
            added.add(other.added, at: step)
            modified.add(other.modified, at: step)
            removed.add(other.removed, at: step)
        }
    }

    func difference(_ old: JSON?, _ new: JSON?, _ type: FieldType, _ field: FieldSchema?) -> Difference {
        var result = Difference()
        switch (old ?? .null, new ?? .null) {
        case (.null, .null): break
        case (.null, let new): result.added = fields(new, type, field, containers: true)
        case (let old, .null): result.removed = fields(old, type, field, containers: true)
        case (let old, let new):
            let before = parts(old, type, field)
            let after = parts(new, type, field)
            guard let before, let after else {
                if old != new { result.modified = .leaf }
                return result
            }
            let earlier = Dictionary(before.map { ($0.step, $0) }, uniquingKeysWith: { first, _ in first })
            let later = Dictionary(after.map { ($0.step, $0) }, uniquingKeysWith: { first, _ in first })
            for part in before {
                let new = later[part.step]?.value ?? part.zero
                result.add(difference(part.value, new, part.type, part.field, of: part), at: part.step)
            }
            for part in after where earlier[part.step] == nil {
                result.add(difference(part.zero, part.value, part.type, part.field, of: part), at: part.step)
            }
        }
        return result
    }

    /// The difference within one part. An element of a list or map that was added or removed also counts itself.
    private func difference(
        _ old: JSON?, _ new: JSON?, _ type: FieldType, _ field: FieldSchema?, of part: Part
    ) -> Difference {
        var found = difference(old, new, type, field)
        if part.isElement && old == nil { found.added.isMember = true }
        if part.isElement && new == nil { found.removed.isMember = true }
        return found
    }

    /// One child of a value: a struct's field, a map's entry or a list's element, with its FieldsV1 path step.
    private struct Part {
        var step: String
        var value: JSON
        var type: FieldType
        var field: FieldSchema?
        /// False for a field of a struct, true for a map entry or list element.
        var isElement = true
        /// The name of the type that this field belongs to.
        var owner = ""

        /// The empty value that stands in for this field when it is absent, if upstream's Go type always has the field
        /// (see `AlwaysThere`). Such a field is never reported as added or removed itself.
        var zero: JSON? {
            guard let field, AlwaysThere.contains(field.name, of: owner) else { return nil }
            if case .array = value { return [] }
            return [:]
        }
    }

    /// The children that are compared one by one; nil if the value is compared as a whole.
    private func parts(_ value: JSON, _ type: FieldType, _ field: FieldSchema?) -> [Part]? {
        switch (shape(type, field), value) {
        case (.structure(let schema), .object(let object)):
            return object.compactMap { member in
                schema.member(member.key).map {
                    Part(
                        step: "f:\(member.key)", value: member.value, type: $0.type, field: $0.field, isElement: false,
                        owner: schema.owner)
                }
            }
        case (.map(let element), .object(let object)):
            return object.map { Part(step: "f:\($0.key)", value: $0.value, type: element) }
        case (.set, .array(let values)):
            return values.map { Part(step: "v:\($0.text)", value: $0, type: .string) }
        case (.keyed(let element, let keys), .array(let values)):
            return values.map { Part(step: step($0, element, keys), value: $0, type: element) }
        default: return nil
        }
    }
}

// Changing objects.
extension TypedFields {
    /// Merges the configuration into the live value.
    func merged(_ live: JSON?, _ config: JSON, _ type: FieldType, _ field: FieldSchema?) -> JSON {
        switch (shape(type, field), live, config) {
        case (.structure(let schema), .object(let object)?, .object(let wanted)):
            var result = MemberTable(object)
            for member in wanted {
                guard let (type, field) = schema.member(member.key) else { continue }
                result[member.key] = merged(result[member.key], member.value, type, field)
            }
            return .object(result.object)
        case (.map(let element), .object(let object)?, .object(let wanted)):
            var result = MemberTable(object)
            for member in wanted {
                result[member.key] = merged(result[member.key], member.value, element, nil)
            }
            return .object(result.object)
        case (.set, .array(let values)?, .array(let wanted)):
            let places = ValuePlaces(values)
            return .array(values + wanted.filter { !places.contains($0) })
        case (.keyed(let element, let keys), .array(var values)?, .array(let wanted)):
            let steps = Dictionary(
                values.enumerated().map { (step($1, element, keys), $0) }, uniquingKeysWith: { first, _ in first })
            for item in wanted {
                if let place = steps[step(item, element, keys)] {
                    values[place] = merged(values[place], item, element, nil)
                } else {
                    values.append(item)
                }
            }
            return .array(values)
        default: return config
        }
    }

    /// The value without the paths in `gone`, except those in `kept`; nil if nothing is left of it.
    func removing(
        _ gone: FieldSet, keeping kept: FieldSet?, from value: JSON, _ type: FieldType, _ field: FieldSchema?
    ) -> JSON? {
        if gone.isMember && kept == nil { return nil }
        guard !gone.children.isEmpty, let parts = parts(value, type, field) else { return value }
        var left: [(Part, JSON)] = []
        for part in parts {
            guard let below = gone[part.step] else {
                left.append((part, part.value))
                continue
            }
            let rest = removing(below, keeping: kept?[part.step], from: part.value, part.type, part.field)
            if let rest { left.append((part, rest)) }
        }
        if case .array = value { return .array(left.map(\.1)) }
        return .object(
            JSONObject(uniqueMembers: left.map { .init(key: String($0.0.step.dropFirst(2)), value: $0.1) }))
    }
}

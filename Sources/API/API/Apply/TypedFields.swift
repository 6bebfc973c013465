// Schema-aware operations for server-side apply: listing the fields that a configuration sets, comparing two objects,
// merging a configuration into a live object, and removing fields from it. Lists merge by their keys; atomic values are
// replaced whole. No I/O.
//
// Most functions take a value with its `FieldType` and the `FieldSchema` of the field that holds it, which says how a
// list or map merges. The latter is nil for a whole object, for elements and inside custom resources.

struct TypedFields {
    let table: SchemaTable

    /// How a value is merged: as a whole, or by field, map key, set element or list key.
    private enum MergeStrategy {
        case atomic
        case structure(StructSchema)
        case map(FieldType)
        /// A list of scalars with `listType: set`.
        case set
        /// A list with `listType: map`: the type of its elements and the names of their key fields.
        case keyed(FieldType, [String])
    }

    /// The schema of a struct: a built-in type definition, or a part of a custom resource.
    private enum StructSchema {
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
                if let nestedSchema = schema.member(name) {
                    return (.structural(nestedSchema, isResource: nestedSchema.isEmbeddedResource), nil)
                }
                return schema.preservesUnknownFields ? (.open, nil) : nil
            }
        }

        /// The name of the struct's Go type; empty for a custom resource.
        var goTypeName: String {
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

    /// `.reference` is a built-in struct, `.structural` a value that a CRD's schema describes, and `.open` JSON without
    /// a schema, whose members have separate owners.
    private func mergeStrategy(_ type: FieldType, _ field: FieldSchema?) -> MergeStrategy {
        switch type {
        case .reference(let id):
            let schema = table.type(id)
            return Self.atomicTypes.contains(schema.goName) || schema.fields.isEmpty
                ? .atomic : .structure(.definition(schema))
        case .structural(let schema, let isResource): return mergeStrategy(schema, isResource: isResource)
        case .open: return .map(.open)
        case .map(let element): return field?.isAtomicMap == true ? .atomic : .map(element)
        case .list(let element):
            switch field?.listType {
            case .set: return .set
            case .map(let keys): return .keyed(element, keys)
            default: return .atomic
            }
        default: return .atomic
        }
    }

    private func mergeStrategy(_ schema: StructuralSchema, isResource: Bool) -> MergeStrategy {
        if schema.isAtomicMap { return .atomic }
        if let items = schema.items {
            switch schema.listType {
            case .set: return .set
            case .map(let keys): return .keyed(.structural(items, isResource: items.isEmbeddedResource), keys)
            default: return .atomic
            }
        }
        let metadata =
            isResource ? table.type(named: ObjectNormalizer.metadataType).map { FieldType.reference($0.id) } : nil
        if metadata != nil || !schema.properties.isEmpty { return .structure(.schema(schema, metadata: metadata)) }
        if case .schema(let nestedSchema) = schema.additionalProperties {
            return .map(.structural(nestedSchema, isResource: nestedSchema.isEmbeddedResource))
        }
        return schema.type == "object" || schema.preservesUnknownFields ? .map(.open) : .atomic
    }

    /// Returns the `k:{...}` path step for an element of a keyed list. A key field that the element omits gets its
    /// default.
    private func keyStep(_ item: JSON, _ element: FieldType, _ keys: [String]) -> String {
        func keyDefault(_ key: String) -> JSON? {
            switch element {
            case .reference(let id): table.type(id).field(key)?.defaultValue
            case .structural(let schema, _): schema.properties[key]?.defaultValue
            default: nil
            }
        }
        let members = keys.sorted().compactMap { key -> JSONObject.Member? in
            (item[key] ?? keyDefault(key)).map { .init(key: key, value: $0) }
        }
        return "k:" + JSON.object(JSONObject(uniqueMembers: members)).text
    }
}

// Listing and comparing fields.
extension TypedFields {
    /// The field paths that `value` sets. With `includingContainers`, non-empty structs, maps and lists are included
    /// themselves, as they are when an ordinary write adds them.
    func fieldSet(_ value: JSON, _ type: FieldType, _ field: FieldSchema?, includingContainers: Bool) -> FieldSet {
        var result = FieldSet()
        switch (mergeStrategy(type, field), value) {
        case (.structure(let schema), .object(let object)) where !object.isEmpty:
            result.isMember = includingContainers
            for member in object {
                guard let (type, field) = schema.member(member.key) else { continue }
                result.add(
                    fieldSet(member.value, type, field, includingContainers: includingContainers), at: "f:\(member.key)"
                )
            }
        case (.map(let element), .object(let object)) where !object.isEmpty:
            result.isMember = includingContainers
            for member in object {
                let nested = fieldSet(member.value, element, nil, includingContainers: includingContainers)
                // The union with `.leaf` puts the entry itself into the set, and not only the paths below it.
                result.add(nested.union(.leaf), at: "f:\(member.key)")
            }
        case (.set, .array(let values)):
            result.isMember = includingContainers
            for item in values { result.add(.leaf, at: "v:\(item.text)") }
        case (.keyed(let element, let keys), .array(let values)):
            result.isMember = includingContainers
            for item in values {
                let nested = fieldSet(item, element, nil, includingContainers: includingContainers)
                result.add(nested.union(.leaf), at: keyStep(item, element, keys))
            }
        default: return .leaf
        }
        return result
    }

    /// The atomic fields of built-in types that a configuration sets to null or to an empty value, such as
    /// `paused: false` or `args: []`. The type check drops these, so a merge alone would leave the live value.
    func clearedFields(_ config: JSON, _ type: FieldType, _ field: FieldSchema?) -> FieldSet {
        if let field, case .atomic = mergeStrategy(type, field) {
            return FieldSet(isMember: config.isNull || TypeCheck.isOmittedAsEmpty(config, field))
        }
        var result = FieldSet()
        for child in children(config, type, field) ?? [] {
            result.add(clearedFields(child.value, child.type, child.field), at: child.step)
        }
        return result
    }

    /// Describes list elements with duplicate keys, in upstream's words: `.spec.ports: duplicate entries for key
    /// [port=80]`.
    func duplicateKeyErrors(
        _ value: JSON, _ type: FieldType, _ field: FieldSchema?, at parentSteps: [String] = []
    ) -> [String] {
        guard let childValues = children(value, type, field) else { return [] }
        var errors: [String] = []
        if case .array = value {
            var seen: Set<String> = []
            for child in childValues where !seen.insert(child.step).inserted && errors.count < Self.duplicatesMax {
                let path = parentSteps.map(FieldSet.text).joined()
                errors.append("\(path): duplicate entries for key \(FieldSet.text(of: child.step))")
            }
        }
        for child in childValues where errors.count < Self.duplicatesMax {
            switch child.value {
            case .array, .object:
                errors += duplicateKeyErrors(child.value, child.type, child.field, at: parentSteps + [child.step])
            default: break
            }
        }
        return errors
    }

    /// The maximum number of duplicates that are reported.
    private static let duplicatesMax = 100

    /// The paths of the lists and structs that can only be replaced as a whole.
    func atomicPaths(_ value: JSON, _ type: FieldType, _ field: FieldSchema?, at parentSteps: [String] = []) -> [String]
    {
        switch value {
        case .array, .object: break
        default: return []
        }
        guard let childValues = children(value, type, field) else { return [parentSteps.map(FieldSet.text).joined()] }
        return childValues.flatMap { atomicPaths($0.value, $0.type, $0.field, at: parentSteps + [$0.step]) }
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

    /// Compares two versions of a value. An absent value and null are the same.
    func difference(_ old: JSON?, _ new: JSON?, _ type: FieldType, _ field: FieldSchema?) -> Difference {
        var result = Difference()
        switch (old ?? .null, new ?? .null) {
        case (.null, .null): break
        case (.null, let new): result.added = fieldSet(new, type, field, includingContainers: true)
        case (let old, .null): result.removed = fieldSet(old, type, field, includingContainers: true)
        case (let old, let new):
            let oldChildren = children(old, type, field)
            let newChildren = children(new, type, field)
            guard let oldChildren, let newChildren else {
                if old != new { result.modified = .leaf }
                return result
            }
            let oldByStep = Dictionary(oldChildren.map { ($0.step, $0) }, uniquingKeysWith: { first, _ in first })
            let newByStep = Dictionary(newChildren.map { ($0.step, $0) }, uniquingKeysWith: { first, _ in first })
            for child in oldChildren {
                let new = newByStep[child.step]?.value ?? child.valueWhenAbsent
                result.add(difference(child.value, new, child.type, child.field, of: child), at: child.step)
            }
            for child in newChildren where oldByStep[child.step] == nil {
                result.add(
                    difference(child.valueWhenAbsent, child.value, child.type, child.field, of: child), at: child.step)
            }
        }
        return result
    }

    /// The difference within one child. An element of a list or map that was added or removed also counts itself.
    private func difference(
        _ old: JSON?, _ new: JSON?, _ type: FieldType, _ field: FieldSchema?, of child: Child
    ) -> Difference {
        var result = difference(old, new, type, field)
        if child.isElement && old == nil { result.added.isMember = true }
        if child.isElement && new == nil { result.removed.isMember = true }
        return result
    }

    /// One child of a value: a struct's field, a map's entry or a list's element, with its FieldsV1 path step.
    private struct Child {
        var step: String
        var value: JSON
        var type: FieldType
        var field: FieldSchema?
        /// False for a field of a struct, true for a map entry or list element.
        var isElement = true
        /// The name of the type that this field belongs to.
        var goTypeName = ""

        /// The empty value that stands in for this field when it is absent, if upstream's Go type always has the field
        /// (see `AlwaysPresentFields`). Such a field is never reported as added or removed itself.
        var valueWhenAbsent: JSON? {
            guard let field, AlwaysPresentFields.contains(field.name, of: goTypeName) else { return nil }
            if case .array = value { return [] }
            return [:]
        }
    }

    /// The children that are compared one by one; nil if the value is compared as a whole.
    private func children(_ value: JSON, _ type: FieldType, _ field: FieldSchema?) -> [Child]? {
        switch (mergeStrategy(type, field), value) {
        case (.structure(let schema), .object(let object)):
            return object.compactMap { member in
                schema.member(member.key).map {
                    Child(
                        step: "f:\(member.key)", value: member.value, type: $0.type, field: $0.field, isElement: false,
                        goTypeName: schema.goTypeName)
                }
            }
        case (.map(let element), .object(let object)):
            return object.map { Child(step: "f:\($0.key)", value: $0.value, type: element) }
        case (.set, .array(let values)):
            // `.string` stands for any atomic element here.
            return values.map { Child(step: "v:\($0.text)", value: $0, type: .string) }
        case (.keyed(let element, let keys), .array(let values)):
            return values.map { Child(step: keyStep($0, element, keys), value: $0, type: element) }
        default: return nil
        }
    }
}

// Changing objects.
extension TypedFields {
    /// Merges the configuration into the live value.
    func merged(_ live: JSON?, _ config: JSON, _ type: FieldType, _ field: FieldSchema?) -> JSON {
        switch (mergeStrategy(type, field), live, config) {
        case (.structure(let schema), .object(let object)?, .object(let desired)):
            var result = MemberTable(object)
            for member in desired {
                guard let (type, field) = schema.member(member.key) else { continue }
                result[member.key] = merged(result[member.key], member.value, type, field)
            }
            return .object(result.object)
        case (.map(let element), .object(let object)?, .object(let desired)):
            var result = MemberTable(object)
            for member in desired {
                result[member.key] = merged(result[member.key], member.value, element, nil)
            }
            return .object(result.object)
        case (.set, .array(let values)?, .array(let desired)):
            let existing = ValueIndex(values)
            return .array(values + desired.filter { !existing.contains($0) })
        case (.keyed(let element, let keys), .array(var values)?, .array(let desired)):
            let indexByStep = Dictionary(
                values.enumerated().map { (keyStep($1, element, keys), $0) }, uniquingKeysWith: { first, _ in first })
            for item in desired {
                if let index = indexByStep[keyStep(item, element, keys)] {
                    values[index] = merged(values[index], item, element, nil)
                } else {
                    values.append(item)
                }
            }
            return .array(values)
        default: return config
        }
    }

    /// The value without the paths in `dropped`, except those in `kept`; nil if nothing is left of it.
    func removing(
        _ dropped: FieldSet, keeping kept: FieldSet?, from value: JSON, _ type: FieldType, _ field: FieldSchema?
    ) -> JSON? {
        // `isMember` means that this path itself is dropped. A nil `kept` means that nothing at or below it is kept.
        if dropped.isMember && kept == nil { return nil }
        guard !dropped.children.isEmpty, let childValues = children(value, type, field) else { return value }
        var remaining: [(step: String, value: JSON)] = []
        for child in childValues {
            guard let nested = dropped[child.step] else {
                remaining.append((child.step, child.value))
                continue
            }
            let rest = removing(nested, keeping: kept?[child.step], from: child.value, child.type, child.field)
            if let rest { remaining.append((child.step, rest)) }
        }
        if case .array = value { return .array(remaining.map { $0.value }) }
        // The step of a member is its key with the prefix `f:`.
        let members = remaining.map { JSONObject.Member(key: String($0.step.dropFirst(2)), value: $0.value) }
        return .object(JSONObject(uniqueMembers: members))
    }
}

// Reads a schema as server-side apply does: which values are owned as a whole, and which by field, map key, set element
// or list key. The extensions list, compare, merge and prune objects along these shapes. No I/O.

struct TypedFields {
    let table: SchemaTable
    /// Whether values that are owned as a whole have children too. Only checks of a configuration need them.
    var entersAtomicValues: Bool = false

    /// How one value of an object is owned and merged.
    struct Shape {
        var form: Form
        /// The number of steps from the root.
        var depth = 0
        /// Whether a custom resource's schema refuses a null here.
        var refusesNull: Bool = false
    }

    enum Form {
        case atomic
        case object(Members)
        case list(Elements)
    }

    enum Members {
        case builtIn(TypeSchema)
        /// A part of a custom resource. A resource has `apiVersion`, `kind` and `metadata` besides its schema.
        case custom(StructuralSchema, isResource: Bool)
        /// Any keys, with values of one type. `.open` is JSON without a schema.
        case map(FieldType)
    }

    enum Elements {
        case set
        case keyed(FieldType, keys: [String])
        /// The elements of an atomic list, with `entersAtomicValues`.
        case indexed(FieldType)

        var isIndexed: Bool { if case .indexed = self { true } else { false } }
    }

    /// Deeper values are owned as a whole. `managedFields` nests four levels deeper than its object, and must stay
    /// within the limits of the parsers that read it.
    private static let depthMax = 100

    /// The shape of a whole object. A kind without a schema is open.
    func shape(of kind: GroupVersionKind) -> Shape {
        if let custom = table.resource(kind: kind)?.custom {
            return Shape(form: .object(.custom(custom.schema, isResource: true)))
        }
        return Shape(form: .object(table.type(of: kind).map { .builtIn($0) } ?? .map(.open)))
    }

    /// The shape of a member, and whether the schema names it. An entry of a map is owned itself, like a list's
    /// element; a named field is owned through the paths below it.
    func member(_ name: String, of members: Members, in parent: Shape) -> (shape: Shape, isNamed: Bool) {
        switch members {
        case .builtIn(let type):
            guard let index = type.index(of: name) else { return (child(.atomic, of: parent), false) }
            return (child(form(type.fields[index]), of: parent), true)
        case .map(let element): return (child(form(element), of: parent), false)
        case .custom(let schema, let isResource):
            if isResource, name == "metadata", let metadata = table.type(named: ObjectNormalizer.metadataType) {
                return (child(.object(.builtIn(metadata)), of: parent), true)
            }
            if let property = schema.properties[name] { return (child(property, of: parent), true) }
            if case .schema(let entry) = schema.additionalProperties { return (child(entry, of: parent), false) }
            return (child(form(.open), of: parent), false)
        }
    }

    func element(_ elements: Elements, in parent: Shape) -> Shape {
        switch elements {
        case .set: child(.atomic, of: parent)
        case .keyed(let element, _), .indexed(let element): child(form(element), of: parent)
        }
    }

    private func child(_ schema: StructuralSchema, of parent: Shape) -> Shape {
        var shape: Shape = child(form(schema), of: parent)
        shape.refusesNull = schema.refusesNull
        return shape
    }

    private func child(_ form: Form, of parent: Shape) -> Shape {
        Shape(form: parent.depth < Self.depthMax ? form : .atomic, depth: parent.depth + 1)
    }

    private func form(_ field: FieldSchema) -> Form {
        switch field.type {
        case .map(let element): return field.isAtomicMap && !entersAtomicValues ? .atomic : .object(.map(element))
        case .list(let element): return form(field.listType, of: element)
        case .reference(let id) where GoShapes.isGranular(field): return .object(.builtIn(table.type(id)))
        default: return form(field.type)
        }
    }

    private func form(_ type: FieldType) -> Form {
        switch type {
        case .reference(let id):
            let schema = table.type(id)
            return schema.isAtomic && !entersAtomicValues ? .atomic : .object(.builtIn(schema))
        case .structural(let schema, _): return form(schema)
        case .open: return .object(.map(.open))
        case .map(let element): return .object(.map(element))
        default: return .atomic
        }
    }

    private func form(_ schema: StructuralSchema) -> Form {
        if let items = schema.items {
            return form(schema.listType, of: .structural(items, isResource: items.isEmbeddedResource))
        }
        if schema.isAtomicMap && !entersAtomicValues { return .atomic }
        guard schema.type == "object" || schema.preservesUnknownFields else { return .atomic }
        return .object(.custom(schema, isResource: schema.isEmbeddedResource))
    }

    private func form(_ listType: ListType?, of element: FieldType) -> Form {
        switch listType {
        case .set: .list(.set)
        case .map(let keys): .list(.keyed(element, keys: keys))
        default: entersAtomicValues ? .list(.indexed(element)) : .atomic
        }
    }

    /// The step of a list's element. A key field that the element omits gets its default.
    func step(of item: JSON, _ elements: Elements) -> String {
        guard case .keyed(let element, let keys) = elements else { return "v:" + item.sorted.text }
        var text = Array("k:{".utf8)
        text.reserveCapacity(64)
        for key in keys.count > 1 ? keys.sorted() : keys {
            guard let value = item[key] ?? keyDefault(key, of: element) else { continue }
            if text.count > 3 { text.append(UInt8(ascii: ",")) }
            JSONWriter.write(key, into: &text)
            text.append(UInt8(ascii: ":"))
            value.write(into: &text)
        }
        text.append(UInt8(ascii: "}"))
        return String(decoding: text, as: UTF8.self)
    }

    /// The step of an element that has none of its key fields.
    static let keylessStep = "k:{}"

    private func keyDefault(_ key: String, of element: FieldType) -> JSON? {
        switch element {
        case .reference(let id):
            let type = table.type(id)
            guard let field = type.field(key) else { return nil }
            if type.goName == "LocalObjectReference" { return "" }
            return field.defaultValue ?? field.valueWhenAbsent
        case .structural(let schema, _): return schema.properties[key]?.defaultValue
        default: return nil
        }
    }

    /// A field, a map's entry or a list's element.
    struct Child {
        var step: String
        var value: JSON
        var shape: Shape
    }

    /// The children that have separate owners; nil if the value is owned as a whole.
    func children(_ value: JSON, _ shape: Shape) -> [Child]? {
        switch (shape.form, value) {
        case (.object(let members), .object(let object)):
            return object.members.map {
                Child(step: "f:" + $0.key, value: $0.value, shape: member($0.key, of: members, in: shape).shape)
            }
        case (.list(let elements), .array(let items)):
            let shape = element(elements, in: shape)
            return items.enumerated().map { index, item in
                Child(step: elements.isIndexed ? "i:\(index)" : step(of: item, elements), value: item, shape: shape)
            }
        default: return nil
        }
    }
}

// The checks of custom resources that follow from the `x-kubernetes-*` extensions of their schema: elements of sets and
// keyed lists are unique, embedded resources have a kind and valid metadata, and the validation rules hold.

package struct StructureCheck {
    package private(set) var causes: [StatusCause] = []
    /// The cost limit for all rules of one object, in upstream's units.
    package static let rulesCostMax: UInt64 = 10_000_000
    private var budget = Self.rulesCostMax

    package init() {}

    private static func path(_ path: String, _ name: String) -> String { path.isEmpty ? name : "\(path).\(name)" }

    private mutating func fail(_ reason: String, _ message: String, at path: String) {
        if causes.count >= ValueCheck.causesMax { return }
        causes.append(
            StatusCause(reason: "FieldValue\(reason)", message: message, field: path.isEmpty ? "<nil>" : path))
    }

    /// Calls `body` for each part of a value that has its own schema.
    private static func eachPart(
        _ value: JSON, _ schema: StructuralSchema, _ path: String,
        _ body: (_ part: JSON, _ schema: StructuralSchema, _ path: String, _ step: String) -> Void
    ) {
        switch value {
        case .array(let values):
            guard let items = schema.items else { return }
            for (index, item) in values.enumerated() { body(item, items, "\(path)[\(index)]", "\(index)") }
        case .object(let object):
            for member in object.members.sorted(by: { $0.key < $1.key }) {
                if let property = schema.properties[member.key] {
                    body(member.value, property, Self.path(path, member.key), member.key)
                } else if let inner = schema.member(member.key) {
                    body(member.value, inner, "\(path)[\(member.key)]", member.key)
                }
            }
        default: break
        }
    }
}

// Sets and keyed lists.
extension StructureCheck {
    /// Reports duplicate elements in all lists with `x-kubernetes-list-type` `set` or `map`.
    package mutating func lists(_ value: JSON, _ schema: StructuralSchema, at path: String = "") {
        if case .array(let values) = value { uniqueness(values, schema, path) }
        var inner = self
        Self.eachPart(value, schema, path) { part, schema, path, _ in inner.lists(part, schema, at: path) }
        self = inner
    }

    private mutating func uniqueness(_ values: [JSON], _ schema: StructuralSchema, _ path: String) {
        var seen: [JSON: Int] = [:]
        let isKeyed: Bool
        switch schema.listType {
        case .set: isKeyed = false
        case .map: isKeyed = true
        default: return
        }
        if isKeyed, let wrong = values.firstIndex(where: { !$0.isNull && $0.object == nil }) {
            let shown = values[wrong].messageText
            return fail(
                "Invalid", "Invalid value: \(shown): must be an object for an array of list-type map",
                at: "\(path)[\(wrong)]")
        }
        for (index, item) in values.enumerated() {
            let key = isKeyed ? ValueCheck.key(item, schema) : item
            seen[key, default: 0] += 1
            // Each duplicate is reported once.
            if seen[key] == 2 { fail("Duplicate", "Duplicate value: \(key.messageText)", at: "\(path)[\(index)]") }
        }
    }
}

// Embedded resources.
extension StructureCheck {
    /// Checks `apiVersion` and `kind` of all embedded resources, and calls `metadata` to validate their metadata.
    package mutating func embedded(
        _ value: JSON, _ schema: StructuralSchema, at path: String = "", _ metadata: (JSON, String) -> [StatusCause]
    ) {
        if schema.isEmbedded, case .object = value { resource(value, path, metadata) }
        var inner = self
        Self.eachPart(value, schema, path) { part, schema, path, _ in
            inner.embedded(part, schema, at: path, metadata)
        }
        self = inner
    }

    private mutating func resource(_ value: JSON, _ path: String, _ metadata: (JSON, String) -> [StatusCause]) {
        for name in ["apiVersion", "kind"] {
            let place = Self.path(path, name)
            switch value[name] {
            case nil: fail("Required", "Required value", at: place)
            case .string(let text)?:
                if text.isEmpty {
                    fail("Invalid", "Invalid value: \"\": must not be empty", at: place)
                } else if name == "kind", let problem = Names.dns1035Label(text.lowercased()).first {
                    let detail = "may have mixed case, but should otherwise match: \(problem)"
                    fail("Invalid", "Invalid value: \(Go.quote(text)): \(detail)", at: place)
                }
            case let other?: fail("Invalid", "Invalid value: \(other.messageText): must be a string", at: place)
            }
        }
        if value["metadata"] != nil { causes += metadata(value, Self.path(path, "metadata")) }
    }
}

// Validation rules.
extension StructureCheck {
    /// Evaluates the validation rules on a value and its children. `old` is the matching value before an update, if
    /// there is one. `isInside` is true below a value that the update leaves unchanged. Unchanged values may violate
    /// rules (validation ratcheting), so that existing objects can still be updated after a rule is added.
    package mutating func rules(
        _ value: JSON, _ schema: StructuralSchema, old: JSON?, isInside: Bool = false, at path: String = ""
    ) {
        guard schema.hasRules, !value.isNull, causes.count < ValueCheck.causesMax else { return }
        let isUnchanged = isInside || old == value
        if let rules = schema.rules {
            for cause in rules.check(value, old: old, isUnchanged: isUnchanged, at: path, budget: &budget) {
                causes.append(cause)
            }
        }
        if budget == 0 { return }
        let earlier = Earlier(old, schema)
        var inner = self
        Self.eachPart(value, schema, path) { part, schema, path, step in
            if inner.budget == 0 { return }
            inner.rules(part, schema, old: earlier.part(part, step), isInside: isUnchanged, at: path)
        }
        self = inner
    }

    /// Finds the old value that corresponds to a child of the new value. Only members of objects and elements of keyed
    /// lists have one.
    private struct Earlier {
        private let members: MemberIndex
        private let elements: [JSON: JSON]
        private let schema: StructuralSchema

        init(_ old: JSON?, _ schema: StructuralSchema) {
            self.schema = schema
            members = MemberIndex(schema.isAtomicMap ? nil : old?.object)
            var elements: [JSON: JSON] = [:]
            if case .map = schema.listType {
                for item in old?.elements ?? [] { elements[ValueCheck.key(item, schema)] = item }
            }
            self.elements = elements
        }

        func part(_ part: JSON, _ step: String) -> JSON? {
            if schema.items != nil { return elements.isEmpty ? nil : elements[ValueCheck.key(part, schema)] }
            return members[step]
        }
    }
}

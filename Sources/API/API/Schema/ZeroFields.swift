// Adds the fields that upstream serializes even when they are unset, because they are not optional in its Go types
// (`lastProbeTime: null`, `state: {}`). Clients compare objects and patch such paths, so Tern's objects must have them
// too. The schema table marks these fields.

extension SchemaTable {
    /// The object with all fields that upstream always serializes. An empty list among them becomes null, as in
    /// upstream's store, unless `keepsEmptyLists`.
    package func withZeroFields(_ object: JSON, as kind: GroupVersionKind, keepsEmptyLists: Bool = false) -> JSON {
        let zeroFields = ZeroFields(table: self, keepsEmptyLists: keepsEmptyLists)
        return type(of: kind).flatMap { zeroFields.completed(object, .reference($0.id)) } ?? object
    }
}

private struct ZeroFields {
    let table: SchemaTable
    let keepsEmptyLists: Bool

    /// Nil if the value is complete, which then is not copied.
    func completed(_ value: JSON, _ type: FieldType) -> JSON? {
        switch (type, value) {
        case (.reference(let id), .object(let object)): return completed(object, table.type(id)).map { .object($0) }
        case (.list(let element), .array(var items)):
            var isChanged: Bool = false
            for index in items.indices {
                if let item = completed(items[index], element) { (items[index], isChanged) = (item, true) }
            }
            return isChanged ? .some(.array(items)) : .none
        case (.map(.reference(let id)), .object(let object)):
            var members: [JSONObject.Member] = object.members
            let isChanged: Bool = complete(&members) { _ in .reference(id) }
            return isChanged ? .some(.object(JSONObject(uniqueMembers: members))) : .none
        default: return .none
        }
    }

    private func completed(_ object: JSONObject, _ schema: TypeSchema) -> JSONObject? {
        var (members, isChanged) = (object.members, false)
        for zero in schema.zeroFields {
            if let index = object.index(of: zero.key) {
                guard !keepsEmptyLists, members[index].value.array?.isEmpty == true,
                    case .list = schema.field(zero.key)?.type
                else {
                    continue
                }
                members[index] = zero
            } else {
                members.append(zero)
            }
            isChanged = true
        }
        if complete(&members, { schema.index(of: $0).map { schema.fields[$0].type } }) { isChanged = true }
        return isChanged ? JSONObject(uniqueMembers: members) : nil
    }

    /// Returns whether a member has changed.
    private func complete(_ members: inout [JSONObject.Member], _ typeOf: (String) -> FieldType?) -> Bool {
        var isChanged: Bool = false
        for index in members.indices where members[index].value.isContainer {
            guard let type = typeOf(members[index].key), let value = completed(members[index].value, type) else {
                continue
            }
            (members[index].value, isChanged) = (value, true)
        }
        return isChanged
    }
}

extension FieldType {
    /// What Go serializes for the zero value of this type.
    var zero: JSON {
        switch self {
        case .reference: .object([:])
        case .string: .string("")
        case .int32, .int64, .double, .intOrString: .int(0)
        case .bool: .bool(false)
        case .quantity: .string("0")
        default: .null
        }
    }
}

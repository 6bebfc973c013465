// Strategic merge patch: a merge patch in which lists merge by their merge key, and which supports directives
// (`$patch`, `$retainKeys`, `$deleteFromPrimitiveList/…`, `$setElementOrder/…`). The schema table says how each list
// merges. Values without a schema get a plain merge patch. No I/O.

extension SchemaTable {
    /// Returns the patched object. Errors have upstream's messages.
    package func strategicMerge(_ patch: JSON, into object: JSON, as kind: GroupVersionKind) throws(StatusError) -> JSON
    {
        // Go writes a map without elements as `null`.
        if patch.isNull { return object }
        guard case .object(let changes) = patch else {
            throw Status.badRequest(
                "json: cannot unmarshal \(Go.jsonType(patch)) into Go value of type map[string]interface {}")
        }
        return try StrategicMerge(table: self).merge(changes, into: object.object ?? [:], type(of: kind))
            ?? .object([:])
    }
}

struct StrategicMerge {
    let table: SchemaTable
    private static let orderPrefix = "$setElementOrder/"
    private static let deletePrefix = "$deleteFromPrimitiveList/"

    /// Merges `patch` into `target`. Returns nil if the patch deletes the object.
    func merge(_ patch: JSONObject, into target: JSONObject, _ schema: TypeSchema?) throws(StatusError) -> JSON? {
        switch patch["$patch"] {
        case nil: break
        case .string("replace"):
            var replacement = patch
            replacement["$patch"] = nil
            return withoutDirectives(.object(replacement))
        case .string("delete"): return nil
        case .string("merge"): break
        case let other?:
            throw Status.badRequest("unknown patch type: \(Go.value(other)) in map: \(Go.value(.object(patch)))")
        }
        // `MemberTable` edits an object by key; assigning nil removes the member.
        var result = MemberTable(try applyingRetainKeys(patch, target))
        var directives = MemberTable(JSONObject(uniqueMembers: patch.members.filter { $0.key.hasPrefix("$") }))
        for change in patch where !change.key.hasPrefix("$") {
            try apply(change, order: directives[Self.orderPrefix + change.key], to: &result, schema?.field(change.key))
        }
        try applyListDirectives(patch, to: &result, schema)
        return .object(result.object)
    }

    /// Applies `$retainKeys`: returns `target` with only the keys that the directive lists.
    private func applyingRetainKeys(_ patch: JSONObject, _ target: JSONObject) throws(StatusError) -> JSONObject {
        guard let retain = patch["$retainKeys"] else { return target }
        guard let keys = retain.array?.compactMap(\.string) else {
            throw Status.badRequest("invalid patch format: $retainKeys must be a list")
        }
        let kept = Set(keys)
        for change in patch where !change.key.hasPrefix("$") && !change.value.isNull && !kept.contains(change.key) {
            throw Status.badRequest("all keys in the patch must be in $retainKeys: \(change.key)")
        }
        return JSONObject(uniqueMembers: target.members.filter { kept.contains($0.key) })
    }

    /// Applies one member of the patch. `order` is the `$setElementOrder` directive for that member, and `field` is its
    /// schema, if it has one.
    private func apply(
        _ change: JSONObject.Member, order: JSON?, to result: inout MemberTable, _ field: FieldSchema?
    ) throws(StatusError) {
        switch (change.value, result[change.key]) {
        case (.null, _): result[change.key] = nil
        case (.object(let inner), let existing):
            let kept = field?.isReplacedByPatch == true ? nil : existing?.object
            result[change.key] = try merge(inner, into: kept ?? [:], schema(of: field))
        // A new list is taken as it is, also with a key twice.
        case (.array(let items), let existing) where existing?.array == nil:
            let kept: [JSON] = items.filter { $0["$patch"] == nil }.map(withoutDirectives)
            result[change.key] = .array(ordered(kept, by: order, key: field?.mergeKey, serverOrder: []))
        case (.array(let items), let existing):
            let old = existing?.array ?? []
            result[change.key] = .array(try mergeList(items, into: old, field, order: order))
        case (let value, _): result[change.key] = value
        }
    }

    /// Applies the directives for lists that the patch does not otherwise contain.
    private func applyListDirectives(
        _ patch: JSONObject, to result: inout MemberTable, _ schema: TypeSchema?
    )
        throws(StatusError)
    {
        for change in patch where change.key.hasPrefix(Self.deletePrefix) {
            let name = String(change.key.dropFirst(Self.deletePrefix.count))
            guard let toDelete = change.value.array, let old = result[name]?.array else { continue }
            let deleted = ValueIndex(toDelete)
            result[name] = .array(old.filter { !deleted.contains($0) })
        }
        let orders = patch.members.filter { $0.key.hasPrefix(Self.orderPrefix) }
        if orders.isEmpty { return }
        var changes = MemberTable(patch)
        for change in orders {
            let name = String(change.key.dropFirst(Self.orderPrefix.count))
            guard changes[name] == nil, let old = result[name]?.array else { continue }
            result[name] = .array(ordered(old, by: change.value, key: schema?.field(name)?.mergeKey, serverOrder: old))
        }
    }

    /// The type definition of a field's value or, for a list or map, of its elements. Nil for scalars and unknown
    /// fields.
    private func schema(of field: FieldSchema?) -> TypeSchema? {
        var type = field?.type
        while true {
            switch type {
            case .list(let inner), .map(let inner): type = inner
            case .reference(let id): return table.type(id)
            default: return nil
            }
        }
    }

    /// Removes directives and nulls from a patch value that replaces the old value instead of merging with it.
    private func withoutDirectives(_ value: JSON) -> JSON {
        switch value {
        case .object(let object):
            let kept = object.members.filter { !$0.key.hasPrefix("$") && !$0.value.isNull }
            return .object(
                JSONObject(uniqueMembers: kept.map { .init(key: $0.key, value: withoutDirectives($0.value)) }))
        case .array(let values): return .array(values.filter { $0["$patch"] == nil }.map(withoutDirectives))
        default: return value
        }
    }
}

// Lists.
extension StrategicMerge {
    /// Replaces the list, unless its field has the patch strategy `merge`. Then objects merge by their merge key, and
    /// scalars as a set. `ValueIndex` finds a value's position in a list quickly.
    private func mergeList(
        _ patch: [JSON], into old: [JSON], _ field: FieldSchema?, order: JSON?
    ) throws(StatusError)
        -> [JSON]
    {
        guard let field, field.mergesPatch else { return patch }
        if let key = field.mergeKey { return try mergeObjects(patch, into: old, field, key, order) }
        var seen: Set<JSON> = []
        let merged = (old + patch).filter { seen.insert($0).inserted }
        return ordered(merged, by: order ?? .array(patch), key: nil, serverOrder: old)
    }

    /// Merges a list of objects by its merge key. `$patch: replace` replaces the whole list. Otherwise the elements
    /// with `$patch: delete` are removed, the others are merged or appended, and the result is ordered.
    private func mergeObjects(
        _ patch: [JSON], into old: [JSON], _ field: FieldSchema, _ key: String, _ order: JSON?
    ) throws(StatusError) -> [JSON] {
        var result = old
        var items = patch
        if items.contains(where: { $0["$patch"] == "replace" }) {
            items.removeAll { $0["$patch"] == "replace" }
            return items.map(withoutDirectives)
        }
        let toDelete = ValueIndex(
            try items.filter { $0["$patch"] == "delete" }.map { (item) throws(StatusError) in
                try mergeKeyValue(item, key)
            })
        result.removeAll { $0[key].map(toDelete.contains) == true }
        var indexByKey: [JSON: Int] = [:]
        for (index, item) in result.enumerated() {
            if let keyValue = item[key], indexByKey[keyValue] == nil { indexByKey[keyValue] = index }
        }
        for item in items where item["$patch"] != "delete" {
            let keyValue = try mergeKeyValue(item, key)
            guard case .object(let change) = item else { continue }
            let existing = indexByKey[keyValue].flatMap { result[$0].object } ?? [:]
            let merged = try merge(change, into: existing, schema(of: field)) ?? .null
            if let index = indexByKey[keyValue] {
                result[index] = merged
            } else {
                indexByKey[keyValue] = result.count
                result.append(withNulls(of: item, in: merged))
            }
        }
        let elementOrder = order ?? .array(items.filter { $0["$patch"] != "delete" })
        // With `$setElementOrder`, Kubernetes counts as many new elements as it has deleted among the server's last.
        let serverOrder: [JSON] = order == nil ? old : Array(result.prefix(old.count))
        return ordered(result, by: elementOrder, key: key, serverOrder: serverOrder)
    }

    /// Kubernetes takes a new element as it is, so a null in one of its maps is an entry with the zero value.
    private func withNulls(of patch: JSON, in merged: JSON) -> JSON {
        guard let changes = patch.object, let object = merged.object else { return merged }
        var result = MemberTable(object)
        for change in changes where !change.key.hasPrefix("$") {
            if change.value.isNull {
                result[change.key] = .some(.null)
            } else if let value = result[change.key] {
                result[change.key] = withNulls(of: change.value, in: value)
            }
        }
        return .object(result.object)
    }

    private func mergeKeyValue(_ item: JSON, _ key: String) throws(StatusError) -> JSON {
        if let value = item[key] { return value }
        throw Status.badRequest("map: \(Go.value(item)) does not contain declared merge key: \(key)")
    }

    /// Sorts the elements that `order` names into that order. The other elements keep their position relative to
    /// `serverOrder`, the list before the patch. `key` is the merge key; nil for a list of scalars.
    private func ordered(_ values: [JSON], by order: JSON?, key: String?, serverOrder: [JSON]) -> [JSON] {
        guard let order = order?.array else { return values }
        // An element is identified by the value of its merge key, or else by its whole value.
        let identity = { (value: JSON) in key.flatMap { value[$0] } ?? value }
        let requestedOrder = ValueIndex(order.map(identity))
        let serverPositions = ValueIndex(serverOrder.map(identity))
        // Elements with the same key end up side by side.
        var orderedElements: [[JSON]] = order.map { _ in [] }
        var otherElements = [[JSON]](repeating: [], count: serverOrder.count + 1)
        for value in values {
            if let index = requestedOrder.firstIndex(of: identity(value)) {
                orderedElements[index].append(value)
            } else {
                otherElements[serverPositions.firstIndex(of: identity(value)) ?? serverOrder.count].append(value)
            }
        }
        return interleaved(orderedElements.flatMap { $0 }, otherElements.flatMap { $0 }, serverPositions, identity)
    }

    /// Interleaves two lists and keeps the order within each. An element of `otherElements` goes before the first
    /// element of `orderedElements` that followed it in the server's list.
    private func interleaved(
        _ orderedElements: [JSON], _ otherElements: [JSON], _ serverPositions: ValueIndex, _ identity: (JSON) -> JSON
    ) -> [JSON] {
        var result: [JSON] = []
        var otherElements = otherElements[...]
        for value in orderedElements {
            if let index = serverPositions.firstIndex(of: identity(value)) {
                while let first = otherElements.first, let other = serverPositions.firstIndex(of: identity(first)),
                    other < index
                {
                    result.append(first)
                    otherElements = otherElements.dropFirst()
                }
            }
            result.append(value)
        }
        return result + otherElements
    }
}

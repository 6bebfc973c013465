// Lists the paths of a value, and compares two versions of it. These sets decide who owns a field and what conflicts.

extension TypedFields {
    /// Which paths count besides leaves, entries of maps and elements of lists.
    enum Containers {
        /// An apply owns the values that it sets, but not the structs, maps and lists around them.
        case excluded
        /// An ordinary write owns everything that it adds.
        case included
    }

    /// The paths that `value` sets. `isMember` says whether a container counts itself.
    func fields(_ value: JSON, _ shape: Shape, _ containers: Containers, isMember: Bool = false) -> FieldSet {
        switch (shape.form, value) {
        case (.object(let members), .object(let object)) where !object.isEmpty:
            var result = FieldSet.Builder(isMember: isMember, capacity: object.count)
            for entry in object {
                result.add(fields(of: entry, members, in: shape, containers), at: "f:" + entry.key)
            }
            return result.finish()
        case (.list(let elements), .array(let items)):
            var result = FieldSet.Builder(isMember: isMember, capacity: items.count)
            let shape = element(elements, in: shape)
            for item in items {
                result.add(fields(item, shape, containers, isMember: true), at: step(of: item, elements))
            }
            return result.finish()
        default: return FieldSet(isMember: shape.depth > 0)
        }
    }

    private func fields(
        of entry: JSONObject.Member, _ members: Members, in parent: Shape, _ containers: Containers
    ) -> FieldSet {
        guard entry.value.isContainer else { return .leaf }
        let (shape, isNamed) = member(entry.key, of: members, in: parent)
        return fields(entry.value, shape, containers, isMember: containers == .included || !isNamed)
    }

    struct Difference {
        /// The paths that were added or got another value.
        var changed = FieldSet()
        var removed = FieldSet()
    }

    private struct DifferenceBuilder {
        var changed = FieldSet.Builder()
        var removed = FieldSet.Builder()

        mutating func add(_ difference: Difference, at step: @autoclosure () -> String) {
            changed.add(difference.changed, at: step())
            removed.add(difference.removed, at: step())
        }

        mutating func finish() -> Difference { Difference(changed: changed.finish(), removed: removed.finish()) }
    }

    /// Down to this depth, equal values are skipped at once. Doing so at every depth would read a value once for each
    /// of its ancestors.
    private static let skippingDepthMax = 8

    /// Compares two versions of a value; nil is an absent one. The order of a list's elements does not count.
    func difference(_ old: JSON?, _ new: JSON?, _ shape: Shape) -> Difference {
        func all(_ value: JSON?) -> FieldSet {
            value.map { fields($0, shape, .included, isMember: true) } ?? FieldSet()
        }
        guard let old, let new else { return Difference(changed: all(new), removed: all(old)) }
        if shape.depth <= Self.skippingDepthMax && old == new { return Difference() }
        switch shape.form {
        case .object(let members) where old.object?.isEmpty == false || new.object?.isEmpty == false:
            let isRetyped = [old, new].contains { $0.object == nil && !$0.isNull }
            return difference(old.object ?? [:], new.object ?? [:], members, shape, isRetyped: isRetyped)
        case .list(let elements) where !old.elements.isEmpty || !new.elements.isEmpty:
            return difference(old.elements, new.elements, elements, element(elements, in: shape))
        default: return Difference(changed: FieldSet(isMember: old != new))
        }
    }

    private func difference(
        _ old: JSONObject, _ new: JSONObject, _ members: Members, _ parent: Shape, isRetyped: Bool
    ) -> Difference {
        var result = DifferenceBuilder(changed: FieldSet.Builder(isMember: isRetyped))
        var (oldValues, newValues) = (MemberTable(old), MemberTable(new))
        func compare(_ name: String, _ old: JSON?, _ new: JSON?) {
            if let old, !old.isContainer, old == new { return }
            let shape = member(name, of: members, in: parent).shape
            let (old, new) = (old ?? valueWhenAbsent(name, members), new ?? valueWhenAbsent(name, members))
            result.add(difference(old, new, shape), at: "f:" + name)
        }
        for entry in new { compare(entry.key, oldValues[entry.key], entry.value) }
        for entry in old where newValues[entry.key] == nil { compare(entry.key, entry.value, nil) }
        return result.finish()
    }

    private func valueWhenAbsent(_ name: String, _ members: Members) -> JSON? {
        guard case .builtIn(let type) = members, let index = type.index(of: name) else { return nil }
        return type.fields[index].valueWhenAbsent
    }

    private func difference(_ old: [JSON], _ new: [JSON], _ elements: Elements, _ shape: Shape) -> Difference {
        var result = DifferenceBuilder()
        var oldByStep = Dictionary(grouping: old) { step(of: $0, elements) }
        for (step, items) in Dictionary(grouping: new, by: { step(of: $0, elements) }) {
            result.add(difference(sameKey: oldByStep.removeValue(forKey: step) ?? [], items, shape), at: step)
        }
        for (step, items) in oldByStep { result.add(difference(sameKey: items, [], shape), at: step) }
        return result.finish()
    }

    /// Compares the elements with one key. Several of them count as one atomic value.
    private func difference(sameKey old: [JSON], _ new: [JSON], _ shape: Shape) -> Difference {
        switch (old.count > 1, new.count > 1) {
        case (false, false): difference(old.first, new.first, shape)
        case (true, true): Difference(changed: FieldSet(isMember: old != new))
        case (true, false): Difference(changed: difference(nil, new.first, shape).changed, removed: .leaf)
        case (false, true): Difference(changed: .leaf, removed: difference(old.first, nil, shape).removed)
        }
    }

    /// The set for today's schema: the owner of a part of a value that has become atomic owns the whole value.
    func reconciled(_ set: FieldSet, _ shape: Shape) -> FieldSet {
        switch shape.form {
        case .atomic: return .leaf
        case .object(.map(.open)), .list(.set): return set
        case .object(let members):
            return set.mapChildren(isMember: set.isMember) { step, child in
                guard child.hasChildren else { return child }
                return reconciled(child, member(FieldSet.payload(of: step), of: members, in: shape).shape)
            }
        case .list(let elements):
            let shape = element(elements, in: shape)
            return set.mapChildren(isMember: set.isMember) { _, child in reconciled(child, shape) }
        }
    }
}

extension JSON {
    var isContainer: Bool {
        switch self {
        case .array, .object: true
        default: false
        }
    }
}

// Removes what a manager has stopped applying. The rules are those of Kubernetes 1.36.3, in which a struct, map or list
// that loses its last member becomes null. Where a custom resource's schema would refuse that null, the value is left
// empty instead, as in 1.36.2.

extension TypedFields {
    /// Removes each path that its manager applied `before` and that would not exist if the object had only the `owned`
    /// paths. Everything below it goes too: defaults, and fields that others have set in a list's element. An empty
    /// keyed list has no path, so a struct goes if only such lists are left of it.
    func pruned(_ value: JSON, _ shape: Shape, before: FieldSet, owned: FieldSet, config: JSON) -> JSON {
        func paths(without removed: FieldSet) -> FieldSet {
            withNamedFields(fields(removing(removed, from: value, shape), shape, .excluded), shape)
        }
        let (applied, all) = (withNamedFields(before, shape), paths(without: FieldSet()))
        let unowned: FieldSet = all.subtracting(paths(without: applied)).subtracting(withNamedFields(owned, shape))
        let lost: FieldSet = all.subtracting(paths(without: unowned))
        return removing(applied.intersection(lost), from: value, shape, nulls: nulls(config, shape))
    }

    /// The set with each named field that leads to one of its paths.
    private func withNamedFields(_ set: FieldSet, _ shape: Shape, isNamed: Bool = false) -> FieldSet {
        set.mapChildren(isMember: isNamed || set.isMember) { step, child in
            guard child.hasChildren else { return child }
            switch shape.form {
            case .atomic: return child
            case .list(let elements): return withNamedFields(child, element(elements, in: shape))
            case .object(let members):
                let inner = member(FieldSet.payload(of: step), of: members, in: shape)
                return withNamedFields(child, inner.shape, isNamed: inner.isNamed)
            }
        }
    }

    /// The paths at which the value has a null.
    private func nulls(_ value: JSON, _ shape: Shape) -> FieldSet {
        var result = FieldSet.Builder(isMember: value.isNull)
        for child in children(value, shape) ?? [] { result.add(nulls(child.value, child.shape), at: child.step) }
        return result.finish()
    }

    /// An emptied value at one of the `nulls` becomes null whatever its schema says.
    private func removing(_ paths: FieldSet, from value: JSON, _ shape: Shape, nulls: FieldSet? = nil) -> JSON {
        guard paths.hasChildren, let children = children(value, shape), !children.isEmpty else { return value }
        let kept: [Child] = children.compactMap { child -> Child? in
            guard let below = paths[child.step] else { return child }
            if below.isMember { return nil }
            var child: Child = child
            child.value = removing(below, from: child.value, child.shape, nulls: nulls?[child.step])
            return child
        }
        if kept.isEmpty && (!shape.refusesNull || nulls?.isMember == true) { return .null }
        if case .array = value { return .array(kept.map(\.value)) }
        return .object(
            JSONObject(uniqueMembers: kept.map { .init(key: FieldSet.payload(of: $0.step), value: $0.value) }))
    }
}

// Merges a configuration into a live object, and prunes what its manager has stopped applying. Nulls and empty values
// of the configuration stay in the result; the type check that follows removes them.

extension TypedFields {
    /// Merges the configuration into the live value. Null or an empty value leaves a struct, a map or a keyed list as
    /// it is, and replaces everything else.
    func merged(_ live: JSON?, _ config: JSON, _ shape: Shape) -> JSON {
        switch (shape.form, live, config) {
        case (.object(let members), .object(let object)?, .object(let desired)):
            var result = MemberTable(object)
            for entry in desired {
                let shape = member(entry.key, of: members, in: shape).shape
                result[entry.key] = merged(result[entry.key], entry.value, shape)
            }
            return .object(result.object)
        case (.object, .object(let object)?, .null) where !object.isEmpty: return .object(object)
        case (.list, .array(let items)?, .null) where !items.isEmpty: return .array(items)
        case (.list, let live?, .array):
            guard let items = children(live, shape), let desired = children(config, shape) else { return config }
            return .array(merged(items, desired))
        default: return config
        }
    }

    /// The configuration's elements come in its order. The other elements keep their order, and each stays before the
    /// first configured element that followed it and that has not moved.
    private func merged(_ live: [Child], _ config: [Child]) -> [JSON] {
        // An element that is there twice is replaced, not merged.
        let liveValues = Dictionary(live.map { ($0.step, $0.value) }) { _, _ in JSON.null }
        let configured = Set(config.map(\.step))
        var shared = config.indices.filter { liveValues[config[$0].step] != nil }[...]
        var result: [JSON] = []
        var next = 0
        func take(upTo end: Int) {
            result += config[next..<end].map { merged(liveValues[$0.step], $0.value, $0.shape) }
            next = end
        }
        for item in live {
            if !configured.contains(item.step) {
                result.append(item.value)
            } else if let index = shared.first {
                guard config[index].step == item.step else { continue }
                take(upTo: index + 1)
                shared.removeFirst()
            } else {
                // Kubernetes lets the next new element take the place of a duplicate.
                take(upTo: min(next + 1, config.count))
            }
        }
        take(upTo: config.count)
        return result
    }

    /// Removes each path that its manager applied `before` and that no manager has among the `owned` paths now, with
    /// everything below it: defaults, and fields that others have set in a list's element.
    func pruned(_ value: JSON, _ shape: Shape, before: FieldSet, owned: FieldSet) -> JSON {
        guard before.hasChildren, let children = children(value, shape) else { return value }
        let kept = children.compactMap { child -> Child? in
            guard let before = before[child.step] else { return child }
            let owned = owned[child.step] ?? FieldSet()
            if (before.isMember || child.isNamed) && !isOwned(child, owned) { return nil }
            var child = child
            child.value = pruned(child.value, child.shape, before: before, owned: owned)
            return child
        }
        if case .array = value { return .array(kept.map(\.value)) }
        return .object(
            JSONObject(uniqueMembers: kept.map { .init(key: FieldSet.payload(of: $0.step), value: $0.value) }))
    }

    /// Whether pruning leaves the child. A named field stays if an owned path is left at or below it, or if it has no
    /// path to lose. An empty keyed list has no path, so a list goes with its last owned element, and so does a struct
    /// that has only such lists left.
    private func isOwned(_ child: Child, _ owned: FieldSet) -> Bool {
        func hasPath(_ child: Child) -> Bool {
            guard child.isNamed else { return true }
            if case .list = child.shape.form, case .array(let items) = child.value { return !items.isEmpty }
            guard let below = children(child.value, child.shape), !below.isEmpty else { return true }
            return below.contains(where: hasPath)
        }
        func keepsPath(_ child: Child, _ owned: FieldSet) -> Bool {
            guard child.isNamed else { return owned.isMember }
            guard !owned.isEmpty else { return false }
            guard let below = children(child.value, child.shape) else { return true }
            if below.contains(where: { keepsPath($0, owned[$0.step] ?? FieldSet()) }) { return true }
            // A struct or a map that loses all its members is a path itself.
            return child.value.object != nil
                && below.allSatisfy { hasPath($0) && !($0.isNamed && owned[$0.step] != nil) }
        }
        return keepsPath(child, owned) || !hasPath(child)
    }
}

// Checks of a configuration.
extension TypedFields {
    /// The maximum number of faulty elements that are reported.
    private static let elementErrorsMax = 100

    /// Describes list elements without a key or with the key of another one, in upstream's words:
    /// `.spec.ports: duplicate entries for key [port=80]`.
    func elementErrors(_ value: JSON, _ shape: Shape, at parentSteps: [String] = []) -> [String] {
        guard let children = children(value, shape) else { return [] }
        var errors: [String] = []
        var path: String { parentSteps.map(FieldSet.text).joined() }
        if case .array = value {
            var seen: Set<String> = []
            for (index, child) in children.enumerated() where errors.count < Self.elementErrorsMax {
                if child.value.isNull {
                    errors.append("\(path): element \(index): associative list may not have a null element")
                } else if child.step == Self.keylessStep {
                    errors.append(
                        "\(path): element \(index): associative list has an element that omits all key fields")
                } else if !seen.insert(child.step).inserted {
                    errors.append("\(path): duplicate entries for key \(FieldSet.text(of: child.step))")
                }
            }
        }
        for child in children where child.value.isContainer && errors.count < Self.elementErrorsMax {
            errors += elementErrors(child.value, child.shape, at: parentSteps + [child.step])
        }
        return errors
    }

    /// The paths of the lists and structs that can only be replaced as a whole.
    func atomicPaths(_ value: JSON, _ shape: Shape, at parentSteps: [String] = []) -> [String] {
        guard value.isContainer else { return [] }
        guard let children = children(value, shape) else { return [parentSteps.map(FieldSet.text).joined()] }
        return children.flatMap { atomicPaths($0.value, $0.shape, at: parentSteps + [$0.step]) }
    }
}

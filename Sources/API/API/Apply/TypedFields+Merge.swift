// Checks a configuration and merges it into a live object. Nulls and empty values of the configuration stay in the
// result; the type check that follows removes them.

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
        if case .list(let elements) = shape.form, !elements.isIndexed {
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

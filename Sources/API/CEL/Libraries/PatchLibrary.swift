// The CEL constructors of mutating policies: `Object{spec: Object.spec{replicas: 2}}` and `JSONPatch{op: 'add', ...}`.
// These types have no schema. Instead, `typeMismatch` checks afterwards that each type name matches the path of its
// field.

enum PatchLibrary {
    static let overloads: [Overload] = [
        Overload(
            "jsonpatch.escapeKey", "string_jsonpatch_escapeKey_string", [.string], .string,
            costFormula: .stringScan(passes: 1, keepsSize: true),
            .unary { _, key in
                let text = try StringLibrary.string(key)
                return .string(text.replacing("~", with: "~0").replacing("/", with: "~1"))
            })
    ]

    /// The type with this name; nil if it is not one of this library.
    static func type(_ name: String) -> CELType? {
        name == "Object" || name == "JSONPatch" || name.hasPrefix("Object.") ? .object(name) : nil
    }

    /// The type of a field. The outer optional is nil for a type of another library, the inner one for an unknown
    /// field. `Object` and its nested types accept every field as `dyn`.
    static func fieldType(_ field: String, of type: String) -> CELType?? {
        if type != "JSONPatch" { return self.type(type) == nil ? nil : .some(.dynamic) }
        let fields: [String: CELType] = ["op": .string, "path": .string, "from": .string, "value": .dynamic]
        return .some(fields[field])
    }
}

extension CELValue {
    /// The error message if an apply configuration or a list of patch operations has a type name that does not match
    /// its field; otherwise nil.
    package var typeMismatch: String? {
        switch self {
        case .structure(let structure): structure.typeMismatch
        case .list(.values(let values)): values.lazy.compactMap(\.typeMismatch).first
        default: nil
        }
    }
}

extension CELStructure {
    /// Kubernetes' message if a type name contradicts its field (`Object{spec: Object.status{}}`); otherwise nil.
    package var typeMismatch: String? {
        if typeName == "JSONPatch" {
            guard case .structure(let inner) = field("value") else { return nil }
            return inner.typeMismatch
        }
        var mismatches: [String] = []
        Self.collectMismatches(.structure(self), path: typeName, &mismatches)
        return mismatches.isEmpty ? nil : mismatches.joined(separator: "\n")
    }

    /// `path` is the type name that an object at this place must have, such as `Object.spec.containers`.
    private static func collectMismatches(_ value: CELValue, path: String, _ mismatches: inout [String]) {
        switch value {
        case .structure(let structure):
            if structure.typeName != path {
                mismatches.append(
                    "unexpected type name \"\(structure.typeName)\", expected \"\(path)\", which matches field name "
                        + "path from root Object type")
            }
            for field in structure.fields { collectMismatches(field.value, path: "\(path).\(field.name)", &mismatches) }
        case .list(.values(let values)): for value in values { collectMismatches(value, path: path, &mismatches) }
        case .map(.entries(let entries)):
            for value in entries.values { collectMismatches(value, path: path, &mismatches) }
        default: break
        }
    }
}

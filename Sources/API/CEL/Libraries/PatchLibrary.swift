// The CEL constructors of mutating policies: `Object{spec: Object.spec{replicas: 2}}` and `JSONPatch{op: 'add', ...}`.
// These types have no schema. Instead, `typeMismatch` checks afterwards that each type name matches the path of its
// field.

enum PatchLibrary {
    static let overloads: [Overload] = [
        Overload(
            "jsonpatch.escapeKey", "string_jsonpatch_escapeKey_string", [.string], .string,
            price: .text(times: 1, keepsSize: true),
            .one { _, key in
                let text = try TextLibrary.string(key)
                return .string(text.replacing("~", with: "~0").replacing("/", with: "~1"))
            })
    ]

    static func type(_ name: String) -> CELType? {
        name == "Object" || name == "JSONPatch" || name.hasPrefix("Object.") ? .object(name) : nil
    }

    /// The type of a field. The outer optional is nil for a type of another library, the inner one for an unknown
    /// field.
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
        var found: [String] = []
        Self.check(.structure(self), path: typeName, &found)
        return found.isEmpty ? nil : found.joined(separator: "\n")
    }

    private static func check(_ value: CELValue, path: String, _ found: inout [String]) {
        switch value {
        case .structure(let structure):
            if structure.typeName != path {
                found.append(
                    "unexpected type name \"\(structure.typeName)\", expected \"\(path)\", which matches field name "
                        + "path from root Object type")
            }
            for field in structure.fields { check(field.value, path: "\(path).\(field.name)", &found) }
        case .list(.values(let values)): for value in values { check(value, path: path, &found) }
        case .map(.entries(let entries)): for value in entries.values { check(value, path: path, &found) }
        default: break
        }
    }
}

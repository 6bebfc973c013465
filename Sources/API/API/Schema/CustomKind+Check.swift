// Converts custom resources into their stored form, both those that clients send and those that were stored under an
// earlier CRD.

extension SchemaTable {
    /// Converts a client's object into the stored form. The metadata is checked as ObjectMeta, the rest against the
    /// CRD's schema.
    package func check(
        _ json: JSON, as custom: CustomKind, fillsDefaults: Bool = true, keepsRefusedNulls: Bool = false
    ) throws(DecodeError) -> CheckedObject {
        var object = json
        var unknown: [String] = []
        if let type = type(named: ObjectNormalizer.metadataType) {
            let checked = try check(json["metadata"] ?? [:], as: type)
            object["metadata"] = checked.object
            unknown = checked.unknownPaths.map { "metadata.\($0)" }
        }
        // The normalizer removes fields that the schema does not declare, and records their paths in `unknown`.
        var normalizer = ObjectNormalizer(self, fillsDefaults: fillsDefaults)
        normalizer.keepsRefusedNulls = keepsRefusedNulls
        object = normalizer.normalize(object, custom.schema)
        return CheckedObject(object: object, unknownPaths: unknown + normalizer.unknown)
    }
}

extension CustomKind {
    /// Prunes and defaults an older object according to the current CRD.
    package func converted(_ object: JSON) -> JSON {
        // Without a schema table it skips the metadata of embedded resources, which was checked on write.
        var normalizer = ObjectNormalizer(nil)
        return normalizer.normalize(object, schema)
    }

    /// A stored object gets the present defaults of the version in which it was stored before it is converted. It is
    /// not pruned by that version: builds before `41be169d` stored the fields of other versions.
    package func converted(_ object: JSON, storedIn version: String) -> JSON {
        guard version != traits.version, !traits.hasOneSchema else { return converted(object) }
        var normalizer = ObjectNormalizer(nil)
        return converted(Self.completed(object, from: normalizer.normalize(object, schema(of: version))))
    }

    /// `object` with the members that only `defaulted` has.
    private static func completed(_ object: JSON, from defaulted: JSON) -> JSON {
        if case .array(let items) = object, case .array(let filled) = defaulted, items.count == filled.count {
            return .array(zip(items, filled).map { completed($0, from: $1) })
        }
        guard let members = object.object, let filled = defaulted.object else { return object }
        var rest: [String: JSON] = Dictionary(filled.map { ($0.key, $0.value) }) { first, _ in first }
        let kept: [JSONObject.Member] = members.map { member in
            let value: JSON? = rest.removeValue(forKey: member.key).map { completed(member.value, from: $0) }
            return JSONObject.Member(key: member.key, value: value ?? member.value)
        }
        return .object(JSONObject(uniqueMembers: kept + filled.filter { rest[$0.key] != nil }))
    }
}

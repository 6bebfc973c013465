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
}

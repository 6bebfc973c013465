// Objects of custom kinds in their stored form: as clients send them, and as they were stored under an earlier
// definition.

extension SchemaTable {
    /// Brings a client's tree into the stored form: the metadata by its type, the rest by the definition's schema.
    package func check(
        _ tree: JSON, as custom: CustomKind, fillsDefaults: Bool = true
    ) throws(DecodeError) -> CheckedObject {
        var object = tree
        var unknown: [String] = []
        if let type = type(named: ObjectNormalizer.metadataType) {
            let checked = try check(tree["metadata"] ?? [:], as: type)
            object["metadata"] = checked.object
            unknown = checked.unknownPaths.map { "metadata.\($0)" }
        }
        var normalizer = ObjectNormalizer(self, fillsDefaults: fillsDefaults)
        object = normalizer.normalize(object, custom.schema)
        return CheckedObject(object: object, unknownPaths: unknown + normalizer.unknown)
    }
}

extension CustomKind {
    /// Brings an older object into the form of the current definition.
    package func converted(_ object: JSON) -> JSON {
        var normalizer = ObjectNormalizer(nil)
        return normalizer.normalize(object, schema)
    }
}

// Converts built-in kinds that are served in several versions to and from their storage version: `v1` for Events,
// `autoscaling/v2` for autoscalers. No I/O.
import API

package enum StoredForm {
    /// Whether this version differs from the storage version, so that stored objects must be parsed and converted.
    static func isConverted(_ kind: GroupVersionKind) -> Bool {
        kind.group == EventConversion.group || (kind.group == AutoscalerConversion.group && kind.version == "v1")
    }

    /// Converts a stored object to the version of `kind`.
    package static func fromStorageVersion(_ tree: JSON, as kind: GroupVersionKind) -> JSON {
        guard isConverted(kind) else { return tree }
        return kind.group == EventConversion.group
            ? EventConversion.fromCore(tree) : AutoscalerConversion.toV1(tree)
    }

    /// Converts an object of any version to its storage version.
    package static func toStorageVersion(_ object: JSON) -> JSON {
        let kind = GroupVersionKind(apiVersion: object.apiVersion, kind: object.kind)
        guard isConverted(kind) else { return object }
        return kind.group == EventConversion.group
            ? EventConversion.toCore(object) : AutoscalerConversion.toV2(object)
    }
}

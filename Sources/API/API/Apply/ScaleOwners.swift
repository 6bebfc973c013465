// The owners of an object's number of replicas, as its `scale` subresource has them. A write to `scale` is tracked on
// the Scale, and its result is carried back to the object. No I/O.

package struct ScaleOwners {
    private static let scaleField = FieldSet(fields: ["spec.replicas"])
    private let owners: ManagedFields
    private let field: FieldSet
    private let apiVersion: String

    /// `path` leads to the object's number of replicas.
    package init(of object: JSON, path: [String]) {
        owners = ManagedFields(object["metadata", "managedFields"]) ?? ManagedFields()
        field = FieldSet(fields: [path.joined(separator: ".")])
        apiVersion = object.apiVersion
    }

    /// The `managedFields` of the Scale.
    package var ofScale: ManagedFields {
        ManagedFields(owners.mapFields { $0.intersection(field) }.managers.map(Self.onScale))
    }

    /// The object's `managedFields` when the Scale's have become `scaled`. A new entry has no time, as in Kubernetes.
    package func ofObject(after scaled: ManagedFields) -> ManagedFields {
        var result: ManagedFields = owners.removing(field)
        for var manager in scaled.mapFields({ $0.intersection(Self.scaleField) }).managers {
            let earlier: FieldManager? = owners.managers.first { Self.onScale($0).isSameManager(manager) }
            (manager.apiVersion, manager.time) = (earlier?.apiVersion ?? apiVersion, earlier?.time)
            manager.fields = field.union(earlier?.fields ?? FieldSet())
            result = result.replacing(manager)
        }
        return result
    }

    private static func onScale(_ manager: FieldManager) -> FieldManager {
        var manager: FieldManager = manager
        (manager.apiVersion, manager.fields) = ("autoscaling/v1", scaleField)
        return manager
    }
}

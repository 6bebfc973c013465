// The typed variables of admission policies and match conditions: the request and its namespace. The fields are those
// of Kubernetes, whose `request` also lacks `uid` and `object`; `object` is a variable of its own.
import API

extension CELSchema {
    /// The schema of the variable `request`.
    package static let admissionRequest: CELSchema = {
        let kind = objectOfStrings("kubernetes.GroupVersionKind", ["group", "version", "kind"])
        let resource = objectOfStrings("kubernetes.GroupVersionResource", ["group", "version", "resource"])
        let user = object(
            "kubernetes.UserInfo",
            [
                Property(name: "username", schema: .string), Property(name: "uid", schema: .string),
                Property(name: "groups", schema: .list(.string)),
                Property(name: "extra", schema: .map(.list(.string)))
            ])
        let stringFields = ["subResource", "requestSubResource", "name", "namespace", "operation"]
        return object(
            "kubernetes.AdmissionRequest",
            stringFields.map { Property(name: $0, schema: .string) } + [
                Property(name: "kind", schema: kind), Property(name: "requestKind", schema: kind),
                Property(name: "resource", schema: resource), Property(name: "requestResource", schema: resource),
                Property(name: "userInfo", schema: user), Property(name: "dryRun", schema: .bool),
                Property(name: "options", schema: .dynamic)
            ])
    }()

    /// The schema of the variable `namespaceObject`.
    package static let namespace: CELSchema = {
        let condition = object(
            "kubernetes.NamespaceCondition",
            ["status", "type", "message", "reason"].map { Property(name: $0, schema: .string) } + [
                Property(name: "lastTransitionTime", schema: .timestamp)
            ])
        let stringFields = ["name", "generateName", "namespace", "UID", "resourceVersion"]
        let metadata = object(
            "kubernetes.NamespaceMetadata",
            stringFields.map { Property(name: $0, schema: .string) } + [
                Property(name: "labels", schema: .map(.string)), Property(name: "annotations", schema: .map(.string)),
                Property(name: "creationTimestamp", schema: .timestamp),
                Property(name: "deletionTimestamp", schema: .timestamp),
                Property(name: "deletionGracePeriodSeconds", schema: .int), Property(name: "generation", schema: .int),
                Property(name: "finalizers", schema: .list(.string))
            ])
        let spec = object("kubernetes.NamespaceSpec", [Property(name: "finalizers", schema: .list(.string))])
        let status = object(
            "kubernetes.NamespaceStatus",
            [Property(name: "conditions", schema: .list(condition)), Property(name: "phase", schema: .string)])
        return object(
            "kubernetes.Namespace",
            [
                Property(name: "metadata", schema: metadata), Property(name: "spec", schema: spec),
                Property(name: "status", schema: status)
            ])
    }()

    private static func objectOfStrings(_ name: String, _ stringFields: [String]) -> CELSchema {
        object(name, stringFields.map { Property(name: $0, schema: .string) })
    }
}

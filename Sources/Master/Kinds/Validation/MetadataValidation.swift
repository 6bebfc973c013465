// Validates the `metadata` of every kind: names, labels, annotations, owner references, finalizers, and the fields that
// an update may not change. On an update it also fills in omitted fields from the stored object. The name, UID and
// timestamps of a new object are set by the API server, not here.
import API
import Objects

package enum Metadata {
    /// Total bytes of keys and values of annotations.
    static let annotationBytesMax = 262_144
    private static let standardFinalizers: Set<String> = ["kubernetes", "orphan", "foregroundDeletion"]

    /// Validates the metadata of a new object.
    static func check(
        _ object: JSON, nameRule: NameRule, isNamespaced: Bool, requiresQualifiedFinalizers: Bool = true
    ) -> [FieldError] {
        var issues = Issues()
        let path: FieldPath = "metadata"
        if let prefix = object["metadata", "generateName"]?.string, !prefix.isEmpty {
            // `invalid` adds one error per problem in the list, so none for a valid value.
            issues.invalid(path["generateName"], .string(prefix), nameRule.problems(prefix, isPrefix: true))
        }
        if object.name.isEmpty {
            issues.required(path["name"], "name or generateName is required")
        } else {
            issues.invalid(path["name"], .string(object.name), nameRule.problems(object.name))
        }
        validateNamespace(object, isNamespaced, &issues)
        validateCommonFields(object, requiresQualifiedFinalizers, &issues)
        return issues.list
    }

    private static func validateNamespace(_ object: JSON, _ isNamespaced: Bool, _ issues: inout Issues) {
        let namespace = object.namespace
        if isNamespaced {
            issues.requireName("metadata.namespace", namespace, Names.label)
        } else if !namespace.isEmpty {
            issues.forbidden("metadata.namespace", "not allowed on this type")
        }
    }

    private static func validateCommonFields(
        _ object: JSON, _ requiresQualifiedFinalizers: Bool, _ issues: inout Issues
    ) {
        if let generation = object["metadata", "generation"] { issues.nonNegative("metadata.generation", generation) }
        labels(object["metadata", "labels"], at: "metadata.labels", &issues)
        annotations(object["metadata", "annotations"], at: "metadata.annotations", &issues)
        validateOwnerReferences(object["metadata", "ownerReferences"], &issues)
        let finalizers = object["metadata", "finalizers"]?.elements ?? []
        validateFinalizers(finalizers, at: "metadata.finalizers", mustBeQualified: requiresQualifiedFinalizers, &issues)
    }

    /// Validates the keys and values of a map of labels.
    package static func labels(_ value: JSON?, at path: FieldPath, _ issues: inout Issues) {
        for entry in (value?.object?.members ?? []).sorted(by: { $0.key < $1.key }) {
            issues.invalid(path, .string(entry.key), Names.qualifiedName(entry.key))
            let text = entry.value.string ?? ""
            issues.invalid(path, .string(text), Names.labelValue(text))
        }
    }

    /// Validates the keys and the total size of a map of annotations.
    package static func annotations(_ value: JSON?, at path: FieldPath, _ issues: inout Issues) {
        var bytes = 0
        for entry in (value?.object?.members ?? []).sorted(by: { $0.key < $1.key }) {
            issues.invalid(path, .string(entry.key), Names.qualifiedName(entry.key.lowercased()))
            bytes += entry.key.utf8.count + (entry.value.string?.utf8.count ?? 0)
        }
        if bytes > annotationBytesMax { issues.tooLong(path, bytesMax: annotationBytesMax) }
    }

    /// Checks the owner references. As in Kubernetes, errors omit the index from their path.
    private static func validateOwnerReferences(_ value: JSON?, _ issues: inout Issues) {
        let path: FieldPath = "metadata.ownerReferences"
        let printedReferences = JSON.array((value?.elements ?? []).map(OwnerReferences.printed))
        var firstController: String?
        for owner in value?.elements ?? [] {
            validateOwnerReference(owner, at: path, &issues)
            guard owner["controller"] == true else { continue }
            let name = "\(owner.kind)/\(owner[text: "name"])"
            if let firstController {
                let detail = "Found \"true\" in references for \(firstController) and \(name)"
                issues.invalid(path, printedReferences, "Only one reference can have Controller set to true. \(detail)")
            }
            firstController = firstController ?? name
        }
    }

    private static func validateOwnerReference(_ owner: JSON, at path: FieldPath, _ issues: inout Issues) {
        if !OwnerReferences.hasVersion(owner) {
            issues.invalid(path["apiVersion"], .string(owner.apiVersion), "version must not be empty")
        }
        if owner.kind.isEmpty { issues.invalid(path["kind"], .string(""), "must not be empty") }
        if (owner["name"]?.string ?? "").isEmpty { issues.invalid(path["name"], .string(""), "must not be empty") }
        if (owner["uid"]?.string ?? "").isEmpty { issues.invalid(path["uid"], .string(""), "must not be empty") }
        if owner.apiVersion == "v1" && owner.kind == "Event" {
            let detail = "/v1, Kind=Event is disallowed from being an owner"
            issues.invalid(path, OwnerReferences.printed(owner), detail)
        }
    }

    private static func validateFinalizers(
        _ values: [JSON], at path: FieldPath, mustBeQualified: Bool, _ issues: inout Issues
    ) {
        let names = values.compactMap(\.string)
        for name in names { issues.invalid(path, .string(name), Names.qualifiedName(name)) }
        if names.contains("orphan") && names.contains("foregroundDeletion") {
            let detail = "finalizer orphan and foregroundDeletion cannot be both set"
            issues.invalid(path, .array(values), detail)
        }
        guard mustBeQualified else { return }
        for (i, name) in names.enumerated() where !name.contains("/") && !standardFinalizers.contains(name) {
            issues.invalid(
                path[i], .string(name), "name is neither a standard finalizer name nor is it fully qualified")
        }
    }

    static func checkUpdate(
        _ new: JSON, _ old: JSON, isNamespaced: Bool, requiresQualifiedFinalizers: Bool = true
    ) -> [FieldError] {
        var issues = Issues()
        if let prefix = new["metadata", "generateName"]?.string, !prefix.isEmpty {
            let problems = NameRule.pathSegment.problems(prefix, isPrefix: true)
            issues.invalid("metadata.generateName", .string(prefix), problems)
        }
        for field in [
            "name", "namespace", "uid", "creationTimestamp", "deletionTimestamp", "deletionGracePeriodSeconds"
        ] {
            if field == "namespace" && !isNamespaced { continue }
            issues.immutable(FieldPath("metadata.\(field)"), new["metadata"]?[field], old["metadata"]?[field])
        }
        if new.generation < old.generation {
            issues.invalid("metadata.generation", .int(new.generation), "must not be decremented")
        }
        validateCommonFields(new, requiresQualifiedFinalizers, &issues)
        return issues.list
    }

    /// Copies fields that the client left out or may not change from the stored object.
    static func carryOver(_ new: inout JSON, from old: JSON) {
        var metadata = new["metadata"] ?? [:]
        let stored = old["metadata"] ?? [:]
        for field in ["uid", "creationTimestamp", "name", "namespace"] where (metadata[field]?.string ?? "").isEmpty {
            if let value = stored[field] { metadata[field] = value }
        }
        for field in ["deletionTimestamp", "deletionGracePeriodSeconds", "generation"] {
            metadata[field] = stored[field]
        }
        metadata["selfLink"] = nil
        new["metadata"] = metadata
    }
}

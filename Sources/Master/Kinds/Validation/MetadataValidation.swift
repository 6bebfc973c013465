// Validates the `metadata` of every kind: names, labels, annotations, owner references, finalizers, and the fields that
// an update may not change. On an update it also fills in omitted fields from the stored object. The name, UID and
// timestamps of a new object are set by the API server, not here.
import API
import Objects

package enum Metadata {
    /// Total bytes of keys and values of annotations.
    static let annotationBytesMax = 262_144
    private static let standardFinalizers: Set<String> = ["kubernetes", "orphan", "foregroundDeletion"]

    static func check(
        _ object: JSON, names: NameRule, isNamespaced: Bool, requiresQualifiedFinalizers: Bool = true
    ) -> [FieldError] {
        var issues = Issues()
        let path: FieldPath = "metadata"
        if let prefix = object["metadata", "generateName"]?.string, !prefix.isEmpty {
            issues.invalid(path["generateName"], .string(prefix), names.problems(prefix, isPrefix: true))
        }
        if object.name.isEmpty {
            issues.required(path["name"], "name or generateName is required")
        } else {
            issues.invalid(path["name"], .string(object.name), names.problems(object.name))
        }
        checkNamespace(object, isNamespaced, &issues)
        checkShared(object, requiresQualifiedFinalizers, &issues)
        return issues.list
    }

    private static func checkNamespace(_ object: JSON, _ isNamespaced: Bool, _ issues: inout Issues) {
        let namespace = object.namespace
        if isNamespaced {
            if namespace.isEmpty {
                issues.required("metadata.namespace")
            } else {
                issues.invalid("metadata.namespace", .string(namespace), Names.label(namespace))
            }
        } else if !namespace.isEmpty {
            issues.forbidden("metadata.namespace", "not allowed on this type")
        }
    }

    private static func checkShared(_ object: JSON, _ requiresQualifiedFinalizers: Bool, _ issues: inout Issues) {
        if let generation = object["metadata", "generation"] { issues.nonNegative("metadata.generation", generation) }
        labels(object["metadata", "labels"], at: "metadata.labels", &issues)
        annotations(object["metadata", "annotations"], at: "metadata.annotations", &issues)
        ownerReferences(object["metadata", "ownerReferences"], &issues)
        let finalizers = object["metadata", "finalizers"]?.elements ?? []
        self.finalizers(finalizers, at: "metadata.finalizers", mustBeQualified: requiresQualifiedFinalizers, &issues)
    }

    package static func labels(_ value: JSON?, at path: FieldPath, _ issues: inout Issues) {
        for member in (value?.object?.members ?? []).sorted(by: { $0.key < $1.key }) {
            issues.invalid(path, .string(member.key), Names.qualifiedName(member.key))
            let text = member.value.string ?? ""
            issues.invalid(path, .string(text), Names.labelValue(text))
        }
    }

    package static func annotations(_ value: JSON?, at path: FieldPath, _ issues: inout Issues) {
        var bytes = 0
        for member in (value?.object?.members ?? []).sorted(by: { $0.key < $1.key }) {
            issues.invalid(path, .string(member.key), Names.qualifiedName(member.key.lowercased()))
            bytes += member.key.utf8.count + (member.value.string?.utf8.count ?? 0)
        }
        if bytes > annotationBytesMax { issues.tooLong(path, bytesMax: annotationBytesMax) }
    }

    /// Checks the owner references. As in Kubernetes, errors omit the index from their path.
    private static func ownerReferences(_ value: JSON?, _ issues: inout Issues) {
        let path: FieldPath = "metadata.ownerReferences"
        let all = JSON.array((value?.elements ?? []).map(OwnerReferences.printed))
        var first: String?
        for owner in value?.elements ?? [] {
            ownerReference(owner, at: path, &issues)
            guard owner["controller"] == true else { continue }
            let name = "\(owner.kind)/\(owner[text: "name"])"
            if let first {
                let text = "Found \"true\" in references for \(first) and \(name)"
                issues.invalid(path, all, "Only one reference can have Controller set to true. \(text)")
            }
            first = first ?? name
        }
    }

    private static func ownerReference(_ owner: JSON, at path: FieldPath, _ issues: inout Issues) {
        if !OwnerReferences.hasVersion(owner) {
            issues.invalid(path["apiVersion"], .string(owner.apiVersion), "version must not be empty")
        }
        if owner.kind.isEmpty { issues.invalid(path["kind"], .string(""), "must not be empty") }
        if (owner["name"]?.string ?? "").isEmpty { issues.invalid(path["name"], .string(""), "must not be empty") }
        if (owner["uid"]?.string ?? "").isEmpty { issues.invalid(path["uid"], .string(""), "must not be empty") }
        if owner.apiVersion == "v1" && owner.kind == "Event" {
            let text = "/v1, Kind=Event is disallowed from being an owner"
            issues.invalid(path, OwnerReferences.printed(owner), text)
        }
    }

    private static func finalizers(_ values: [JSON], at path: FieldPath, mustBeQualified: Bool, _ issues: inout Issues)
    {
        let names = values.compactMap(\.string)
        for name in names { issues.invalid(path, .string(name), Names.qualifiedName(name)) }
        if names.contains("orphan") && names.contains("foregroundDeletion") {
            let both = "finalizer orphan and foregroundDeletion cannot be both set"
            issues.invalid(path, .array(values), both)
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
        for member in [
            "name", "namespace", "uid", "creationTimestamp", "deletionTimestamp", "deletionGracePeriodSeconds"
        ] {
            if member == "namespace" && !isNamespaced { continue }
            issues.immutable(FieldPath("metadata.\(member)"), new["metadata"]?[member], old["metadata"]?[member])
        }
        if new.generation < old.generation {
            issues.invalid("metadata.generation", .int(new.generation), "must not be decremented")
        }
        checkShared(new, requiresQualifiedFinalizers, &issues)
        return issues.list
    }

    /// Copies members that the client left out or may not change from the stored object.
    static func carryOver(_ new: inout JSON, from old: JSON) {
        var metadata = new["metadata"] ?? [:]
        let stored = old["metadata"] ?? [:]
        for member in ["uid", "creationTimestamp", "name", "namespace"] where (metadata[member]?.string ?? "").isEmpty {
            if let value = stored[member] { metadata[member] = value }
        }
        for member in ["deletionTimestamp", "deletionGracePeriodSeconds", "generation"] {
            metadata[member] = stored[member]
        }
        metadata["selfLink"] = nil
        new["metadata"] = metadata
    }
}

// Validation of a PersistentVolumeClaim's spec, also used for the claim templates of ephemeral volumes.
import API
import Objects

enum ClaimValidation {
    private static let known = ["ReadOnlyMany", "ReadWriteMany", "ReadWriteOnce", "ReadWriteOncePod"]

    static func template(_ template: JSON, at path: FieldPath, _ issues: inout Issues) {
        let metadata = template["metadata"] ?? [:]
        Metadata.annotations(metadata["annotations"], at: path["metadata"]["annotations"], &issues)
        Metadata.labels(metadata["labels"], at: path["metadata"]["labels"], &issues)
        for member in metadata.object?.keys ?? [] where !["annotations", "labels"].contains(member) {
            issues.forbidden(path["metadata"][member == "uid" ? "uID" : member], "cannot be set")
        }
        spec(template["spec"] ?? [:], at: path["spec"], &issues)
    }

    static func spec(_ spec: JSON, at path: FieldPath, _ issues: inout Issues) {
        accessModes(spec[list: "accessModes"], at: path["accessModes"], &issues)
        storage(spec["resources", "requests", "storage"], at: path["resources"].key("storage"), &issues)
        for member in ["storageClassName", "volumeAttributesClassName"] where !spec[text: member].isEmpty {
            issues.invalid(path[member], spec[member], Names.dnsSubdomain(spec[text: member]))
        }
        issues.oneOf(path["volumeMode"], spec["volumeMode"], ["Block", "Filesystem"])
        sources(spec, at: path, &issues)
        Selectors.check(spec["selector"], at: path["selector"], &issues)
    }

    private static func accessModes(_ given: [JSON], at path: FieldPath, _ issues: inout Issues) {
        if given.isEmpty { issues.required(path, "at least 1 access mode is required") }
        modes(given, at: path, &issues)
    }

    /// Checks the access modes of a claim or a volume.
    static func modes(_ given: [JSON], at path: FieldPath, _ issues: inout Issues) {
        for mode in given { issues.oneOf(path, mode, known) }
        let named = Set(given.compactMap(\.string)).intersection(known)
        if named.contains("ReadWriteOncePod") && named.count > 1 {
            issues.forbidden(path, "may not use ReadWriteOncePod with other access modes")
        }
    }

    private static func storage(_ value: JSON?, at path: FieldPath, _ issues: inout Issues) {
        guard let value, let quantity = Quantity(value) else { return issues.required(path) }
        if quantity <= .zero { issues.invalid(path, value, "must be greater than zero") }
    }

    /// Checks `dataSource` and `dataSourceRef`. If both are set, they must be equal.
    private static func sources(_ spec: JSON, at path: FieldPath, _ issues: inout Issues) {
        let given = ["dataSource", "dataSourceRef"].filter(spec.has)
        for member in given { source(spec[member] ?? [:], at: path[member], &issues) }
        guard given.count == 2, let old = spec["dataSource"], let new = spec["dataSourceRef"] else { return }
        let place = JSON.string(path["dataSource"].text)
        if !new[text: "namespace"].isEmpty {
            issues.invalid(path, place, "may not be specified when dataSourceRef.namespace is specified")
        } else if ["apiGroup", "kind", "name"].contains(where: { old[$0] != new[$0] }) {
            issues.invalid(path, place, "must match dataSourceRef")
        }
    }

    private static func source(_ source: JSON, at path: FieldPath, _ issues: inout Issues) {
        issues.needText(source, "name", at: path)
        issues.needText(source, "kind", at: path)
        let group = source[text: "apiGroup"]
        if group.isEmpty && source["kind"] != "PersistentVolumeClaim" {
            issues.invalid(
                path, .string(source[text: "kind"]),
                "must be 'PersistentVolumeClaim' when referencing the default apiGroup")
        }
        if !group.isEmpty { issues.invalid(path["apiGroup"], .string(group), Names.dnsSubdomain(group)) }
        let namespace = source[text: "namespace"]
        if !namespace.isEmpty { issues.invalid(path["namespace"], .string(namespace), Names.label(namespace)) }
    }
}

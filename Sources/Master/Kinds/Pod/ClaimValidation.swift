// Validation of a PersistentVolumeClaim's spec, also used for the claim templates of ephemeral volumes.
import API
import Objects

enum ClaimValidation {
    private static let supportedAccessModes = ["ReadOnlyMany", "ReadWriteMany", "ReadWriteOnce", "ReadWriteOncePod"]

    static func validateTemplate(_ template: JSON, at path: FieldPath, _ issues: inout Issues) {
        validateTemplateMetadata(template, at: path, &issues)
        validateSpec(template["spec"] ?? [:], at: path["spec"], &issues)
    }

    /// The template of a claim, for a volume or for devices, may have only labels and annotations.
    static func validateTemplateMetadata(_ template: JSON, at path: FieldPath, _ issues: inout Issues) {
        let metadata = template["metadata"] ?? [:]
        Metadata.annotations(metadata["annotations"], at: path["metadata"]["annotations"], &issues)
        Metadata.labels(metadata["labels"], at: path["metadata"]["labels"], &issues)
        for field in metadata.object?.keys ?? [] where !["annotations", "labels"].contains(field) {
            // Kubernetes' message spells `uid` as `uID`.
            issues.forbidden(path["metadata"][field == "uid" ? "uID" : field], "cannot be set")
        }
    }

    static func validateSpec(_ spec: JSON, at path: FieldPath, _ issues: inout Issues) {
        validateRequiredAccessModes(spec[list: "accessModes"], at: path["accessModes"], &issues)
        validateStorageRequest(spec["resources", "requests", "storage"], at: path["resources"].key("storage"), &issues)
        for field in ["storageClassName", "volumeAttributesClassName"] where !spec[text: field].isEmpty {
            // `invalid` adds one error per problem in the list, so none for a valid value.
            issues.invalid(path[field], spec[field], Names.dnsSubdomain(spec[text: field]))
        }
        issues.oneOf(path["volumeMode"], spec["volumeMode"], ["Block", "Filesystem"])
        validateDataSources(spec, at: path, &issues)
        Selectors.check(spec["selector"], at: path["selector"], &issues)
    }

    private static func validateRequiredAccessModes(_ values: [JSON], at path: FieldPath, _ issues: inout Issues) {
        if values.isEmpty { issues.required(path, "at least 1 access mode is required") }
        validateAccessModes(values, at: path, &issues)
    }

    /// Checks the access modes of a claim or a volume.
    static func validateAccessModes(_ values: [JSON], at path: FieldPath, _ issues: inout Issues) {
        for mode in values { issues.oneOf(path, mode, supportedAccessModes) }
        let supportedModes = Set(values.compactMap(\.string)).intersection(supportedAccessModes)
        if supportedModes.contains("ReadWriteOncePod") && supportedModes.count > 1 {
            issues.forbidden(path, "may not use ReadWriteOncePod with other access modes")
        }
    }

    private static func validateStorageRequest(_ value: JSON?, at path: FieldPath, _ issues: inout Issues) {
        guard let value, let quantity = Quantity(value) else { return issues.required(path) }
        if quantity <= .zero { issues.invalid(path, value, "must be greater than zero") }
    }

    /// Checks `dataSource` and `dataSourceRef`. If both are set, they must be equal.
    private static func validateDataSources(_ spec: JSON, at path: FieldPath, _ issues: inout Issues) {
        let setFields = ["dataSource", "dataSourceRef"].filter(spec.has)
        for field in setFields { validateDataSource(spec[field] ?? [:], at: path[field], &issues) }
        guard setFields.count == 2, let dataSource = spec["dataSource"], let dataSourceRef = spec["dataSourceRef"]
        else { return }
        let printedPath = JSON.string(path["dataSource"].text)
        if !dataSourceRef[text: "namespace"].isEmpty {
            issues.invalid(path, printedPath, "may not be specified when dataSourceRef.namespace is specified")
        } else if ["apiGroup", "kind", "name"].contains(where: { dataSource[$0] != dataSourceRef[$0] }) {
            issues.invalid(path, printedPath, "must match dataSourceRef")
        }
    }

    private static func validateDataSource(_ source: JSON, at path: FieldPath, _ issues: inout Issues) {
        issues.requireString(source, "name", at: path)
        issues.requireString(source, "kind", at: path)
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

// Validation and update rules of CustomResourceDefinitions. A controller later checks the names for conflicts, and
// writes the conditions that say whether the CRD is served.
import API
import Objects

package struct CustomResourceDefinitionKind: StoredKind {
    static let cleanupFinalizer = "customresourcecleanup.apiextensions.k8s.io"
    /// Compiles the regular expressions and CEL rules of schemas.
    private let language: any SchemaLanguage

    package init(language: any SchemaLanguage) { self.language = language }

    package var isNamespaced: Bool { false }
    package func requiresQualifiedFinalizers(of object: JSON) -> Bool { false }
    package var hasStatus: Bool { true }
    package var hasGeneration: Bool { true }
    package var allowsUnconditionalUpdate: Bool { false }

    package func prepareNewObject(_ write: inout WriteRequest) {
        write.object["status"] = ["conditions": nil, "acceptedNames": ["plural": "", "kind": ""], "storedVersions": []]
        Self.recordStorageVersion(&write.object)
        Self.dropEmptyWebhook(&write.object)
    }

    package func prepareUpdatedObject(_ write: inout WriteRequest, old: JSON, subresource: String) {
        guard subresource.isEmpty else { return }
        Self.recordStorageVersion(&write.object)
        Self.dropEmptyWebhook(&write.object)
    }

    /// Kubernetes stores only the members of `webhook`, so the block is lost if they are empty.
    private static func dropEmptyWebhook(_ object: inout JSON) {
        guard let webhook = object["spec", "conversion", "webhook"], !webhook.has("clientConfig"),
            webhook[list: "conversionReviewVersions"].isEmpty
        else { return }
        object.setValue(nil, at: ["spec", "conversion", "webhook"])
    }

    /// Warns about the formats that have no effect, unless the stored definition has them too.
    package func warnings(_ write: WriteRequest) -> [String] {
        func formats(_ definition: JSON?) -> Set<String> {
            var found: Set<String> = []
            for version in definition?["spec", "versions"]?.elements ?? [] {
                Self.addUnknownFormats(of: version["schema", "openAPIV3Schema"] ?? [:], to: &found)
            }
            return found
        }
        let added: Set<String> = formats(write.object).subtracting(formats(write.old))
        return added.sorted().map { "unrecognized format \(Go.quote($0))" }
    }

    private static func addUnknownFormats(of node: JSON, to found: inout Set<String>) {
        let format: String = node[text: "format"]
        if !format.isEmpty && !TextFormat.isKnown(format, type: node[text: "type"]) { found.insert(format) }
        for child in SchemaStructure.children(of: node) { addUnknownFormats(of: child, to: &found) }
    }

    /// Adds the current storage version to `status.storedVersions`.
    private static func recordStorageVersion(_ object: inout JSON) {
        let storageVersion = object["spec", "versions"]?.elements.first { $0["storage"] == true }?["name"]
        var stored = object["status", "storedVersions"]?.elements ?? []
        if let storageVersion, !stored.contains(storageVersion) { stored.append(storageVersion) }
        object["status", "storedVersions"] = .array(stored)
    }

    package func check(_ object: JSON, _ issues: inout Issues) {
        let expectedName = "\(object["spec", "names", "plural"]?.string ?? "").\(object["spec", "group"]?.string ?? "")"
        Metadata.requireName(expectedName, of: object, "must be spec.names.plural+\".\"+spec.group", &issues)
        var check = DefinitionCheck(object, language)
        check.validateSpec()
        issues.add(check.issues.list)
        Self.validateNames(object["status", "acceptedNames"], "status.acceptedNames", &issues)
        Self.validateStoredVersions(object, &issues)
        Self.validateApprovalAnnotation(object, nil, &issues)
        Self.validatePruning(of: object, &issues)
    }

    private static func validatePruning(of object: JSON, _ issues: inout Issues) {
        if object["spec", "preserveUnknownFields"] == true {
            let instead = "set x-kubernetes-preserve-unknown-fields to true in spec.versions[*].schema instead"
            issues.invalid("spec.preserveUnknownFields", true, "cannot set to true, \(instead)")
        }
    }

    /// The fields in which a stored definition may keep a fault. A fault in the structure of a schema is not among
    /// them, because it would hide the faults of the schema's rules.
    private static let toleratedFields: [String] = [
        "conversionReviewVersions", "deprecationWarning", "jsonPath", "optionalOldSelf", "x-kubernetes-validations"
    ]

    private func validateSpecUpdate(_ new: JSON, _ old: JSON, _ issues: inout Issues) {
        issues.addNewFaults(of: new, since: old) { object, issues in
            var check = DefinitionCheck(object, old: old, language)
            check.validateSpec()
            let isStored: Bool = object["spec"] == old["spec"]
            issues.add(
                check.issues.list.filter { (fault: FieldError) in
                    let field: Substring = fault.field.split(byte: ".").last ?? ""
                    let isInDefault: Bool = fault.field.contains(".default")
                    return !isStored || isInDefault || Self.toleratedFields.contains { field.hasPrefix($0) }
                })
        }
        issues.addNewFaults(of: new, since: old, Self.validatePruning)
    }

    package func checkUpdate(_ new: JSON, _ old: JSON, subresource: String, _ issues: inout Issues) {
        Self.validateNames(new["status", "acceptedNames"], "status.acceptedNames", &issues)
        guard subresource.isEmpty else { return }
        // An unchanged spec is not validated again.
        guard new["spec"] != old["spec"] else { return Self.validateApprovalAnnotation(new, old, &issues) }
        validateSpecUpdate(new, old, &issues)
        if Definition.hasCondition("Established", old) {
            issues.immutable("spec.scope", new["spec", "scope"], old["spec", "scope"])
            issues.immutable("spec.names.kind", new["spec", "names", "kind"], old["spec", "names", "kind"])
        }
        issues.immutable("spec.group", new["spec", "group"], old["spec", "group"])
        issues.immutable("spec.names.plural", new["spec", "names", "plural"], old["spec", "names", "plural"])
        Self.validateStoredVersions(new, &issues)
        Self.validateApprovalAnnotation(new, old, &issues)
    }

    /// Adds the cleanup finalizer and the Terminating condition, so that the CRD stays until a controller has deleted
    /// all its custom resources.
    package func prepareForDelete(_ object: JSON, now: Double) -> JSON {
        if object.isBeingDeleted { return object }
        var marked = object
        if !marked.finalizers.contains(Self.cleanupFinalizer) {
            let finalizers = marked["metadata", "finalizers"]?.elements ?? []
            marked["metadata", "finalizers"] = .array(finalizers + [.string(Self.cleanupFinalizer)])
        }
        let message = "CustomResourceDefinition marked for deletion; CustomResource deletion will begin soon"
        var conditions = (marked["status", "conditions"]?.elements ?? []).filter { $0["type"] != "Terminating" }
        conditions.append([
            "type": "Terminating", "status": "True", "lastTransitionTime": .string(Timestamp.text(now)),
            "reason": "InstanceDeletionPending", "message": .string(message)
        ])
        marked["status", "conditions"] = .array(conditions)
        return marked
    }
}

extension CustomResourceDefinitionKind {
    /// Checks `spec.names` or `status.acceptedNames`. Empty names are not reported here.
    static func validateNames(_ names: JSON?, _ path: FieldPath, _ issues: inout Issues) {
        for name in ["plural", "singular", "kind", "listKind"] {
            let text = names?[name]?.string ?? ""
            if text.isEmpty { continue }
            let isKind = name == "kind" || name == "listKind"
            for problem in Names.dns1035Label(isKind ? text.lowercased() : text) {
                let detail = isKind ? "may have mixed case, but should otherwise match: \(problem)" : problem
                issues.invalid(path[name], .string(text), detail)
            }
        }
        for list in ["shortNames", "categories"] {
            for (index, item) in (names?[list]?.elements ?? []).enumerated() {
                // `invalid` adds one error per problem in the list, so none for a valid value.
                issues.invalid(path[list][index], item, Names.dns1035Label(item.string ?? ""))
            }
        }
        if let kind = names?["kind"]?.string, !kind.isEmpty, names?["listKind"]?.string == kind {
            issues.invalid(path["listKind"], .string(kind), "kind and listKind may not be the same")
        }
    }

    private static func validateStoredVersions(_ object: JSON, _ issues: inout Issues) {
        let path: FieldPath = "status.storedVersions"
        let stored = object["status", "storedVersions"]?.elements ?? []
        guard !stored.isEmpty else { return issues.invalid(path, .null, "must have at least one stored version") }
        let versions = object["spec", "versions"]?.elements ?? []
        for version in versions where version["storage"] == true {
            let name = version["name"] ?? ""
            if !stored.contains(name) {
                issues.invalid(path, .array(stored), "must have the storage version \(name.string ?? "")")
            }
        }
        let specVersions = Set(versions.compactMap { $0["name"]?.string })
        for (index, name) in stored.enumerated() where !specVersions.contains(name.string ?? "") {
            let version = name.string ?? ""
            issues.invalid(
                path[index], name,
                "missing from spec.versions; \(version) was previously a storage version, and must remain in "
                    + "spec.versions until a storage migration ensures no data remains persisted in \(version) and "
                    + "removes \(version) from status.storedVersions")
        }
    }

    private static let approvalAnnotation = "api-approved.kubernetes.io"

    /// Checks the approval annotation that groups of the Kubernetes project need.
    private static func validateApprovalAnnotation(_ new: JSON, _ old: JSON?, _ issues: inout Issues) {
        let group = new["spec", "group"]?.string ?? ""
        let isProtected = ["k8s.io", "kubernetes.io"].contains { group == $0 || group.hasSuffix(".\($0)") }
        let value = new.annotations[approvalAnnotation]
        guard isProtected else { return }
        if let old, old.annotations[approvalAnnotation] == value { return }
        let path = FieldPath("metadata.annotations").key(approvalAnnotation)
        let link = "see https://github.com/kubernetes/enhancements/pull/1111"
        let detail = "protected groups must have approval annotation \"\(approvalAnnotation)\""
        guard let value, !value.isEmpty else { return issues.required(path, "\(detail), \(link)") }
        if value.hasPrefix("unapproved") || value.contains("://") { return }
        issues.invalid(
            path, .string(value), "\(detail) with either a URL or a reason starting with \"unapproved\", \(link)")
    }
}

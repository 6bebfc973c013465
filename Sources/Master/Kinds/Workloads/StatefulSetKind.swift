// Validation and update rules of StatefulSets. The name must be a DNS label, because pod host names are derived from
// it.
import API
import Objects

struct StatefulSetKind: StoredKind {
    var nameRule: NameRule { .label }
    var hasStatus: Bool { true }
    var hasGeneration: Bool { true }
    private static let statusCounters = [
        "replicas", "readyReplicas", "currentReplicas", "updatedReplicas", "availableReplicas", "observedGeneration",
        "collisionCount"
    ]
    /// The fields of the spec that an update may change.
    private static let mutableFields: Set<String> = [
        "replicas", "ordinals", "template", "updateStrategy", "revisionHistoryLimit",
        "persistentVolumeClaimRetentionPolicy", "minReadySeconds"
    ]

    func prepareNewObject(_ write: inout WriteRequest) {
        write.object["status"] = ["replicas": 0, "availableReplicas": 0]
        dropGatedFields(&write.object, old: nil)
    }

    func prepareUpdatedObject(_ write: inout WriteRequest, old: JSON, subresource: String) {
        dropGatedFields(&write.object, old: old)
    }

    /// Kubernetes drops `maxUnavailable` by default, so a manifest that has it was tried with one pod at a time. A set
    /// that is stored with the field keeps it.
    private func dropGatedFields(_ set: inout JSON, old: JSON?) {
        GatedFields.dropFromTemplate(&set, old: old)
        func hasLimit(_ set: JSON?) -> Bool {
            set?["spec", "updateStrategy", "rollingUpdate"]?.has("maxUnavailable") == true
        }
        guard hasLimit(set), !hasLimit(old) else { return }
        set["spec", "updateStrategy", "rollingUpdate", "maxUnavailable"] = JSON?.none
    }

    func warnings(_ write: WriteRequest) -> [String] {
        var warnings = PodWarnings.forTemplate(write)
        for (i, claim) in (write.object["spec", "volumeClaimTemplates"]?.elements ?? []).enumerated() {
            // Kubernetes omits `spec` from the path on a create, and capitalizes it on an update.
            let claimPath: FieldPath = FieldPath("spec.volumeClaimTemplates")[i]
            let path: FieldPath = write.old == nil ? claimPath : claimPath["Spec"]
            warnings += VolumeWarnings.forFractionalStorage(claim["spec", "resources"], at: path["resources"])
        }
        if (write.object["spec", "revisionHistoryLimit"]?.int ?? 0) < 0 {
            let advice = "a negative value retains all historical revisions; a value >= 0 is recommended"
            warnings.append("spec.revisionHistoryLimit: \(advice)")
        }
        return warnings
    }

    func check(_ object: JSON, _ issues: inout Issues) {
        let spec = object["spec"] ?? [:]
        validatePolicies(spec, &issues)
        for (i, claim) in spec[list: "volumeClaimTemplates"].enumerated() {
            ClaimValidation.validateSpec(
                claim["spec"] ?? [:], at: FieldPath("spec.volumeClaimTemplates")[i]["spec"], &issues)
        }
        validateNonNegativeFields(spec, &issues)
        let name = spec[text: "serviceName"]
        if !name.isEmpty { issues.invalid("spec.serviceName", .string(name), Names.dnsLabel(name)) }
        validateSelectorAndTemplate(spec, old: nil, &issues)
    }

    func checkUpdate(_ new: JSON, _ old: JSON, subresource: String, _ issues: inout Issues) {
        if subresource == "status" { return validateStatus(new, old, &issues) }
        let (spec, oldSpec) = (Self.comparableSpec(new), Self.comparableSpec(old))
        validatePolicies(spec, &issues)
        validateNonNegativeFields(spec, &issues)
        validateSelectorAndTemplate(spec, old: oldSpec, &issues)
        let immutableFields = Set((spec.object?.keys ?? []) + (oldSpec.object?.keys ?? [])).subtracting(
            Self.mutableFields)
        if immutableFields.contains(where: { spec[$0] != oldSpec[$0] }) {
            let allowed =
                "'replicas', 'ordinals', 'template', 'updateStrategy', 'revisionHistoryLimit', "
                + "'persistentVolumeClaimRetentionPolicy' and 'minReadySeconds'"
            issues.forbidden("spec", "updates to statefulset spec for fields other than \(allowed) are forbidden")
        }
    }

    /// The spec without the types of its claims. Defaulting overwrites them, but a stored set may have others.
    private static func comparableSpec(_ set: JSON) -> JSON {
        var spec: JSON = set["spec"] ?? [:]
        spec.editElements("volumeClaimTemplates") { (claim: inout JSON) in
            for field in ["apiVersion", "kind"] { claim[field] = JSON?.none }
        }
        return spec
    }

    private func validatePolicies(_ spec: JSON, _ issues: inout Issues) {
        let management = spec[text: "podManagementPolicy"]
        let policies = ["OrderedReady", "Parallel"]
        if management.isEmpty { issues.required("spec.podManagementPolicy") }
        if !management.isEmpty && !policies.contains(management) {
            issues.invalid("spec.podManagementPolicy", .string(management), "must be 'OrderedReady' or 'Parallel'")
        }
        let strategy = spec["updateStrategy"] ?? [:]
        let path: FieldPath = "spec.updateStrategy"
        let rolling = strategy["rollingUpdate"]
        switch strategy[text: "type"] {
        case "": issues.required(path)
        case "OnDelete":
            if strategy.has("rollingUpdate") {
                issues.invalid(path["rollingUpdate"], rolling, "only allowed for updateStrategy 'RollingUpdate'")
            }
        case "RollingUpdate": if let rolling { validateRollingUpdate(rolling, at: path["rollingUpdate"], &issues) }
        default:
            let printedStrategy = strategy.printed(["type", "rollingUpdate"], stringFields: ["type"])
            issues.invalid(path, printedStrategy, "must be 'RollingUpdate' or 'OnDelete'")
        }
        let retention = spec["persistentVolumeClaimRetentionPolicy"]
        for field in ["whenDeleted", "whenScaled"] {
            let fieldPath = FieldPath("spec.persistentVolumeClaimRetentionPolicy")[field]
            if let retention, !retention.isNull { issues.oneOf(fieldPath, retention[field], ["Retain", "Delete"]) }
        }
    }

    private func validateRollingUpdate(_ rolling: JSON, at path: FieldPath, _ issues: inout Issues) {
        issues.nonNegative(path["partition"], rolling["partition"])
        guard rolling.has("maxUnavailable") else { return }
        let (maxUnavailablePath, value) = (path["maxUnavailable"], rolling["maxUnavailable"])
        WorkloadValidation.validateNumberOrPercent(value, at: maxUnavailablePath, &issues)
        if WorkloadValidation.isZero(value) { issues.invalid(maxUnavailablePath, value, "cannot be 0") }
        WorkloadValidation.validateNotAbove100Percent(value, at: maxUnavailablePath, &issues)
    }

    private func validateNonNegativeFields(_ spec: JSON, _ issues: inout Issues) {
        issues.nonNegative("spec.replicas", spec["replicas"])
        issues.nonNegative("spec.minReadySeconds", spec["minReadySeconds"])
        issues.nonNegative("spec.ordinals.start", spec["ordinals", "start"])
    }

    private func validateSelectorAndTemplate(_ spec: JSON, old: JSON?, _ issues: inout Issues) {
        let path: FieldPath = "spec.selector"
        let selector = spec["selector"]
        if spec.has("selector") {
            Selectors.check(selector, at: path, &issues)
            if Selectors.isEmpty(selector) {
                issues.invalid(path, Selectors.printed(selector), "empty selector is invalid for statefulset")
            }
        } else {
            issues.required(path)
        }
        // As in Kubernetes, this error has no detail.
        guard Selectors.isWellFormed(selector) else { return issues.invalid(path, Selectors.printed(selector), "") }
        let labels = spec["template", "metadata", "labels"]
        if !Selectors.isEmpty(selector) || selector == nil, !MatchSelector(selector).matches(labels?.stringMap ?? [:]) {
            issues.invalid(
                "spec.template.metadata.labels", labels?.sorted, "`selector` does not match template `labels`")
        }
        func effective(_ spec: JSON) -> JSON { ["template": effectiveTemplate(spec)] }
        WorkloadValidation.validateTemplate(effective(spec), old: old.map(effective), owner: "StatefulSet", &issues)
    }

    /// The template as its pods will use it: with the claims as volumes, and without `hostname` and `subdomain`, which
    /// the controller sets.
    private func effectiveTemplate(_ spec: JSON) -> JSON {
        var template = spec["template"] ?? [:]
        let names: Set<String> = Set(spec[list: "volumeClaimTemplates"].map(\.name))
        guard template["spec"] != nil else { return template }
        for field in ["subdomain", "hostname"] { template["spec", field] = nil }
        guard !names.isEmpty else { return template }
        let claims = names.sorted().map { name -> JSON in
            ["name": .string(name), "persistentVolumeClaim": ["claimName": .string(name)]]
        }
        let otherVolumes = (template["spec"]?[list: "volumes"] ?? []).filter { !names.contains($0[text: "name"]) }
        template["spec", "volumes"] = .array(claims + otherVolumes)
        return template
    }

    private func validateStatus(_ new: JSON, _ old: JSON, _ issues: inout Issues) {
        let status = new["status"] ?? [:]
        let path: FieldPath = "status"
        for field in Self.statusCounters { issues.nonNegative(path[field], status[field]) }
        func count(_ field: String) -> Int64 { status[field]?.int ?? 0 }
        for field in ["readyReplicas", "currentReplicas", "updatedReplicas", "availableReplicas"]
        where count(field) > count("replicas") {
            issues.invalid(path[field], .int(count(field)), "cannot be greater than status.replicas")
        }
        if count("availableReplicas") > count("readyReplicas") {
            issues.invalid(
                path["availableReplicas"], .int(count("availableReplicas")),
                "cannot be greater than status.readyReplicas")
        }
        WorkloadValidation.validateCollisionCount(new, old, &issues)
    }
}

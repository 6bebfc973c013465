// Validation and update rules of StatefulSets. The name must be a DNS label, because pod host names are derived from
// it.
import API
import Objects

struct StatefulSetKind: StoredKind {
    init() {}
    var names: NameRule { .label }
    var hasStatus: Bool { true }
    var hasGeneration: Bool { true }
    private static let counts = [
        "replicas", "readyReplicas", "currentReplicas", "updatedReplicas", "availableReplicas", "observedGeneration",
        "collisionCount"
    ]
    /// The members of the spec that an update may change.
    private static let mutable: Set<String> = [
        "replicas", "ordinals", "template", "updateStrategy", "revisionHistoryLimit",
        "persistentVolumeClaimRetentionPolicy", "minReadySeconds"
    ]

    func fill(_ write: inout WriteRequest) {
        write.object["status"] = ["replicas": 0, "availableReplicas": 0]
        GatedFields.dropFromTemplate(&write.object, old: nil)
    }

    func fillUpdate(_ write: inout WriteRequest, old: JSON, subresource: String) {
        GatedFields.dropFromTemplate(&write.object, old: old)
    }

    func warnings(_ write: WriteRequest) -> [String] {
        var list = PodWarnings.ofTemplate(write)
        if write.object["spec", "revisionHistoryLimit"]?.int ?? 0 < 0 {
            let advice = "a negative value retains all historical revisions; a value >= 0 is recommended"
            list.append("spec.revisionHistoryLimit: \(advice)")
        }
        return list
    }

    func check(_ object: JSON, _ issues: inout Issues) {
        let spec = object["spec"] ?? [:]
        strategies(spec, &issues)
        for (i, claim) in spec[list: "volumeClaimTemplates"].enumerated() {
            ClaimValidation.spec(claim["spec"] ?? [:], at: FieldPath("spec.volumeClaimTemplates")[i]["spec"], &issues)
        }
        numbers(spec, &issues)
        let name = spec[text: "serviceName"]
        if !name.isEmpty { issues.invalid("spec.serviceName", .string(name), Names.dnsLabel(name)) }
        selectorAndTemplate(spec, old: nil, &issues)
    }

    func checkUpdate(_ new: JSON, _ old: JSON, subresource: String, _ issues: inout Issues) {
        if subresource == "status" { return status(new, old, &issues) }
        let (spec, before) = (new["spec"] ?? [:], old["spec"] ?? [:])
        strategies(spec, &issues)
        numbers(spec, &issues)
        selectorAndTemplate(spec, old: before, &issues)
        let members = Set((spec.object?.keys ?? []) + (before.object?.keys ?? [])).subtracting(Self.mutable)
        if members.contains(where: { spec[$0] != before[$0] }) {
            let allowed =
                "'replicas', 'ordinals', 'template', 'updateStrategy', 'revisionHistoryLimit', "
                + "'persistentVolumeClaimRetentionPolicy' and 'minReadySeconds'"
            issues.forbidden("spec", "updates to statefulset spec for fields other than \(allowed) are forbidden")
        }
    }

    private func strategies(_ spec: JSON, _ issues: inout Issues) {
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
        case "RollingUpdate": if let rolling { self.rolling(rolling, at: path["rollingUpdate"], &issues) }
        default:
            let shown = strategy.printed(["type", "rollingUpdate"], stringFields: ["type"])
            issues.invalid(path, shown, "must be 'RollingUpdate' or 'OnDelete'")
        }
        let retention = spec["persistentVolumeClaimRetentionPolicy"]
        for member in ["whenDeleted", "whenScaled"] {
            let place = FieldPath("spec.persistentVolumeClaimRetentionPolicy")[member]
            if let retention, !retention.isNull { issues.oneOf(place, retention[member], ["Retain", "Delete"]) }
        }
    }

    private func rolling(_ rolling: JSON, at path: FieldPath, _ issues: inout Issues) {
        issues.nonNegative(path["partition"], rolling["partition"])
        guard rolling.has("maxUnavailable") else { return }
        let (place, value) = (path["maxUnavailable"], rolling["maxUnavailable"])
        WorkloadValidation.numberOrPercent(value, at: place, &issues)
        if WorkloadValidation.isZero(value) { issues.invalid(place, value, "cannot be 0") }
        WorkloadValidation.notAbove100Percent(value, at: place, &issues)
    }

    private func numbers(_ spec: JSON, _ issues: inout Issues) {
        issues.nonNegative("spec.replicas", spec["replicas"])
        issues.nonNegative("spec.minReadySeconds", spec["minReadySeconds"])
        issues.nonNegative("spec.ordinals.start", spec["ordinals", "start"])
    }

    private func selectorAndTemplate(_ spec: JSON, old: JSON?, _ issues: inout Issues) {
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
        guard Selectors.isWellFormed(selector) else { return issues.invalid(path, Selectors.printed(selector), "") }
        let labels = spec["template", "metadata", "labels"]
        if !Selectors.isEmpty(selector), !MatchSelector(selector).matches(labels?.stringMap ?? [:]) {
            issues.invalid(
                "spec.template.metadata.labels", labels?.sorted, "`selector` does not match template `labels`")
        }
        PodSpecValidation.template(
            template(spec), replacing: old.map(template), at: "spec.template", &issues)
        if spec["template", "spec", "restartPolicy"] != "Always" {
            issues.unsupported(
                "spec.template.spec.restartPolicy", spec["template", "spec", "restartPolicy"], ["Always"])
        }
        if spec["template", "spec", "activeDeadlineSeconds"]?.int != nil {
            issues.forbidden(
                "spec.template.spec.activeDeadlineSeconds", "activeDeadlineSeconds in StatefulSet is not Supported")
        }
    }

    /// The template as its pods will use it: with the claims as volumes, and without `hostname` and `subdomain`, which
    /// the controller sets.
    private func template(_ spec: JSON) -> JSON {
        var template = spec["template"] ?? [:]
        let names = spec[list: "volumeClaimTemplates"].map(\.name)
        guard template["spec"] != nil else { return template }
        for member in ["subdomain", "hostname"] { template["spec", member] = nil }
        guard !names.isEmpty else { return template }
        let claims = names.map { name -> JSON in
            ["name": .string(name), "persistentVolumeClaim": ["claimName": .string(name)]]
        }
        let others = (template["spec"]?[list: "volumes"] ?? []).filter { !names.contains($0[text: "name"]) }
        template["spec", "volumes"] = .array(claims + others)
        return template
    }

    private func status(_ new: JSON, _ old: JSON, _ issues: inout Issues) {
        let status = new["status"] ?? [:]
        let path: FieldPath = "status"
        for member in Self.counts { issues.nonNegative(path[member], status[member]) }
        func count(_ member: String) -> Int64 { status[member]?.int ?? 0 }
        for member in ["readyReplicas", "currentReplicas", "updatedReplicas", "availableReplicas"]
        where count(member) > count("replicas") {
            issues.invalid(path[member], .int(count(member)), "cannot be greater than status.replicas")
        }
        if count("availableReplicas") > count("readyReplicas") {
            issues.invalid(
                path["availableReplicas"], .int(count("availableReplicas")),
                "cannot be greater than status.readyReplicas")
        }
        WorkloadValidation.collisions(new, old, &issues)
    }
}

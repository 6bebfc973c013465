// Validation of DaemonSets and of the ControllerRevisions that store their history.
import API
import Objects

struct DaemonSetKind: StoredKind {
    init() {}
    var hasStatus: Bool { true }
    var hasGeneration: Bool { true }
    private static let generation = "deprecated.daemonset.template.generation"
    private static let counts = [
        "currentNumberScheduled", "numberMisscheduled", "desiredNumberScheduled", "numberReady", "observedGeneration",
        "updatedNumberScheduled", "numberAvailable", "numberUnavailable", "collisionCount"
    ]

    func fill(_ write: inout WriteRequest) {
        GatedFields.dropFromTemplate(&write.object, old: nil)
        write.object["metadata", "annotations", Self.generation] = "1"
        for count in ["currentNumberScheduled", "numberMisscheduled", "desiredNumberScheduled", "numberReady"] {
            write.object["status", count] = 0
        }
    }

    func fillUpdate(_ write: inout WriteRequest, old: JSON, subresource: String) {
        GatedFields.dropFromTemplate(&write.object, old: old)
        let before = old.annotations[Self.generation].flatMap { Int64($0) } ?? 1
        let isChanged = write.object["spec", "template"] != old["spec", "template"]
        write.object["metadata", "annotations", Self.generation] = .string(String(isChanged ? before &+ 1 : before))
    }

    func warnings(_ write: WriteRequest) -> [String] { PodWarnings.ofTemplate(write) }

    func check(_ object: JSON, _ issues: inout Issues) { spec(object["spec"] ?? [:], old: nil, &issues) }

    func checkUpdate(_ new: JSON, _ old: JSON, subresource: String, _ issues: inout Issues) {
        if subresource == "status" {
            for member in Self.counts { issues.nonNegative(FieldPath("status")[member], new["status", member]) }
            return WorkloadValidation.collisions(new, old, &issues)
        }
        spec(new["spec"] ?? [:], old: old["spec"], &issues)
        issues.immutable(
            "spec.selector", Selectors.printed(new["spec", "selector"]), Selectors.printed(old["spec", "selector"]))
    }

    private func spec(_ spec: JSON, old: JSON?, _ issues: inout Issues) {
        let selector = spec["selector"]
        Selectors.check(selector, at: "spec.selector", &issues)
        let labels = spec["template", "metadata", "labels"]
        if Selectors.isWellFormed(selector), !MatchSelector(selector).matches(labels?.stringMap ?? [:]) {
            issues.invalid(
                "spec.template.metadata.labels", labels?.sorted, "`selector` does not match template `labels`")
        }
        if spec.has("selector") && Selectors.isEmpty(selector) {
            issues.invalid("spec.selector", Selectors.printed(selector), "empty selector is invalid for daemonset")
        }
        WorkloadValidation.template(spec, old: old, owner: "DaemonSet", &issues)
        issues.nonNegative("spec.minReadySeconds", spec["minReadySeconds"])
        strategy(spec["updateStrategy"] ?? [:], &issues)
        issues.nonNegative("spec.revisionHistoryLimit", spec["revisionHistoryLimit"])
    }

    private func strategy(_ strategy: JSON, _ issues: inout Issues) {
        switch strategy["type"]?.string ?? "" {
        case "OnDelete": break
        case "RollingUpdate": rolling(strategy["rollingUpdate"], &issues)
        case let other:
            let rolling = strategy["rollingUpdate"].map(WorkloadValidation.printed) ?? .null
            let shown: JSON = ["Type": .string(other), "RollingUpdate": rolling]
            issues.unsupported("spec.updateStrategy", shown, ["RollingUpdate", "OnDelete"])
        }
    }

    private func rolling(_ rolling: JSON?, _ issues: inout Issues) {
        let path: FieldPath = "spec.updateStrategy.rollingUpdate"
        guard let rolling, !rolling.isNull else { return issues.required(path, "") }
        for member in ["maxUnavailable", "maxSurge"] {
            WorkloadValidation.numberOrPercent(rolling[member], at: path[member], &issues)
            WorkloadValidation.notAbove100Percent(rolling[member], at: path[member], &issues)
        }
        let noUnavailable = WorkloadValidation.isZero(rolling["maxUnavailable"])
        let noSurge = WorkloadValidation.isZero(rolling["maxSurge"])
        if noUnavailable && noSurge { issues.required(path["maxUnavailable"], "cannot be 0 when maxSurge is 0") }
        if !noUnavailable && !noSurge {
            issues.invalid(path["maxSurge"], rolling["maxSurge"], "may not be set when maxUnavailable is non-zero")
        }
    }
}

struct ControllerRevisionKind: StoredKind {
    init() {}
    func check(_ object: JSON, _ issues: inout Issues) {
        issues.nonNegative("revision", object["revision"])
        if !object.has("data") {
            issues.required("data", "data is mandatory")
        } else if object["data"]?.object == nil {
            issues.required("data", "data must be a valid JSON object")
        }
    }

    func checkUpdate(_ new: JSON, _ old: JSON, subresource: String, _ issues: inout Issues) {
        check(new, &issues)
        issues.immutable("data", new["data"], old["data"])
    }
}

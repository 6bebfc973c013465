// Validation of DaemonSets and of the ControllerRevisions that store their history.
import API
import Objects

struct DaemonSetKind: StoredKind {
    var hasStatus: Bool { true }
    var hasGeneration: Bool { true }
    /// The annotation that counts the changes of the pod template.
    private static let templateGenerationAnnotation = "deprecated.daemonset.template.generation"
    private static let statusCounters = [
        "currentNumberScheduled", "numberMisscheduled", "desiredNumberScheduled", "numberReady", "observedGeneration",
        "updatedNumberScheduled", "numberAvailable", "numberUnavailable", "collisionCount"
    ]

    func prepareNewObject(_ write: inout WriteRequest) {
        GatedFields.dropFromTemplate(&write.object, old: nil)
        let given: Int64 = write.object.annotations[Self.templateGenerationAnnotation].flatMap { Int64($0) } ?? 1
        write.object["metadata", "annotations", Self.templateGenerationAnnotation] = .string(String(max(1, given)))
        for count in ["currentNumberScheduled", "numberMisscheduled", "desiredNumberScheduled", "numberReady"] {
            write.object["status", count] = 0
        }
    }

    func prepareUpdatedObject(_ write: inout WriteRequest, old: JSON, subresource: String) {
        GatedFields.dropFromTemplate(&write.object, old: old)
        let oldGeneration = old.annotations[Self.templateGenerationAnnotation].flatMap { Int64($0) } ?? 1
        let isChanged = write.object["spec", "template"] != old["spec", "template"]
        write.object["metadata", "annotations", Self.templateGenerationAnnotation] = .string(
            String(isChanged ? oldGeneration &+ 1 : oldGeneration))
    }

    func warnings(_ write: WriteRequest) -> [String] {
        write.object["spec", "template"] == write.old?["spec", "template"] ? [] : PodWarnings.forTemplate(write)
    }

    func check(_ object: JSON, _ issues: inout Issues) { validateSpec(object["spec"] ?? [:], old: nil, &issues) }

    func checkUpdate(_ new: JSON, _ old: JSON, subresource: String, _ issues: inout Issues) {
        if subresource == "status" {
            for field in Self.statusCounters { issues.nonNegative(FieldPath("status")[field], new["status", field]) }
            return WorkloadValidation.validateCollisionCount(new, old, &issues)
        }
        validateSpec(new["spec"] ?? [:], old: old["spec"], &issues)
        issues.immutable(
            "spec.selector", Selectors.printed(new["spec", "selector"]), Selectors.printed(old["spec", "selector"]))
    }

    private func validateSpec(_ spec: JSON, old: JSON?, _ issues: inout Issues) {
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
        WorkloadValidation.validateTemplate(spec, old: old, owner: "DaemonSet", &issues)
        issues.nonNegative("spec.minReadySeconds", spec["minReadySeconds"])
        validateUpdateStrategy(spec["updateStrategy"] ?? [:], &issues)
        issues.nonNegative("spec.revisionHistoryLimit", spec["revisionHistoryLimit"])
    }

    private func validateUpdateStrategy(_ strategy: JSON, _ issues: inout Issues) {
        switch strategy["type"]?.string ?? "" {
        case "OnDelete": break
        case "RollingUpdate": validateRollingUpdate(strategy["rollingUpdate"], &issues)
        case let other:
            let rolling = strategy["rollingUpdate"].map(WorkloadValidation.printed) ?? .null
            // The error shows the strategy as Kubernetes prints its Go struct.
            let printedStrategy: JSON = ["Type": .string(other), "RollingUpdate": rolling]
            issues.unsupported("spec.updateStrategy", printedStrategy, ["RollingUpdate", "OnDelete"])
        }
    }

    private func validateRollingUpdate(_ rolling: JSON?, _ issues: inout Issues) {
        let path: FieldPath = "spec.updateStrategy.rollingUpdate"
        guard let rolling, !rolling.isNull else { return issues.required(path, "") }
        for field in ["maxUnavailable", "maxSurge"] {
            WorkloadValidation.validateNumberOrPercent(rolling[field], at: path[field], &issues)
            WorkloadValidation.validateNotAbove100Percent(rolling[field], at: path[field], &issues)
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

// Validation and update rules of Deployments.
import API
import Objects

struct DeploymentKind: StoredKind {
    var hasStatus: Bool { true }
    var hasGeneration: Bool { true }

    /// Whether the spec or the annotations have changed. Annotations count as in Kubernetes, because they are copied to
    /// the ReplicaSets.
    func changesGeneration(_ new: JSON, _ old: JSON) -> Bool {
        new["spec"] != old["spec"] || new.annotations != old.annotations
    }

    /// Drops the pod fields that upstream disables by default with a feature gate.
    func prepareNewObject(_ write: inout WriteRequest) { GatedFields.dropFromTemplate(&write.object, old: nil) }

    func prepareUpdatedObject(_ write: inout WriteRequest, old: JSON, subresource: String) {
        // As in upstream, an update of the status cannot change the labels.
        if subresource == "status" { write.object["metadata", "labels"] = old["metadata", "labels"] }
        GatedFields.dropFromTemplate(&write.object, old: old)
    }

    func warnings(_ write: WriteRequest) -> [String] {
        PodWarnings.forName(write, use: "Pod names and hostnames") + PodWarnings.forTemplate(write)
    }

    func check(_ object: JSON, _ issues: inout Issues) { validateSpec(object["spec"] ?? [:], old: nil, &issues) }

    func checkUpdate(_ new: JSON, _ old: JSON, subresource: String, _ issues: inout Issues) {
        if subresource == "status" {
            // No counter in `all` may be negative, and none in `bounded` may exceed `status.replicas`.
            let all = [
                "observedGeneration", "replicas", "updatedReplicas", "readyReplicas", "availableReplicas",
                "unavailableReplicas", "terminatingReplicas", "collisionCount"
            ]
            WorkloadValidation.validateStatusCounters(
                new["status"], all: all, bounded: ["updatedReplicas", "readyReplicas", "availableReplicas"], &issues)
            return WorkloadValidation.validateCollisionCount(new, old, &issues)
        }
        validateSpec(new["spec"] ?? [:], old: old["spec"], &issues)
        issues.immutable(
            "spec.selector", Selectors.printed(new["spec", "selector"]), Selectors.printed(old["spec", "selector"]))
    }

    private func validateSpec(_ spec: JSON, old: JSON?, _ issues: inout Issues) {
        issues.nonNegative("spec.replicas", spec["replicas"])
        WorkloadValidation.validateSelectorAndTemplate(spec, old: old, kind: "deployment", &issues)
        validateStrategy(spec["strategy"] ?? [:], &issues)
        issues.nonNegative("spec.minReadySeconds", spec["minReadySeconds"])
        issues.nonNegative("spec.revisionHistoryLimit", spec["revisionHistoryLimit"])
        guard let deadline = spec["progressDeadlineSeconds"]?.int else { return }
        issues.nonNegative("spec.progressDeadlineSeconds", .int(deadline))
        if deadline <= (spec["minReadySeconds"]?.int ?? 0) {
            issues.invalid("spec.progressDeadlineSeconds", .int(deadline), "must be greater than minReadySeconds")
        }
    }

    private func validateStrategy(_ strategy: JSON, _ issues: inout Issues) {
        let rolling = strategy["rollingUpdate"]
        switch strategy["type"]?.string ?? "" {
        case "Recreate":
            if rolling != nil && rolling?.isNull != true {
                issues.forbidden(
                    "spec.strategy.rollingUpdate", "may not be specified when strategy `type` is 'Recreate'")
            }
        case "RollingUpdate": validateRollingUpdate(rolling, &issues)
        case let other:
            // The error shows the strategy as Kubernetes prints its Go struct.
            let printedStrategy: JSON = [
                "Type": .string(other), "RollingUpdate": rolling.map(WorkloadValidation.printed) ?? .null
            ]
            issues.unsupported("spec.strategy", printedStrategy, ["Recreate", "RollingUpdate"])
        }
    }

    private func validateRollingUpdate(_ rolling: JSON?, _ issues: inout Issues) {
        let path: FieldPath = "spec.strategy.rollingUpdate"
        guard let rolling, !rolling.isNull else {
            return issues.required(path, "this should be defaulted and never be nil")
        }
        WorkloadValidation.validateNumberOrPercent(rolling["maxUnavailable"], at: path["maxUnavailable"], &issues)
        WorkloadValidation.validateNumberOrPercent(rolling["maxSurge"], at: path["maxSurge"], &issues)
        if WorkloadValidation.isZero(rolling["maxUnavailable"]) && WorkloadValidation.isZero(rolling["maxSurge"]) {
            issues.invalid(path["maxUnavailable"], rolling["maxUnavailable"], "may not be 0 when `maxSurge` is 0")
        }
        WorkloadValidation.validateNotAbove100Percent(rolling["maxUnavailable"], at: path["maxUnavailable"], &issues)
    }
}

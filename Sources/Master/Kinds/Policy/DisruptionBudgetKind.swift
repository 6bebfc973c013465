// Validation of PodDisruptionBudgets, which limit how many of the selected pods may be evicted at a time.
import API
import Objects

struct DisruptionBudgetKind: StoredKind {
    var hasStatus: Bool { true }
    var hasGeneration: Bool { true }
    var allowsUnconditionalUpdate: Bool { false }
    var nameRule: NameRule { .pathSegment }

    func requiresQualifiedFinalizers(of object: JSON) -> Bool { false }
    private static let statusCounters = ["disruptionsAllowed", "currentHealthy", "desiredHealthy", "expectedPods"]

    func prepareNewObject(_ write: inout WriteRequest) {
        write.object["status"] = [
            "disruptionsAllowed": 0, "currentHealthy": 0, "desiredHealthy": 0, "expectedPods": 0
        ]
    }

    func check(_ object: JSON, _ issues: inout Issues) {
        let spec = object["spec"] ?? [:]
        let path: FieldPath = "spec"
        let limits = ["minAvailable", "maxUnavailable"]
        if limits.allSatisfy(spec.has) {
            let specFields = ["minAvailable", "selector", "maxUnavailable", "unhealthyPodEvictionPolicy"]
            let printedSpec = spec.printed(specFields)
            issues.invalid(path, printedSpec, "minAvailable and maxUnavailable cannot be both set")
        }
        for field in limits where spec.has(field) {
            WorkloadValidation.validateNumberOrPercent(spec[field], at: path[field], &issues)
            WorkloadValidation.validateNotAbove100Percent(spec[field], at: path[field], &issues)
        }
        Selectors.check(spec["selector"], at: path["selector"], &issues)
        issues.oneOf(
            path["unhealthyPodEvictionPolicy"], spec["unhealthyPodEvictionPolicy"], ["AlwaysAllow", "IfHealthyBudget"])
    }

    func checkUpdate(_ new: JSON, _ old: JSON, subresource: String, _ issues: inout Issues) {
        guard subresource == "status" else { return issues.addNewFaults(of: new, since: old, check) }
        ConditionValidation.checkUpdate(new, old, &issues)
        for field in Self.statusCounters { issues.nonNegative(FieldPath("status")[field], new["status", field]) }
    }
}

// Validation of PodDisruptionBudgets, which limit how many of the selected pods may be evicted at a time.
import API
import Objects

struct DisruptionBudgetKind: StoredKind {
    init() {}
    var hasStatus: Bool { true }
    var hasGeneration: Bool { true }
    var allowsUnconditionalUpdate: Bool { false }
    private static let counts = ["disruptionsAllowed", "currentHealthy", "desiredHealthy", "expectedPods"]

    func fill(_ write: inout WriteRequest) {
        write.object["status"] = [
            "disruptionsAllowed": 0, "currentHealthy": 0, "desiredHealthy": 0, "expectedPods": 0
        ]
    }

    func check(_ object: JSON, _ issues: inout Issues) {
        let spec = object["spec"] ?? [:]
        let path: FieldPath = "spec"
        let limits = ["minAvailable", "maxUnavailable"]
        if limits.allSatisfy(spec.has) {
            let members = ["minAvailable", "selector", "maxUnavailable", "unhealthyPodEvictionPolicy"]
            let shown = spec.printed(members)
            issues.invalid(path, shown, "minAvailable and maxUnavailable cannot be both set")
        }
        for member in limits where spec.has(member) {
            WorkloadValidation.numberOrPercent(spec[member], at: path[member], &issues)
            WorkloadValidation.notAbove100Percent(spec[member], at: path[member], &issues)
        }
        Selectors.check(spec["selector"], at: path["selector"], &issues)
        issues.oneOf(
            path["unhealthyPodEvictionPolicy"], spec["unhealthyPodEvictionPolicy"], ["AlwaysAllow", "IfHealthyBudget"])
    }

    func checkUpdate(_ new: JSON, _ old: JSON, subresource: String, _ issues: inout Issues) {
        guard subresource == "status" else { return check(new, &issues) }
        ConditionValidation.check(new["status"]?[list: "conditions"] ?? [], at: "status.conditions", &issues)
        for member in Self.counts { issues.nonNegative(FieldPath("status")[member], new["status", member]) }
    }
}

// Validation of the standard status conditions (`metav1.Condition`) that newer kinds use.
import API
import Objects

/// Validates conditions that have a reason, a transition time and an `observedGeneration`.
enum ConditionValidation {
    static func check(_ conditions: [JSON], at path: FieldPath, _ issues: inout Issues) {
        var types = Set<String>()
        for (i, condition) in conditions.enumerated() {
            let place = path[i]
            let type = condition[text: "type"]
            if !type.isEmpty && !types.insert(type).inserted { issues.duplicate(place["type"], .string(type)) }
            if type.isEmpty {
                issues.required(place["type"], "must be set")
            } else {
                issues.invalid(place["type"], .string(type), Names.qualifiedName(type))
            }
            let status = condition["status"] ?? ""
            if !["True", "False", "Unknown"].contains(status) {
                issues.unsupported(place["status"], status, ["False", "True", "Unknown"])
            }
            issues.nonNegative(place["observedGeneration"], condition["observedGeneration"])
            if !condition.has("lastTransitionTime") { issues.required(place["lastTransitionTime"], "must be set") }
            if condition[text: "reason"].isEmpty { issues.required(place["reason"], "must be set") }
        }
    }
}

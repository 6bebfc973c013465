// Validation of the standard status conditions (`metav1.Condition`) that newer kinds use.
import API
import Objects

/// Validates conditions that have a reason, a transition time and an `observedGeneration`.
enum ConditionValidation {
    static func check(_ conditions: [JSON], at path: FieldPath, _ issues: inout Issues) {
        var types = Set<String>()
        for (i, condition) in conditions.enumerated() {
            let conditionPath = path[i]
            let type = condition[text: "type"]
            if !type.isEmpty && !types.insert(type).inserted { issues.duplicate(conditionPath["type"], .string(type)) }
            if type.isEmpty {
                issues.required(conditionPath["type"], "must be set")
            } else {
                // `invalid` adds one error per problem in the list, so none for a valid value.
                issues.invalid(conditionPath["type"], .string(type), Names.qualifiedName(type))
            }
            let status = condition["status"] ?? ""
            if !["True", "False", "Unknown"].contains(status) {
                issues.unsupported(conditionPath["status"], status, ["False", "True", "Unknown"])
            }
            issues.nonNegative(conditionPath["observedGeneration"], condition["observedGeneration"])
            if !condition.has("lastTransitionTime") {
                issues.required(conditionPath["lastTransitionTime"], "must be set")
            }
            if condition[text: "reason"].isEmpty { issues.required(conditionPath["reason"], "must be set") }
        }
    }
}

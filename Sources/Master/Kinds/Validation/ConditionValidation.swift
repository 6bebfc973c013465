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
            let reason: String = condition[text: "reason"]
            if reason.isEmpty {
                issues.required(conditionPath["reason"], "must be set")
            } else if !isReason(Array(reason.utf8)) {
                issues.invalid(conditionPath["reason"], .string(reason), reasonRule)
            }
        }
    }

    private static let reasonRule: String =
        "a condition reason must start with alphabetic character, optionally followed by a string of alphanumeric "
        + "characters or '_,:', and must end with an alphanumeric character or '_' (e.g. 'my_name',  or 'MY_NAME',  or "
        + "'MyName',  or 'ReasonA,ReasonB',  or 'ReasonA:ReasonB', regex used for validation is "
        + "'[A-Za-z]([A-Za-z0-9_,:]*[A-Za-z0-9_])?')"

    private static func isReason(_ bytes: [UInt8]) -> Bool {
        func isLetter(_ byte: UInt8) -> Bool { (UInt8(ascii: "a")...UInt8(ascii: "z")).contains(byte | 0x20) }
        guard let first = bytes.first, let last = bytes.last, isLetter(first), !",:".utf8.contains(last) else {
            return false
        }
        return bytes.allSatisfy { isLetter($0) || "0123456789_,:".utf8.contains($0) }
    }
}

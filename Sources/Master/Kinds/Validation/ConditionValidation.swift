// Validation of the standard status conditions (`metav1.Condition`) that newer kinds use.
import API
import Objects

/// Validates conditions that have a reason, a transition time and an `observedGeneration`.
enum ConditionValidation {
    private static let reasonBytesMax: Int = 1024
    private static let messageBytesMax: Int = 32 * 1024

    /// Checks the conditions in the status of an updated object.
    static func checkUpdate(_ new: JSON, _ old: JSON, _ issues: inout Issues) {
        issues.addNewFaults(of: new, since: old) { object, issues in
            check(object["status", "conditions"]?.elements ?? [], at: "status.conditions", &issues)
        }
    }

    static func check(_ conditions: [JSON], at path: FieldPath, _ issues: inout Issues) {
        var types = Set<String>()
        for (i, condition) in conditions.enumerated() {
            let conditionPath = path[i]
            let type = condition[text: "type"]
            if !types.insert(type).inserted { issues.duplicate(conditionPath["type"], .string(type)) }
            // `invalid` adds one error per problem in the list, so none for a valid value.
            issues.invalid(conditionPath["type"], .string(type), Names.qualifiedName(type))
            let status = condition["status"] ?? ""
            if !["True", "False", "Unknown"].contains(status) {
                issues.unsupported(conditionPath["status"], status, ["False", "True", "Unknown"])
            }
            if let generation = condition["observedGeneration"]?.int, generation < 0 {
                let detail: String = "must be greater than or equal to zero"
                issues.invalid(conditionPath["observedGeneration"], .int(generation), detail)
            }
            if !condition.has("lastTransitionTime") { issues.required(conditionPath["lastTransitionTime"]) }
            let reason: String = condition[text: "reason"]
            if reason.isEmpty {
                issues.required(conditionPath["reason"])
            } else if !isReason(Array(reason.utf8)) {
                issues.invalid(conditionPath["reason"], .string(reason), reasonRule)
            }
            for (field, limit) in [("reason", reasonBytesMax), ("message", messageBytesMax)]
            where condition[text: field].utf8.count > limit {
                issues.tooLong(conditionPath[field], bytesMax: limit)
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

// Validation of a container's restart settings: `restartPolicy`, `restartPolicyRules` and `resizePolicy`.
import API
import Objects

enum RestartValidation {
    private static let rulesMax = 20
    private static let exitCodesMax = 255

    /// Checks a container's own restart policy and rules. Without them the pod's policy applies.
    static func check(_ container: JSON, isInit: Bool, at path: FieldPath, _ issues: inout Issues) {
        let rules = container[list: "restartPolicyRules"]
        if container.has("restartPolicy") {
            issues.oneOf(path["restartPolicy"], container["restartPolicy"], ["Always", "Never", "OnFailure"])
        } else if rules.isEmpty {
            return
        } else {
            issues.required(path["restartPolicy"], "must specify restartPolicy when restart rules are used")
            // As in Kubernetes, the rules of an init container without a policy are not checked further.
            if isInit { return }
        }
        let rulesPath = path["restartPolicyRules"]
        if rules.count > rulesMax { issues.tooMany(rulesPath, count: rules.count, max: rulesMax) }
        for (i, rule) in rules.enumerated() { validateRule(rule, at: rulesPath[i], &issues) }
    }

    /// Checks an element of `restartPolicyRules`.
    private static func validateRule(_ rule: JSON, at path: FieldPath, _ issues: inout Issues) {
        issues.oneOf(path["action"], rule["action"] ?? "", ["Restart", "RestartAllContainers"])
        guard let codes = rule["exitCodes"], !codes.isNull else {
            return issues.required(path["exitCodes"], "must be specified")
        }
        issues.oneOf(path["exitCodes"]["operator"], codes["operator"] ?? "", ["In", "NotIn"])
        let count = codes[list: "values"].count
        if count > exitCodesMax { issues.tooMany(path["exitCodes"]["values"], count: count, max: exitCodesMax) }
    }

    /// Checks the `resizePolicy` of a container; upstream leaves the index out of most paths.
    static func validateResizePolicy(
        _ policies: JSON?, ofPod restartPolicy: String, at path: FieldPath, _ issues: inout Issues
    ) {
        var seen = Set<String>()
        for (i, policy) in (policies?.elements ?? []).enumerated() {
            let resource = policy[text: "resourceName"]
            let restart = policy[text: "restartPolicy"]
            if !seen.insert(resource).inserted { issues.duplicate(path[i], .string(resource)) }
            for (value, supported) in [
                (resource, ["cpu", "memory"]), (restart, ["NotRequired", "RestartContainer"])
            ] {
                if value.isEmpty { issues.required(path) } else { issues.oneOf(path, .string(value), supported) }
            }
            if restartPolicy == "Never" && restart != "NotRequired" {
                issues.invalid(
                    path, .string(restart), "must be 'NotRequired' when pod `restartPolicy` is 'Never'")
            }
        }
    }
}

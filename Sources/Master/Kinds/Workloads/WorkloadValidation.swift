// Checks that the workload kinds share: a selector that must match the template's labels, replicas, rolling updates,
// counts in the status.
import API

enum WorkloadValidation {
    /// Validates `spec.selector` and `spec.template`. `kind` appears in the message about an empty selector, and `old`
    /// is the spec that an update replaces.
    static func validateSelectorAndTemplate(_ spec: JSON, old: JSON?, kind: String, _ issues: inout Issues) {
        let path: FieldPath = "spec.selector"
        let selector = spec["selector"]
        if selector == nil || selector?.isNull == true {
            issues.required(path)
        } else {
            Selectors.check(selector, at: path, &issues)
            if Selectors.isEmpty(selector) {
                issues.invalid(path, Selectors.printed(selector), "empty selector is invalid for \(kind)")
            }
        }
        if selector != nil && !Selectors.isWellFormed(selector) {
            return issues.invalid(path, Selectors.printed(selector), "invalid label selector")
        }
        let labels = spec["template", "metadata", "labels"]
        // An absent selector matches nothing, so it is reported here too.
        if !Selectors.isEmpty(selector) || selector == nil, !MatchSelector(selector).matches(labels?.stringMap ?? [:]) {
            issues.invalid(
                "spec.template.metadata.labels", labels?.sorted, "`selector` does not match template `labels`")
        }
        validateTemplate(spec, old: old, owner: "ReplicaSet", &issues)
    }

    /// Validates `spec.template`, whose pods must always restart. `owner` names the kind in messages.
    static func validateTemplate(_ spec: JSON, old: JSON?, owner: String, _ issues: inout Issues) {
        PodSpecValidation.validateTemplate(spec["template"], replacing: old?["template"], at: "spec.template", &issues)
        let policy = spec["template", "spec", "restartPolicy"]
        if policy != "Always" {
            issues.unsupported("spec.template.spec.restartPolicy", policy, ["Always"])
        }
        if spec["template", "spec", "activeDeadlineSeconds"]?.int != nil {
            issues.forbidden(
                "spec.template.spec.activeDeadlineSeconds", "activeDeadlineSeconds in \(owner) is not Supported")
        }
    }

    /// Checks that a value is a non-negative integer or a percentage.
    static func validateNumberOrPercent(_ value: JSON?, at path: FieldPath, _ issues: inout Issues) {
        if let text = value?.string {
            if percent(text) == nil {
                let detail =
                    "a valid percent string must be a numeric string followed by an ending '%' "
                    + "(e.g. '1%',  or '93%', regex used for validation is '[0-9]+%')"
                issues.invalid(path, .string(text), detail)
            }
        } else {
            issues.nonNegative(path, value)
        }
    }

    static func validateNotAbove100Percent(_ value: JSON?, at path: FieldPath, _ issues: inout Issues) {
        if let text = value?.string, let number = percent(text), number > 100 {
            issues.invalid(path, .string(text), "must not be greater than 100%")
        }
    }

    /// The number in a text such as `25%`; nil for any other text.
    static func percent(_ text: String) -> Int? {
        guard text.hasSuffix("%"), !text.dropLast().isEmpty, text.dropLast().utf8.allSatisfy(Names.isDigit) else {
            return nil
        }
        return Int(text.dropLast())
    }

    /// Whether a number or percentage is zero. An absent or malformed value counts as zero.
    static func isZero(_ value: JSON?) -> Bool {
        if let text = value?.string { (percent(text) ?? Int(text) ?? 0) == 0 } else { (value?.int ?? 0) == 0 }
    }

    /// A `rollingUpdate` as error messages show it.
    static func printed(_ rolling: JSON) -> JSON {
        ["MaxUnavailable": rolling["maxUnavailable"] ?? 0, "MaxSurge": rolling["maxSurge"] ?? 0]
    }

    /// Checks that `collisionCount` does not decrease, since names of objects are derived from it.
    static func validateCollisionCount(_ new: JSON, _ old: JSON, _ issues: inout Issues) {
        guard let oldCount = old["status", "collisionCount"]?.int else { return }
        let newCount: Int64? = new["status", "collisionCount"]?.int
        if let newCount, newCount >= oldCount { return }
        issues.invalid("status.collisionCount", .int(newCount ?? 0), "cannot be decremented")
    }

    /// Checks that the counts in `all` are not negative, and that those in `bounded` do not exceed `status.replicas`.
    static func validateStatusCounters(_ status: JSON?, all: [String], bounded: [String], _ issues: inout Issues) {
        let path: FieldPath = "status"
        for field in all { issues.nonNegative(path[field], status?[field]) }
        let replicas = status?["replicas"]?.int ?? 0
        for field in bounded {
            if let count = status?[field]?.int, count > replicas {
                issues.invalid(path[field], .int(count), "cannot be greater than status.replicas")
            }
        }
        if let available = status?["availableReplicas"]?.int, available > (status?["readyReplicas"]?.int ?? 0) {
            issues.invalid(path["availableReplicas"], .int(available), "cannot be greater than readyReplicas")
        }
    }
}

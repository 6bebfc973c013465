// Validation of a Job's spec, in a Job or in a CronJob's template. The checks are in Kubernetes' order.
import API
import Objects

struct JobValidation {
    private static let indexedParallelismMax: Int64 = 100_000
    private static let failedIndexesMax: Int64 = 100_000
    /// Above this number of completions, a Job with `backoffLimitPerIndex` must keep `parallelism` and
    /// `maxFailedIndexes` within `limitForHighCompletions`.
    private static let completionsSoftMax: Int64 = 100_000
    private static let limitForHighCompletions: Int64 = 10_000
    private static let managedByBytesMax = 63

    /// The Job's spec, whose field path is `path`.
    let spec: JSON
    let path: FieldPath

    /// The warnings about the Job's spec at `path` in a new or changed object.
    static func warnings(_ write: WriteRequest, at path: FieldPath) -> [String] {
        guard write.object.generation != write.old?.generation,
            let spec = write.object.value(at: path.text.split(separator: ".").map(String.init)),
            spec["completionMode"] == "Indexed", (spec["completions"]?.int ?? 0) > completionsSoftMax,
            (spec["parallelism"]?.int ?? 0) > limitForHighCompletions
        else { return [] }
        return [
            "\(path.text): In Indexed Jobs with a number of completions higher than 10^5 and a parallelism higher than "
                + "10^4, Kubernetes might not be able to track completedIndexes when a big number of indexes fail"
        ]
    }

    /// Checks the spec of a Job, which has its selector by now.
    static func validateSpecAndSelector(_ spec: JSON, old: JSON?, _ issues: inout Issues) {
        JobValidation(spec: spec, path: "spec").check(old: old, &issues)
        let selector = spec["selector"]
        if spec.has("selector") {
            Selectors.check(selector, at: "spec.selector", &issues)
        } else {
            issues.required("spec.selector")
        }
        let labels = spec["template", "metadata", "labels"]
        if Selectors.isWellFormed(selector), !MatchSelector(selector).matches(labels?.stringMap ?? [:]) {
            issues.invalid("spec.template.metadata.labels", labels, "`selector` does not match template `labels`")
        }
    }

    /// `old` is the spec that an update replaces. Errors that its pod template already had are not reported.
    func check(old: JSON?, _ issues: inout Issues) {
        let counts = [
            "parallelism", "completions", "activeDeadlineSeconds", "backoffLimit", "ttlSecondsAfterFinished",
            "backoffLimitPerIndex", "maxFailedIndexes"
        ]
        for field in counts { issues.nonNegative(path[field], spec[field]) }
        if spec.has("maxFailedIndexes") && !spec.has("backoffLimitPerIndex") {
            issues.required(path["backoffLimitPerIndex"], "when maxFailedIndexes is specified")
        }
        if spec.has("managedBy") { validateManagedBy(&issues) }
        let mode = spec["completionMode"]?.string ?? "NonIndexed"
        issues.oneOf(path["completionMode"], .string(mode), ["NonIndexed", "Indexed"])
        if mode == "Indexed" { validateIndexedJob(&issues) }
        if mode == "NonIndexed" {
            for field in ["backoffLimitPerIndex", "maxFailedIndexes"] where spec.has(field) {
                issues.invalid(path[field], spec[field], "requires indexed completion mode")
            }
        }
        let policies = JobPolicyValidation(spec: spec, path: path)
        if spec.has("podFailurePolicy") { policies.validateFailurePolicy(&issues) }
        if spec.has("successPolicy") { policies.validateSuccessPolicy(&issues) }
        policies.validateReplacementPolicy(&issues)
        PodSpecValidation.validateTemplate(spec["template"], replacing: old?["template"], at: path["template"], &issues)
        validateRestartPolicy(&issues)
    }

    private func validateManagedBy(_ issues: inout Issues) {
        let text = spec[text: "managedBy"]
        let path = path["managedBy"]
        issues.requireDomainPrefixedPath(path, text, alsoAllowing: "@")
        if text.utf8.count > Self.managedByBytesMax { issues.tooLong(path, bytesMax: Self.managedByBytesMax) }
    }

    private func validateIndexedJob(_ issues: inout Issues) {
        let completions = spec["completions"]?.int
        let parallelism = spec["parallelism"]?.int ?? 0
        let maxFailedIndexes = spec["maxFailedIndexes"]?.int
        func requireAtMost(_ field: String, _ value: Int64, _ limit: Int64, _ condition: String = "") {
            if value > limit {
                issues.invalid(path[field], .int(value), "must be less than or equal to \(limit)\(condition)")
            }
        }
        if completions == nil { issues.required(path["completions"], "when completion mode is Indexed") }
        requireAtMost("parallelism", parallelism, Self.indexedParallelismMax, " when completion mode is Indexed")
        if let completions, let maxFailedIndexes, maxFailedIndexes > completions {
            issues.invalid(
                path["maxFailedIndexes"], .int(maxFailedIndexes), "must be less than or equal to completions")
        }
        if let maxFailedIndexes { requireAtMost("maxFailedIndexes", maxFailedIndexes, Self.failedIndexesMax) }
        guard let completions, completions > Self.completionsSoftMax, spec.has("backoffLimitPerIndex") else { return }
        let condition = " when completions are above \(Self.completionsSoftMax) and used with backoff limit per index"
        if maxFailedIndexes == nil {
            let detail = "must be specified when completions is above \(Self.completionsSoftMax)"
            issues.required(path["maxFailedIndexes"], detail)
        }
        requireAtMost("parallelism", parallelism, Self.limitForHighCompletions, condition)
        if let maxFailedIndexes {
            requireAtMost("maxFailedIndexes", maxFailedIndexes, Self.limitForHighCompletions, condition)
        }
    }

    /// Requires `restartPolicy` to be OnFailure or Never, because a pod that always restarts never completes. `Always`
    /// is reported as a missing value, because it is the default.
    private func validateRestartPolicy(_ issues: inout Issues) {
        let policy = spec["template", "spec"]?[text: "restartPolicy"] ?? ""
        let restartPolicyPath = path["template"]["spec"]["restartPolicy"]
        switch policy {
        case "Always", "": issues.required(restartPolicyPath, "valid values: \"OnFailure\", \"Never\"")
        case "Never": break
        case "OnFailure":
            if spec.has("podFailurePolicy") {
                issues.invalid(
                    restartPolicyPath, .string(policy), "only \"Never\" is supported when podFailurePolicy is specified"
                )
            }
        default: issues.unsupported(restartPolicyPath, .string(policy), ["OnFailure", "Never"])
        }
    }
}

// Validates the status that a controller writes for a Job. For example, a finished Job must stay finished, and counters
// must not decrease. A rule applies only if the update changes the fields that it checks, so that an existing violation
// does not block later updates.
import API
import Objects

struct JobStatusValidation {
    private let spec: JSON
    private let status: JSON
    private let oldStatus: JSON
    private let newConditions: JobConditions
    private let oldConditions: JobConditions
    private let path: FieldPath = "status"

    init(_ new: JSON, _ old: JSON) {
        spec = new["spec"] ?? [:]
        status = new["status"] ?? [:]
        oldStatus = old["status"] ?? [:]
        newConditions = JobConditions(status)
        oldConditions = JobConditions(oldStatus)
    }

    private var isIndexed: Bool { spec["completionMode"] == "Indexed" }
    private var completions: Int64? { spec["completions"]?.int }
    /// Whether the update changes any of these status fields.
    private func hasChanged(_ fields: String...) -> Bool { fields.contains { status[$0] != oldStatus[$0] } }
    /// A counter of the new status; 0 if it is absent.
    private func count(_ field: String) -> Int64 { status[field]?.int ?? 0 }
    /// A timestamp of the new status, in seconds since 1970.
    private func time(_ field: String) -> Double? { status[field]?.string.flatMap(Timestamp.parse) }
    private var isCompleteChanged: Bool { newConditions.isComplete != oldConditions.isComplete }
    private var isFailedChanged: Bool { newConditions.isFailed != oldConditions.isFailed }
    private var isFinishedChanged: Bool { newConditions.isFinished != oldConditions.isFinished }

    func check(_ issues: inout Issues) {
        for field in ["active", "succeeded", "failed", "ready", "terminating"] {
            issues.nonNegative(path[field], status[field])
        }
        validateUncountedPods(&issues)
        validateConditionsDoNotConflict(&issues)
        validateCompletionTime(&issues)
        validateFinishedJob(&issues)
        validateIndexes(&issues)
        validatePodCounts(&issues)
        validateSuccessCriteria(&issues)
        validateTransitions(&issues)
    }

    private func validateUncountedPods(_ issues: inout Issues) {
        var seen = Set<String>()
        for list in ["succeeded", "failed"] {
            for (i, entry) in (status["uncountedTerminatedPods"]?[list: list] ?? []).enumerated() {
                let uidPath = path["uncountedTerminatedPods"][list][i]
                let uid = entry.string ?? ""
                if uid.isEmpty {
                    issues.invalid(uidPath, "", "must not be empty")
                } else if !seen.insert(uid).inserted {
                    issues.duplicate(uidPath, entry)
                }
            }
        }
    }

    private func validateConditionsDoNotConflict(_ issues: inout Issues) {
        let conditionsPath = path["conditions"]
        if isCompleteChanged || isFailedChanged, newConditions.isComplete && newConditions.isFailed {
            issues.invalidWithoutValue(conditionsPath, "cannot set Complete=True and Failed=true conditions")
        }
        if isCompleteChanged || newConditions.isTrue("FailureTarget") != oldConditions.isTrue("FailureTarget"),
            newConditions.isComplete && newConditions.isTrue("FailureTarget")
        {
            issues.invalidWithoutValue(conditionsPath, "cannot set Complete=True and FailureTarget=true conditions")
        }
    }

    private func validateCompletionTime(_ issues: inout Issues) {
        let completionTimePath = path["completionTime"]
        if isCompleteChanged || hasChanged("completionTime") {
            if status.has("completionTime") && !newConditions.isComplete {
                let detail = "cannot set completionTime when there is no Complete=True condition"
                issues.invalid(completionTimePath, status["completionTime"], detail)
            }
            if !status.has("completionTime") && newConditions.isComplete {
                issues.required(completionTimePath, "completionTime is required for Complete jobs")
            }
        }
        if hasChanged("startTime", "completionTime"), let start = time("startTime"), let end = time("completionTime"),
            end < start
        {
            issues.invalid(completionTimePath, status["completionTime"], "must be equal to or after `startTime`")
        }
    }

    private func validateFinishedJob(_ issues: inout Issues) {
        let conditionsPath = path["conditions"]
        if isFailedChanged || hasChanged("failedIndexes"),
            newConditions.isFailed && !newConditions.isTrue("FailureTarget")
        {
            issues.invalidWithoutValue(
                conditionsPath, "cannot set Failed=True condition without the FailureTarget=true condition")
        }
        let isCriteriaMetChanged =
            newConditions.isTrue("SuccessCriteriaMet") != oldConditions.isTrue("SuccessCriteriaMet")
        if isCompleteChanged || isCriteriaMetChanged,
            newConditions.isComplete && !newConditions.isTrue("SuccessCriteriaMet")
        {
            issues.invalidWithoutValue(
                conditionsPath, "cannot set Complete=True condition without the SuccessCriteriaMet=true condition")
        }
        guard newConditions.isFinished else { return }
        if isFinishedChanged || hasChanged("active"), count("active") > 0 {
            issues.invalid(path["active"], status["active"], "active>0 is invalid for finished job")
        }
        let neverRan = spec["suspend"] == true && completions == 0
        if isFinishedChanged || hasChanged("startTime"), !neverRan, !status.has("startTime") {
            issues.required(path["startTime"], "startTime is required for finished job")
        }
        let uncountedPods = status["uncountedTerminatedPods"] ?? [:]
        if isFinishedChanged || hasChanged("uncountedTerminatedPods"),
            !(uncountedPods[list: "failed"] + uncountedPods[list: "succeeded"]).isEmpty
        {
            issues.invalid(path["uncountedTerminatedPods"], uncountedPods, "must be empty for finished job")
        }
    }

    private func validateIndexes(_ issues: inout Issues) {
        for field in ["completedIndexes", "failedIndexes"] where hasChanged(field) {
            let text = status[text: field]
            if let completions, field == "completedIndexes" || spec.has("backoffLimitPerIndex"),
                case .failure(let problem) = JobIndexText.count(text, below: completions)
            {
                issues.invalid(path[field], .string(text), "error parsing \(field): \(problem.message)")
            }
        }
        let completed = status[text: "completedIndexes"]
        if hasChanged("completedIndexes"), !completed.isEmpty && !isIndexed {
            let detail = "cannot set non-empty completedIndexes when non-indexed completion mode"
            issues.invalid(path["completedIndexes"], .string(completed), detail)
        }
        guard hasChanged("failedIndexes", "completedIndexes"), status.has("failedIndexes") else { return }
        let failed = status[text: "failedIndexes"]
        if hasChanged("failedIndexes"), !spec.has("backoffLimitPerIndex") {
            let detail = "cannot set non-null failedIndexes when backoffLimitPerIndex is null"
            issues.invalid(path["failedIndexes"], .string(failed), detail)
        }
        let count = completions ?? 0
        // `IndexIntervals` parses a list such as `1,3-5`, and skips malformed parts.
        let commonIndex = IndexIntervals(failed, below: count).firstCommon(
            with: IndexIntervals(completed, below: count))
        if let commonIndex {
            let detail = "failedIndexes and completedIndexes overlap at index: \(commonIndex)"
            issues.invalid(path["failedIndexes"], .string(failed), detail)
        }
    }

    private func validatePodCounts(_ issues: inout Issues) {
        if isFinishedChanged || hasChanged("terminating"), newConditions.isFinished, count("terminating") > 0 {
            issues.invalid(path["terminating"], status["terminating"], "terminating>0 is invalid for finished job")
        }
        if hasChanged("ready", "active"), count("ready") > count("active") {
            issues.invalid(path["ready"], status["ready"], "cannot set more ready pods than active")
        }
    }

    private func validateSuccessCriteria(_ issues: inout Issues) {
        let conditionsPath = path["conditions"]
        let isMet = newConditions.isTrue("SuccessCriteriaMet")
        if isMet && newConditions.isFailed {
            issues.invalidWithoutValue(conditionsPath, "cannot set SuccessCriteriaMet=True and Failed=true conditions")
        }
        if isMet && newConditions.isTrue("FailureTarget") {
            issues.invalidWithoutValue(
                conditionsPath, "cannot set SuccessCriteriaMet=True and FailureTarget=true conditions")
        }
        if spec.has("successPolicy") && !isMet && newConditions.isComplete {
            let detail = "cannot set Complete=True for Job with SuccessPolicy unless SuccessCriteriaMet=True"
            issues.invalidWithoutValue(conditionsPath, detail)
        }
    }

    /// Rejects changes that undo progress: a removed terminal condition, a lower counter or a changed timestamp.
    private func validateTransitions(_ issues: inout Issues) {
        let conditionsPath = path["conditions"]
        for type in ["Failed", "Complete", "FailureTarget"]
        where oldConditions.isTrue(type) && !newConditions.isTrue(type) {
            issues.invalidWithoutValue(conditionsPath, "cannot disable the terminal \(type)=True condition")
        }
        // An elastic indexed Job may be scaled down, which lowers `succeeded`.
        let isElasticIndexed = isIndexed && spec["completions"] == spec["parallelism"]
        for field in isElasticIndexed ? ["failed"] : ["failed", "succeeded"]
        where count(field) < (oldStatus[field]?.int ?? 0) {
            issues.invalid(path[field], .int(count(field)), "cannot decrease the \(field) counter")
        }
        if status.has("completionTime"), oldStatus.has("completionTime"), hasChanged("completionTime") {
            issues.invalid(path["completionTime"], status["completionTime"], "field is immutable")
        }
        let isResuming = oldConditions.isTrue("Suspended") && newConditions.isFalse("Suspended")
        if hasChanged("startTime"), !isResuming, oldStatus.has("startTime"), spec["suspend"] != true {
            issues.invalid(
                path["startTime"], status["startTime"], "field is immutable for unsuspended job once set")
        }
        let wasMet = oldConditions.isTrue("SuccessCriteriaMet")
        let isMet = newConditions.isTrue("SuccessCriteriaMet")
        if wasMet && !isMet {
            issues.invalidWithoutValue(conditionsPath, "cannot disable the SuccessCriteriaMet=True condition")
        }
        if oldConditions.isComplete && !wasMet && isMet {
            let detail = "cannot set SuccessCriteriaMet=True for Job already has Complete=true conditions"
            issues.invalidWithoutValue(conditionsPath, detail)
        }
    }
}

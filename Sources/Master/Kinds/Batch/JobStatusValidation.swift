// Validates the status that a controller writes for a Job. For example, a finished Job must stay finished, and counters
// must not decrease. A rule applies only if the update changes the fields that it checks, so that an existing violation
// does not block later updates.
import API
import Objects

struct JobStatusValidation {
    private let new: JSON
    private let spec: JSON
    private let status: JSON
    private let before: JSON
    private let now: JobConditions
    private let then: JobConditions
    private let path: FieldPath = "status"

    init(_ new: JSON, _ old: JSON) {
        self.new = new
        spec = new["spec"] ?? [:]
        status = new["status"] ?? [:]
        before = old["status"] ?? [:]
        now = JobConditions(status)
        then = JobConditions(before)
    }

    private var isIndexed: Bool { spec["completionMode"] == "Indexed" }
    private var completions: Int64? { spec["completions"]?.int }
    private func changes(_ members: String...) -> Bool { members.contains { status[$0] != before[$0] } }
    private func count(_ member: String) -> Int64 { status[member]?.int ?? 0 }
    private func time(_ member: String) -> Double? { status[member]?.string.flatMap(Timestamp.parse) }
    private var endChanges: Bool { now.isFinished != then.isFinished }

    func check(_ issues: inout Issues) {
        for member in ["active", "succeeded", "failed", "ready", "terminating"] {
            issues.nonNegative(path[member], status[member])
        }
        uncounted(&issues)
        contradictions(&issues)
        times(&issues)
        ends(&issues)
        indexes(&issues)
        pods(&issues)
        successCriteria(&issues)
        history(&issues)
    }

    private func uncounted(_ issues: inout Issues) {
        var seen = Set<String>()
        for list in ["succeeded", "failed"] {
            for (i, entry) in (status["uncountedTerminatedPods"]?[list: list] ?? []).enumerated() {
                let place = path["uncountedTerminatedPods"][list][i]
                let uid = entry.string ?? ""
                if uid.isEmpty {
                    issues.invalid(place, "", "must not be empty")
                } else if !seen.insert(uid).inserted {
                    issues.duplicate(place, entry)
                }
            }
        }
    }

    private func contradictions(_ issues: inout Issues) {
        let conditions = path["conditions"]
        let changesEnd = now.isComplete != then.isComplete
        if changesEnd || now.isFailed != then.isFailed, now.isComplete && now.isFailed {
            issues.invalidWhole(conditions, "cannot set Complete=True and Failed=true conditions")
        }
        if changesEnd || now.isTrue("FailureTarget") != then.isTrue("FailureTarget"),
            now.isComplete && now.isTrue("FailureTarget")
        {
            issues.invalidWhole(conditions, "cannot set Complete=True and FailureTarget=true conditions")
        }
    }

    private func times(_ issues: inout Issues) {
        let completion = path["completionTime"]
        if now.isComplete != then.isComplete || changes("completionTime") {
            if status.has("completionTime") && !now.isComplete {
                let text = "cannot set completionTime when there is no Complete=True condition"
                issues.invalid(completion, status["completionTime"], text)
            }
            if !status.has("completionTime") && now.isComplete {
                issues.required(completion, "completionTime is required for Complete jobs")
            }
        }
        if changes("startTime", "completionTime"), let start = time("startTime"), let end = time("completionTime"),
            end < start
        {
            issues.invalid(completion, status["completionTime"], "must be equal to or after `startTime`")
        }
    }

    private func ends(_ issues: inout Issues) {
        let conditions = path["conditions"]
        if now.isFailed != then.isFailed || changes("failedIndexes"), now.isFailed && !now.isTrue("FailureTarget") {
            issues.invalidWhole(
                conditions, "cannot set Failed=True condition without the FailureTarget=true condition")
        }
        let changesMet = now.isTrue("SuccessCriteriaMet") != then.isTrue("SuccessCriteriaMet")
        if now.isComplete != then.isComplete || changesMet, now.isComplete && !now.isTrue("SuccessCriteriaMet") {
            issues.invalidWhole(
                conditions, "cannot set Complete=True condition without the SuccessCriteriaMet=true condition")
        }
        guard now.isFinished else { return }
        if endChanges || changes("active"), count("active") > 0 {
            issues.invalid(path["active"], status["active"], "active>0 is invalid for finished job")
        }
        let neverRan = spec["suspend"] == true && completions == 0
        if endChanges || changes("startTime"), !neverRan, !status.has("startTime") {
            issues.required(path["startTime"], "startTime is required for finished job")
        }
        let lists = status["uncountedTerminatedPods"] ?? [:]
        if endChanges || changes("uncountedTerminatedPods"),
            !(lists[list: "failed"] + lists[list: "succeeded"]).isEmpty
        {
            issues.invalid(path["uncountedTerminatedPods"], lists, "must be empty for finished job")
        }
    }

    private func indexes(_ issues: inout Issues) {
        for member in ["completedIndexes", "failedIndexes"] where changes(member) {
            let text = status[text: member]
            if let completions, member == "completedIndexes" || spec.has("backoffLimitPerIndex"),
                case .failure(let problem) = JobIndexText.count(text, below: completions)
            {
                issues.invalid(path[member], .string(text), "error parsing \(member): \(problem.message)")
            }
        }
        let completed = status[text: "completedIndexes"]
        if changes("completedIndexes"), !completed.isEmpty && !isIndexed {
            let text = "cannot set non-empty completedIndexes when non-indexed completion mode"
            issues.invalid(path["completedIndexes"], .string(completed), text)
        }
        guard changes("failedIndexes", "completedIndexes"), status.has("failedIndexes") else { return }
        let failed = status[text: "failedIndexes"]
        if changes("failedIndexes"), !spec.has("backoffLimitPerIndex") {
            let text = "cannot set non-null failedIndexes when backoffLimitPerIndex is null"
            issues.invalid(path["failedIndexes"], .string(failed), text)
        }
        let count = completions ?? 0
        let both = IndexIntervals(failed, below: count).firstCommon(with: IndexIntervals(completed, below: count))
        if let both {
            let text = "failedIndexes and completedIndexes overlap at index: \(both)"
            issues.invalid(path["failedIndexes"], .string(failed), text)
        }
    }

    private func pods(_ issues: inout Issues) {
        if endChanges || changes("terminating"), now.isFinished, count("terminating") > 0 {
            issues.invalid(path["terminating"], status["terminating"], "terminating>0 is invalid for finished job")
        }
        if changes("ready", "active"), count("ready") > count("active") {
            issues.invalid(path["ready"], status["ready"], "cannot set more ready pods than active")
        }
    }

    private func successCriteria(_ issues: inout Issues) {
        let conditions = path["conditions"]
        let isMet = now.isTrue("SuccessCriteriaMet")
        if isMet && now.isFailed {
            issues.invalidWhole(conditions, "cannot set SuccessCriteriaMet=True and Failed=true conditions")
        }
        if isMet && now.isTrue("FailureTarget") {
            issues.invalidWhole(conditions, "cannot set SuccessCriteriaMet=True and FailureTarget=true conditions")
        }
        if spec.has("successPolicy") && !isMet && now.isComplete {
            let text = "cannot set Complete=True for Job with SuccessPolicy unless SuccessCriteriaMet=True"
            issues.invalidWhole(conditions, text)
        }
    }

    private func history(_ issues: inout Issues) {
        let conditions = path["conditions"]
        for type in ["Failed", "Complete", "FailureTarget"] where then.isTrue(type) && !now.isTrue(type) {
            issues.invalidWhole(conditions, "cannot disable the terminal \(type)=True condition")
        }
        let mayShrink = isIndexed && spec["completions"] == spec["parallelism"]
        for member in mayShrink ? ["failed"] : ["failed", "succeeded"] where count(member) < before[member]?.int ?? 0 {
            issues.invalid(path[member], .int(count(member)), "cannot decrease the \(member) counter")
        }
        if status.has("completionTime"), before.has("completionTime"), changes("completionTime") {
            issues.invalid(path["completionTime"], status["completionTime"], "field is immutable")
        }
        let isResuming = then.isTrue("Suspended") && now.isFalse("Suspended")
        if changes("startTime"), !isResuming, before.has("startTime"), spec["suspend"] != true {
            issues.invalid(
                path["startTime"], status["startTime"], "field is immutable for unsuspended job once set")
        }
        let wasMet = then.isTrue("SuccessCriteriaMet")
        let isMet = now.isTrue("SuccessCriteriaMet")
        if wasMet && !isMet {
            issues.invalidWhole(conditions, "cannot disable the SuccessCriteriaMet=True condition")
        }
        if then.isComplete && !wasMet && isMet {
            let text = "cannot set SuccessCriteriaMet=True for Job already has Complete=true conditions"
            issues.invalidWhole(conditions, text)
        }
    }
}

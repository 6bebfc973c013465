// A mutable copy of a Job's status, used during planning. Counters change only together with the lists of uncounted
// pods, so the status stays consistent if the leader dies between two writes.

import API

struct JobStatus: Sendable {
    private let original: JSON
    var conditions: [JSON]
    var startTime: JSON?
    var completionTime: JSON?
    var active: Int64
    var succeeded: Int64
    var failed: Int64
    var ready: Int64
    var terminating: Int64
    var completedIndexes: String
    var failedIndexes: String?
    /// The UIDs in `uncountedTerminatedPods.succeeded`: finished pods that may still have their finalizer.
    var uncountedSucceeded: [String]
    var uncountedFailed: [String]

    init(_ job: JSON) {
        let status = job["status"] ?? [:]
        original = status
        conditions = status["conditions"]?.elements ?? []
        startTime = status["startTime"]
        completionTime = status["completionTime"]
        active = status.number("active")
        succeeded = status.number("succeeded")
        failed = status.number("failed")
        ready = status.number("ready")
        terminating = status.number("terminating")
        completedIndexes = status["completedIndexes"]?.string ?? ""
        failedIndexes = status["failedIndexes"]?.string
        uncountedSucceeded = Self.uids(status, "succeeded")
        uncountedFailed = Self.uids(status, "failed")
    }

    private static func uids(_ status: JSON, _ list: String) -> [String] {
        (status["uncountedTerminatedPods", list]?.elements ?? []).compactMap(\.string)
    }

    var uncounted: Int { uncountedSucceeded.count + uncountedFailed.count }

    func isTrue(_ type: String) -> Bool { condition(type)?["status"] == "True" }

    func condition(_ type: String) -> JSON? { conditions.first { $0["type"]?.string == type } }

    /// Moves pods from the uncounted lists to the counters, except those in `tracked`, which still have their
    /// finalizer. The successes of an indexed Job are counted by index instead.
    mutating func count(unless tracked: Set<String>, isIndexed: Bool) {
        let stillSucceeded = uncountedSucceeded.filter(tracked.contains)
        let stillFailed = uncountedFailed.filter(tracked.contains)
        if !isIndexed { succeeded += Int64(uncountedSucceeded.count - stillSucceeded.count) }
        failed += Int64(uncountedFailed.count - stillFailed.count)
        uncountedSucceeded = stillSucceeded
        uncountedFailed = stillFailed
    }

    /// The status as JSON, with the same fields omitted as by Kubernetes' controller.
    var json: JSON {
        var json: JSON = [:]
        if !conditions.isEmpty { json["conditions"] = .array(conditions) }
        json["startTime"] = startTime
        json["completionTime"] = completionTime
        for (name, count) in [("active", active), ("succeeded", succeeded), ("failed", failed)] where count != 0 {
            json[name] = .int(count)
        }
        json["terminating"] = .int(terminating)
        if !completedIndexes.isEmpty { json["completedIndexes"] = .string(completedIndexes) }
        json["failedIndexes"] = failedIndexes.map { .string($0) }
        var lists: JSON = [:]
        if !uncountedSucceeded.isEmpty { lists["succeeded"] = .array(uncountedSucceeded.map { .string($0) }) }
        if !uncountedFailed.isEmpty { lists["failed"] = .array(uncountedFailed.map { .string($0) }) }
        json["uncountedTerminatedPods"] = .some(lists)
        json["ready"] = .int(ready)
        return json
    }

    /// Whether this status differs from the stored one.
    var isChanged: Bool { json.withoutEmptyFields != original.withoutEmptyFields }
}

extension JSON {
    /// Whether the job is Complete or Failed, which are final.
    var isFinishedJob: Bool { finishedCondition != nil }

    var finishedCondition: JSON? {
        self["status", "conditions"]?.elements.first {
            ($0["type"] == "Complete" || $0["type"] == "Failed") && $0["status"] == "True"
        }
    }

    /// Whether `spec.managedBy` assigns the Job to another controller.
    var isManagedElsewhere: Bool {
        self["spec", "managedBy"]?.string.map { $0 != JobPlan.controllerName } ?? false
    }
}

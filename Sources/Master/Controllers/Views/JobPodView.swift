// The cached pod fields that only the Job controller reads: the completion index, and how and when the pod ended. Only
// pods of Jobs have them.

import API

package final class JobPodView: Sendable {
    /// A container that terminated with a non-zero exit code.
    package struct Exit: Sendable, Hashable {
        package var container: String
        package var code: Int64
    }
    package struct Condition: Sendable, Hashable {
        package var type: String
        package var status: String
    }
    /// The key of both the label and the annotation that hold the completion index.
    static let indexKey = "batch.kubernetes.io/job-completion-index"
    static let failureCountAnnotation = "batch.kubernetes.io/job-index-failure-count"
    static let ignoredFailureCountAnnotation = "batch.kubernetes.io/job-index-ignored-failure-count"
    /// The value is the pod's uid, so a copy in a template marks no other pod.
    static let surplusAnnotation: String = "tern.local/surplus"

    /// The pod's completion index; nil if it is missing or invalid.
    package let index: Int64?
    /// Failures of the same index before this pod.
    package let failures: Int64
    /// Earlier failures of the index that the pod failure policy ignored. They are not part of `failures`.
    let ignoredFailures: Int64
    /// The failed containers, with the regular containers before the init containers.
    package let exits: [Exit]
    package let conditions: [Condition]
    /// The total restart count of all containers.
    package let restarts: Int64
    /// The time at which the pod finished, as estimated by `estimateFinishTime`. For a running pod it is the creation
    /// time.
    package let finishedAt: Int64
    /// Whether the Job controller has removed the pod's finalizer in order to delete it.
    let isSurplus: Bool

    init(_ pod: JSON) {
        let annotations = pod.annotations
        func count(_ name: String) -> Int64 {
            Int64(annotations[name] ?? "").flatMap { (0...Int64(Int32.max)).contains($0) ? $0 : nil } ?? 0
        }
        index = Int64(annotations[Self.indexKey] ?? "").flatMap { (0...Int64(Int32.max)).contains($0) ? $0 : nil }
        failures = count(Self.failureCountAnnotation)
        ignoredFailures = count(Self.ignoredFailureCountAnnotation)
        let containers = pod["status", "containerStatuses"]?.elements ?? []
        let initContainers = pod["status", "initContainerStatuses"]?.elements ?? []
        exits = (containers + initContainers).compactMap { status in
            let code = status["state", "terminated"]?["exitCode"]?.int ?? 0
            return code == 0 ? nil : Exit(container: status["name"]?.string ?? "", code: code)
        }
        conditions = (pod["status", "conditions"]?.elements ?? []).map {
            Condition(type: $0["type"]?.string ?? "", status: $0["status"]?.string ?? "")
        }
        restarts = (containers + initContainers).reduce(0) { $0 &+ ($1["restartCount"]?.int ?? 0) }
        finishedAt = Self.estimateFinishTime(pod, containers, initContainers)
        isSurplus = annotations[Self.surplusAnnotation] == pod.uid
    }

    /// Estimates when a pod finished. It uses the first of these that is known: the end of its last container
    /// (including sidecars), the time when it became unready, its deletion, its creation.
    private static func estimateFinishTime(_ pod: JSON, _ containers: [JSON], _ initContainers: [JSON]) -> Int64 {
        let sidecars = Set(
            (pod["spec", "initContainers"]?.elements ?? []).filter { $0["restartPolicy"] == "Always" }
                .compactMap { $0["name"]?.string })
        let longRunning = containers + initContainers.filter { sidecars.contains($0["name"]?.string ?? "") }
        let finishTimes = longRunning.map {
            Timestamp.milliseconds($0["state", "terminated"]?["finishedAt"]?.string ?? "")
        }
        if !finishTimes.isEmpty, !finishTimes.contains(nil) { return finishTimes.compactMap { $0 }.max() ?? 0 }
        if let ready = pod.condition("Ready"), ready["status"] == "False",
            let since = Timestamp.milliseconds(ready["lastTransitionTime"]?.string ?? "")
        {
            return since
        }
        if let deletion = Timestamp.milliseconds(pod["metadata", "deletionTimestamp"]?.string ?? "") {
            // `deletionTimestamp` is the end of the grace period, not the time of the request.
            return deletion &- pod.number("metadata", "deletionGracePeriodSeconds") &* 1000
        }
        return pod.createdAt
    }
}

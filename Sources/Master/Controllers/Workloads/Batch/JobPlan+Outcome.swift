// Decides whether a Job has failed or succeeded. The checks are in Kubernetes' order: the existing status, the pod
// failure policy, limits and deadline, failed indexes, the success policy.

import API

/// The indexes of an indexed job.
struct JobIndexes: Sendable {
    /// The indexes in the Job's `status.completedIndexes`. `succeeded` also has those that the status does not list
    /// yet.
    var counted = IndexIntervals()
    var succeeded = IndexIntervals()
    /// The failed indexes; nil if the Job has no `backoffLimitPerIndex`.
    var failed: IndexIntervals?
    /// The last failed pod of each index that will be retried. The pod keeps its finalizer until a replacement pod has
    /// taken over its failure count.
    var retried: [Int64: PodView] = [:]
}

extension JobPlan {
    /// Sets `outcome` if the Job must end, and otherwise leaves it nil. For an indexed Job, also fills `indexes`.
    mutating func decideOutcome() {
        if let successCondition = status.condition("SuccessCriteriaMet"), successCondition["status"] == "True" {
            outcome = Self.outcome(successCondition, isSuccess: true)
        } else if let failureCondition = status.condition("FailureTarget"), failureCondition["status"] == "True" {
            outcome = Self.outcome(failureCondition, isSuccess: false)
        } else if let message = failJobMessage() {
            fail("PodFailurePolicy", message)
        } else {
            checkBackoffAndDeadline()
        }
        if isIndexed { evaluateIndexes() }
    }

    private static func outcome(_ condition: JSON, isSuccess: Bool) -> JobOutcome {
        JobOutcome(
            isSuccess: isSuccess, reason: condition["reason"]?.string ?? "",
            message: condition["message"]?.string ?? "")
    }

    private mutating func fail(_ reason: String, _ message: String) {
        outcome = JobOutcome(isSuccess: false, reason: reason, message: message)
    }

    /// The message for the first failed pod that matches a FailJob rule of the pod failure policy; nil if there is
    /// none.
    private func failJobMessage() -> String? {
        guard job["spec", "podFailurePolicy"]?.object != nil else { return nil }
        for pod in pods where isFailed(pod) {
            if let message = rules.verdict(pod).message { return message }
        }
        return nil
    }

    private mutating func checkBackoffAndDeadline() {
        if failed > job.number("spec", "backoffLimit", or: 6) || restartsTooOften {
            return fail("BackoffLimitExceeded", "Job has reached the specified backoff limit")
        }
        guard let seconds = job["spec", "activeDeadlineSeconds"]?.int, !isSuspended,
            let start = Timestamp.milliseconds(status.startTime?.string ?? "")
        else { return }
        let remainingMilliseconds = start &+ min(seconds, Self.deadlineSecondsMax) &* 1000 &- now
        if remainingMilliseconds <= 0 {
            return fail("DeadlineExceeded", "Job was active longer than specified deadline")
        }
        requeues.append(.requeue(milliseconds: remainingMilliseconds))
    }

    /// Whether container restarts have reached the `backoffLimit`. They count only with `restartPolicy: OnFailure`.
    private var restartsTooOften: Bool {
        guard job["spec", "template", "spec", "restartPolicy"] == "OnFailure" else { return false }
        let limit = job.number("spec", "backoffLimit", or: 6)
        let restarts = pods.filter { $0.phase == "Running" || $0.phase == "Pending" }
            .reduce(Int64(0)) { $0 &+ ($1.job?.restarts ?? 0) }
        return restarts > 0 && restarts >= limit
    }

    /// Adds the results of the pods that still have the tracking finalizer (`isTracked`) to the indexes in the status.
    /// Then applies the limits on failed indexes and the success policy.
    private mutating func evaluateIndexes() {
        let count = completions ?? 0
        let tracked = pods.filter { $0.isTracked && hasValidIndex($0) }
        indexes.counted = IndexIntervals(status.completedIndexes, below: count)
        indexes.succeeded = indexes.counted.union(
            IndexIntervals(tracked.filter { $0.phase == "Succeeded" }.compactMap { $0.job?.index }))
        succeeded = indexes.succeeded.count
        if let limit = backoffLimitPerIndex {
            let failed = IndexIntervals(status.failedIndexes ?? "", below: count).union(
                IndexIntervals(tracked.filter { hasFailedIndex($0, limit) }.compactMap { $0.job?.index }))
            indexes.failed = failed
            if outcome == nil { checkFailedIndexes(failed, count) }
            indexes.retried = retriedPods(tracked)
        }
        if outcome == nil { checkSuccessPolicy(count) }
    }

    /// Whether the pod makes its index fail for good. `limit` is the `backoffLimitPerIndex`. The verdict `counts`
    /// unless the pod failure policy ignores the failure.
    private func hasFailedIndex(_ pod: PodView, _ limit: Int64) -> Bool {
        guard isFailed(pod) else { return false }
        let verdict = rules.verdict(pod)
        return verdict.action == "FailIndex" || (verdict.counts && (pod.job?.failures ?? 0) >= limit)
    }

    private mutating func checkFailedIndexes(_ failed: IndexIntervals, _ count: Int64) {
        if let maxFailedIndexes = job["spec", "maxFailedIndexes"]?.int, failed.count > maxFailedIndexes {
            fail("MaxFailedIndexesExceeded", "Job has exceeded the specified maximal number of failed indexes")
        } else if !failed.isEmpty && failed.count + indexes.succeeded.count >= count {
            fail("FailedIndexes", "Job has failed indexes")
        }
    }

    /// Computes `JobIndexes.retried`: the last failed pod of each index that is neither running nor finished.
    private func retriedPods(_ tracked: [PodView]) -> [Int64: PodView] {
        let running = Set(active.compactMap { $0.job?.index })
        var last: [Int64: PodView] = [:]
        for pod in tracked where isFailed(pod) {
            guard let jobPod = pod.job, let index = jobPod.index, !running.contains(index),
                !indexes.succeeded.contains(index), indexes.failed?.contains(index) != true
            else { continue }
            let previous = last[index]?.job
            if previous.map({ ($0.attempts, $0.finishedAt) <= (jobPod.attempts, jobPod.finishedAt) }) ?? true {
                last[index] = pod
            }
        }
        return last
    }

    private mutating func checkSuccessPolicy(_ count: Int64) {
        guard !indexes.succeeded.isEmpty else { return }
        for (i, rule) in (job["spec", "successPolicy", "rules"]?.elements ?? []).enumerated() {
            let requiredCount = rule["succeededCount"]?.int
            var isMet = requiredCount.map { indexes.succeeded.count >= $0 } ?? false
            if let text = rule["succeededIndexes"]?.string {
                let wanted = IndexIntervals(text, below: count)
                // The number of the rule's indexes that have succeeded.
                let common = wanted.common(with: indexes.succeeded)
                isMet = !wanted.isEmpty && (common == wanted.count || (requiredCount.map { common >= $0 } ?? false))
            }
            guard isMet else { continue }
            outcome = JobOutcome(
                isSuccess: true, reason: "SuccessPolicy", message: "Matched rules at index \(i)")
            return
        }
    }
}

extension JobPodView {
    /// Failures of the index before this pod, counted or not.
    var attempts: Int64 { failures + ignoredFailures }
}

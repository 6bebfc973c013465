// Counts a Job's finished pods exactly once, in three steps: list them in the status, remove their finalizers, then
// increase the counters.

import API

extension JobPlan {
    struct Tracking {
        /// Checks against the API server that the newly listed pods still have their finalizers. These checks run
        /// before any write, so that a stale cache changes nothing.
        var confirmations: [Change] = []
        var changes: [Change] = []
    }

    /// Plans all three steps. A pod is "tracked" while it has the Job's finalizer. `status.count(unless:)` moves the
    /// listed pods that are no longer tracked to the counters: first those of earlier rounds, then those released here.
    mutating func trackFinishedPods() -> Tracking {
        var tracked = Set(pods.filter(\.isTracked).map(\.uid))
        let before = (status.succeeded, status.failed)
        status.count(unless: tracked, isIndexed: isIndexed)
        let finished = listFinishedPods()
        if isIndexed { setIndexes(finished.indexes) }
        announceOutcome()
        var tracking = Tracking()
        tracking.confirmations =
            finished.newlyListed.isEmpty ? [] : [.inParallel(finished.newlyListed.map(Self.requireFinalizer))]
        if status.isChanged { tracking.changes.append(.updateStatus(.jobs, jobWithStatus())) }
        if !finished.released.isEmpty {
            tracking.changes.append(.inParallel(finished.released.map(Self.removeTrackingFinalizer)))
        }
        let statusAfterListing = status.json
        tracked.subtract(finished.released.map(\.uid))
        status.count(unless: tracked, isIndexed: isIndexed)
        if !finished.isTruncated { finish() }
        if status.json != statusAfterListing { tracking.changes.append(.updateStatus(.jobs, jobWithStatus())) }
        measure(since: before)
        return tracking
    }

    private func jobWithStatus() -> JSON {
        var object = job
        object["status"] = status.json
        return object
    }

    private static func requireFinalizer(_ pod: PodView) -> Change {
        .require(.hasFinalizer(.pods, Target(pod), finalizer: finalizer))
    }

    private struct FinishedPods {
        /// Pods that lose their finalizers.
        var released: [PodView] = []
        /// The pods that this round adds to `uncountedTerminatedPods`.
        var newlyListed: [PodView] = []
        /// The newly succeeded indexes. An indexed Job records its successes by index, not as uncounted pods.
        var indexes: [Int64] = []
        /// Whether more pods have finished than the status may list at once.
        var isTruncated = false
    }

    /// Adds the finished pods to `uncountedTerminatedPods`, and collects the pods whose finalizers can be removed.
    private mutating func listFinishedPods() -> FinishedPods {
        var finished = FinishedPods()
        var uncountedUIDs = (succeeded: Set(status.uncountedSucceeded), failed: Set(status.uncountedFailed))
        // Once the Job has failed, its pods that are still running count as failed too.
        let hasFailed = outcome.map { !$0.isSuccess } ?? false
        let sorted = isIndexed ? pods.sorted { ($0.job?.index ?? -1) < ($1.job?.index ?? -1) } : pods
        for pod in sorted where pod.isTracked && mayRelease(pod) {
            finished.released.append(pod)
            if pod.phase == "Succeeded" && !uncountedUIDs.failed.contains(pod.uid) {
                if isIndexed {
                    if hasValidIndex(pod), let index = pod.job?.index, !indexes.counted.contains(index) {
                        finished.indexes.append(index)
                    }
                } else if uncountedUIDs.succeeded.insert(pod.uid).inserted {
                    status.uncountedSucceeded.append(pod.uid)
                    finished.newlyListed.append(pod)
                }
            } else if isFailed(pod) || hasFailed, !uncountedUIDs.failed.contains(pod.uid), hasValidIndex(pod) {
                let verdict = rules.verdict(pod)
                if let action = verdict.action { events.append(.measure(.podFailuresHandled, [action], 1)) }
                if verdict.counts {
                    uncountedUIDs.failed.insert(pod.uid)
                    status.uncountedFailed.append(pod.uid)
                    finished.newlyListed.append(pod)
                }
            }
            if finished.indexes.count + status.uncounted >= Self.uncountedMax {
                finished.isTruncated = true
                break
            }
        }
        return finished
    }

    /// Whether the pod may lose its finalizer. The last failed pod of a retried index keeps it until it is replaced.
    private func mayRelease(_ pod: PodView) -> Bool {
        if job.isBeingDeleted || outcome != nil || pod.phase == "Succeeded" { return true }
        guard isFailed(pod) else { return false }
        guard let index = pod.job?.index else { return true }
        return indexes.retried[index]?.uid != pod.uid
    }

    /// Adds newly succeeded indexes to the status, and writes the failed ones.
    private mutating func setIndexes(_ new: [Int64]) {
        let counted = indexes.counted.union(IndexIntervals(new))
        status.succeeded = counted.count
        status.completedIndexes = counted.text
        status.failedIndexes = indexes.failed?.text
    }

    /// Announces the outcome in the status before the pods lose their finalizers.
    private mutating func announceOutcome() {
        guard let outcome else { return }
        let type = outcome.isSuccess ? "SuccessCriteriaMet" : "FailureTarget"
        if !status.isTrue(type) { setCondition(type, "True", outcome.reason, outcome.message) }
    }

    /// Sets the Complete or Failed condition, once every pod is counted and none is still terminating.
    private mutating func finish() {
        guard let outcome, status.uncounted == 0, status.terminating == 0 else { return }
        setCondition(outcome.isSuccess ? "Complete" : "Failed", "True", outcome.reason, outcome.message)
        let mode = isIndexed ? "Indexed" : "NonIndexed"
        if outcome.isSuccess {
            // The API rejects a completion time before the start time, and another leader's clock may have been ahead.
            let start = Timestamp.milliseconds(status.startTime?.string ?? "") ?? now
            status.completionTime = .string(Timestamp.seconds(max(now, start)))
            if let completions, status.succeeded > completions {
                let text = "Too many succeeded pods running after completion count reached"
                events.append(.event(job, warning: true, "TooManySucceededPods", text))
            }
            events.append(.event(job, "Completed", "Job completed"))
        } else {
            events.append(.event(job, warning: true, outcome.reason, outcome.message))
        }
        let result = outcome.isSuccess ? "succeeded" : "failed"
        events.append(.measure(.jobsFinished, [mode, result, outcome.reason], 1))
    }

    /// Records metrics for the pods and indexes that this round has counted. `before` holds the earlier counters.
    private mutating func measure(since before: (succeeded: Int64, failed: Int64)) {
        let mode = isIndexed ? "Indexed" : "NonIndexed"
        let counts = [("succeeded", status.succeeded - before.succeeded), ("failed", status.failed - before.failed)]
        for (result, count) in counts where count > 0 {
            events.append(.measure(.jobPodsFinished, [mode, result], Double(count)))
        }
        guard isIndexed else { return }
        let limit = backoffLimitPerIndex == nil ? "global" : "perIndex"
        let old = IndexIntervals(job["status", "failedIndexes"]?.string ?? "", below: completions ?? 0).count
        let indexCounts = [
            ("succeeded", status.succeeded - before.succeeded), ("failed", (indexes.failed?.count ?? 0) - old)
        ]
        for (result, count) in indexCounts where count > 0 {
            events.append(.measure(.jobIndexesFinished, [result, limit], Double(count)))
        }
    }
}

// Creates and deletes a Job's pods to match its parallelism. After a failure, new pods wait for the back-off.

import API
import Polling

extension JobPlan {
    private static let backoffMilliseconds: Backoff<Int64> = Backoff(from: 10_000, upTo: 600_000)
    /// The maximum length of a `generateName` prefix.
    private static let generatedNameMax = 58

    /// Deletes surplus pods or creates missing ones, never both in one round. `active` holds the pods that are neither
    /// finished nor terminating. With `replacesOnlyFailed`, a terminating pod is not replaced until it has failed.
    mutating func managePods() {
        let count = Int64(active.count)
        if isSuspended { return deleteSurplus(active) }
        // Without `completions`, no further pod is started once one has succeeded.
        let wanted =
            completions.map { max(0, min($0 - succeeded, parallelism)) } ?? (succeeded > 0 ? count : parallelism)
        let surplus = surplus(atLeast: Int(clamping: max(0, count - wanted)))
        if !surplus.isEmpty { return deleteSurplus(Array(surplus.prefix(Self.podsMax))) }
        let missing = wanted - count - (replacesOnlyFailed ? status.terminating : 0)
        if missing > 0 && mayCreate { createPods(min(missing, Int64(Self.podsMax))) }
    }

    /// Deletes surplus pods, so that they count neither as failures nor as successes.
    private mutating func deleteSurplus(_ surplus: [PodView]) {
        guard !surplus.isEmpty else { return }
        surplusUIDs = Set(surplus.map(\.uid))
        podChanges.append(.apart(surplus.map(SurplusJobPod.removal)))
        status.active -= Int64(surplus.count)
        status.terminating += Int64(surplus.count)
        status.ready -= Int64(surplus.count(where: \.isReady))
    }

    /// Returns the patch that removes the Job's tracking finalizer from a pod.
    static func removeTrackingFinalizer(_ pod: PodView) -> Change {
        let patch: JSON = [
            "metadata": ["$deleteFromPrimitiveList/finalizers": [.string(finalizer)], "uid": .string(pod.uid)]
        ]
        return .patch(.pods, Target(pod), .strategic, patch)
    }

    /// Chooses `count` pods to delete. For an indexed Job, all pods with an invalid or duplicate index are chosen, even
    /// if they are more than `count`.
    private func surplus(atLeast count: Int) -> [PodView] {
        // The pods to delete first come first.
        let sorted = DeletionOrder.sorted(active, related: [], now: now)
        guard isIndexed else { return Array(sorted.prefix(count)) }
        var surplus = sorted.filter { !hasValidIndex($0) }
        var kept: [PodView] = []
        var takenIndexes: Set<Int64> = []
        // Of several pods with the same index, the most advanced one stays.
        for pod in sorted.reversed() where hasValidIndex(pod) {
            if let index = pod.job?.index, takenIndexes.insert(index).inserted {
                kept.append(pod)
            } else {
                surplus.append(pod)
            }
        }
        return surplus + kept.reversed().prefix(max(0, count - surplus.count))
    }

    private mutating func createPods(_ count: Int64) {
        if backoffLimitPerIndex == nil {
            let (failures, last) = backoff.sinceSuccess
            let remainingBackoff = remainingBackoff(after: failures, last)
            if remainingBackoff > 0 { return requeues.append(.requeue(milliseconds: remainingBackoff)) }
        }
        let template = template()
        var newPods: [JSON] = []
        if isIndexed {
            newPods = indexesToTry(Int(count)).map { pod(from: template, index: $0) }
        } else {
            newPods = Array(repeating: template, count: Int(count))
        }
        guard !newPods.isEmpty else { return }
        podChanges.append(.inParallel(newPods.map { .create(.pods, $0) }))
        status.active += Int64(newPods.count)
        let isRecreated = failed > 0 || status.terminating > 0
        let reason =
            !isRecreated ? "new" : replacesOnlyFailed ? "recreate_failed" : "recreate_terminating_or_failed"
        events.append(.measure(.jobPodsCreated, [reason, "succeeded"], Double(newPods.count)))
    }

    /// When the pod ended. A time more than a minute ahead comes from a wrong clock on its node, and would lengthen the
    /// back-off by that clock's error; the pod's creation counts in its place.
    private func endTime(of pod: PodView) -> Int64? {
        pod.job.map { $0.finishedAt > now &+ 60_000 ? pod.createdAt : $0.finishedAt }
    }

    /// Adds the pods that have ended to `backoff`. A deleted pod without the finalizer was surplus, or is known.
    mutating func recordEndedPods() {
        let success = pods.filter { $0.phase == "Succeeded" }.compactMap { endTime(of: $0) }.max() ?? 0
        var failed: [String: Int64] = [:]
        for pod in pods where isFailed(pod) && (pod.isTracked || !pod.isBeingDeleted) {
            failed[pod.uid] = endTime(of: pod)
        }
        backoff.record(job: job.uid, failed: failed, lastSuccess: success)
    }

    /// Returns the remaining back-off in milliseconds. The back-off starts at the time `last` and doubles with each
    /// failure.
    private func remainingBackoff(after failures: Int64, _ last: Int64) -> Int64 {
        guard failures > 0 else { return 0 }
        return max(0, last &+ Self.backoffMilliseconds.pause(after: Int(failures)) &- now)
    }

    /// Returns up to `count` indexes that need a pod now. An index in back-off requeues the Job instead.
    private mutating func indexesToTry(_ count: Int) -> [Int64] {
        var takenIndexes = indexes.succeeded.union(IndexIntervals(active.compactMap { $0.job?.index }))
        if replacesOnlyFailed {
            let terminating = pods.filter { $0.isBeingDeleted && !$0.isFinished }
            takenIndexes = takenIndexes.union(IndexIntervals(terminating.compactMap { $0.job?.index }))
        }
        if let failed = indexes.failed { takenIndexes = takenIndexes.union(failed) }
        let next = takenIndexes.missing(below: completions ?? 0, limit: count)
        guard backoffLimitPerIndex != nil else { return next }
        let backoffs = next.map { index -> Int64 in
            guard let pod = indexes.retried[index], let jobPod = pod.job, let end = endTime(of: pod) else { return 0 }
            return remainingBackoff(after: jobPod.attempts + 1, end)
        }
        let ready = zip(next, backoffs).filter { _, backoff in backoff == 0 }.map { index, _ in index }
        if let soonest = backoffs.filter({ $0 > 0 }).min() { requeues.append(.requeue(milliseconds: soonest)) }
        return ready
    }

    /// The Job's pod with the tracking finalizer and, for an indexed Job, the variable `JOB_COMPLETION_INDEX`.
    private func template() -> JSON {
        var pod = PodTemplate.pod(of: job, Self.kind)
        let finalizers = pod.finalizers.filter { $0 != Self.finalizer } + [Self.finalizer]
        pod["metadata", "finalizers"] = .array(finalizers.map { .string($0) })
        guard isIndexed else { return pod }
        let path = "metadata.labels['\(JobPodView.indexKey)']"
        let variable: JSON = [
            "name": "JOB_COMPLETION_INDEX", "valueFrom": ["fieldRef": ["fieldPath": .string(path)]]
        ]
        for list in ["initContainers", "containers"] {
            guard let containers = pod["spec", list]?.array else { continue }
            pod["spec", list] = .array(
                containers.map { container in
                    let environment = container["env"]?.elements ?? []
                    guard !environment.contains(where: { $0["name"] == variable["name"] }) else { return container }
                    var container = container
                    container["env"] = .array(environment + [variable])
                    return container
                })
        }
        return pod
    }

    /// The pod for one index. With `backoffLimitPerIndex`, its annotations continue the failure counts of the index's
    /// last failed pod, which `indexes.retried` holds.
    private func pod(from template: JSON, index: Int64) -> JSON {
        var pod = template
        let suffix = "-\(index)-"
        let name = job.name.prefix(Self.generatedNameMax - suffix.count)
        pod["metadata", "generateName"] = .string("\(name)\(suffix)")
        pod["metadata", "labels", JobPodView.indexKey] = .string(String(index))
        pod["metadata", "annotations", JobPodView.indexKey] = .string(String(index))
        pod["spec", "hostname"] = .string("\(job.name)-\(index)")
        guard backoffLimitPerIndex != nil else { return pod }
        var (failures, ignored): (Int64, Int64) = (0, 0)
        if let last = indexes.retried[index], let jobPod = last.job {
            let counts = rules.verdict(last).counts
            (failures, ignored) = (jobPod.failures + (counts ? 1 : 0), jobPod.ignoredFailures + (counts ? 0 : 1))
        }
        pod["metadata", "annotations", JobPodView.failureCountAnnotation] = .string(String(failures))
        if ignored > 0 {
            pod["metadata", "annotations", JobPodView.ignoredFailureCountAnnotation] = .string(String(ignored))
        }
        return pod
    }
}

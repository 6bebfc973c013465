// Creates and deletes a Job's pods to match its parallelism. After a failure, new pods wait for the back-off.

import API

extension JobPlan {
    static let backoffMillisecondsMin: Int64 = 10_000
    static let backoffMillisecondsMax: Int64 = 600_000
    /// The maximum length of a `generateName` prefix.
    private static let generatedNameMax = 58

    mutating func managePods() {
        let count = Int64(active.count)
        if isSuspended { return remove(active) }
        let wanted =
            completions.map { max(0, min($0 - succeeded, parallelism)) } ?? (succeeded > 0 ? count : parallelism)
        let surplus = surplus(atLeast: Int(clamping: max(0, count - wanted)))
        if !surplus.isEmpty { return remove(Array(surplus.prefix(Self.podsMax))) }
        let missing = wanted - count - (replacesOnlyFailed ? status.terminating : 0)
        if missing > 0 && mayCreate { create(min(missing, Int64(Self.podsMax))) }
    }

    /// Deletes surplus pods. Their finalizers are removed first, so that they are not counted as failures.
    private mutating func remove(_ surplus: [PodView]) {
        guard !surplus.isEmpty else { return }
        let tracked = surplus.filter(\.isTracked)
        if !tracked.isEmpty { podChanges.append(.many(tracked.map(Self.releasing))) }
        podChanges.append(.many(surplus.map { .delete(.pods, Target($0), DeleteOptions(uid: $0.uid)) }))
        status.active -= Int64(surplus.count)
        status.terminating += Int64(surplus.count)
        status.ready -= Int64(surplus.count(where: \.isReady))
    }

    /// Returns the patch that removes the Job's tracking finalizer from a pod.
    static func releasing(_ pod: PodView) -> Change {
        let patch: JSON = [
            "metadata": ["$deleteFromPrimitiveList/finalizers": [.string(finalizer)], "uid": .string(pod.uid)]
        ]
        return .patch(.pods, Target(pod), .strategic, patch)
    }

    /// Chooses `count` pods to delete. For an indexed Job, all pods with an invalid or duplicate index are chosen, even
    /// if they are more than `count`.
    private func surplus(atLeast count: Int) -> [PodView] {
        let sorted = DeletionOrder.sorted(active, related: [], now: now)
        guard isIndexed else { return Array(sorted.prefix(count)) }
        var surplus = sorted.filter { !hasPlace($0) }
        var kept: [PodView] = []
        var taken: Set<Int64> = []
        // Of several pods with the same index, the most advanced one stays.
        for pod in sorted.reversed() where hasPlace(pod) {
            if let index = pod.job?.index, taken.insert(index).inserted {
                kept.append(pod)
            } else {
                surplus.append(pod)
            }
        }
        return surplus + kept.reversed().prefix(max(0, count - surplus.count))
    }

    private mutating func create(_ count: Int64) {
        if limitPerIndex == nil {
            let (failures, last) = failuresSinceSuccess()
            let rest = rest(after: failures, last)
            if rest > 0 { return waits.append(.again(milliseconds: rest)) }
        }
        let template = template()
        var made: [JSON] = []
        if isIndexed {
            made = indexesToTry(Int(count)).map { pod(from: template, index: $0) }
        } else {
            made = Array(repeating: template, count: Int(count))
        }
        guard !made.isEmpty else { return }
        podChanges.append(.many(made.map { .create(.pods, $0) }))
        status.active += Int64(made.count)
        let isRecreated = failed > 0 || status.terminating > 0
        let reason =
            !isRecreated ? "new" : replacesOnlyFailed ? "recreate_failed" : "recreate_terminating_or_failed"
        events.append(.measure(.jobPodsCreated, [reason, "succeeded"], Double(made.count)))
    }

    /// Failures after the last success, and when the last one was. Deleted pods no longer count.
    private func failuresSinceSuccess() -> (count: Int64, last: Int64) {
        let success = pods.filter { $0.phase == "Succeeded" }.compactMap { $0.job?.finishedAt }.max() ?? 0
        let times = pods.filter { isFailed($0) && ($0.isTracked || !$0.isBeingDeleted) }
            .compactMap { $0.job?.finishedAt }.filter { $0 > success }
        return (Int64(times.count), times.max() ?? 0)
    }

    /// Returns the remaining back-off in milliseconds. The back-off starts at the time `last` and doubles with each
    /// failure.
    private func rest(after failures: Int64, _ last: Int64) -> Int64 {
        guard failures > 0 else { return 0 }
        let pause = Self.backoffMillisecondsMin << min(failures - 1, 10)
        return max(0, last &+ min(pause, Self.backoffMillisecondsMax) &- now)
    }

    private mutating func indexesToTry(_ count: Int) -> [Int64] {
        var taken = indexes.succeeded.union(IndexIntervals(active.compactMap { $0.job?.index }))
        if replacesOnlyFailed {
            let ending = pods.filter { $0.isBeingDeleted && !$0.isFinished }
            taken = taken.union(IndexIntervals(ending.compactMap { $0.job?.index }))
        }
        if let failed = indexes.failed { taken = taken.union(failed) }
        let next = taken.missing(below: completions ?? 0, limit: count)
        guard limitPerIndex != nil else { return next }
        let rests = next.map { index -> Int64 in
            let facts = indexes.retried[index]?.job
            return facts.map { rest(after: $0.attempts + 1, $0.finishedAt) } ?? 0
        }
        let ready = zip(next, rests).filter { $0.1 == 0 }.map(\.0)
        if let soonest = rests.filter({ $0 > 0 }).min() { waits.append(.again(milliseconds: soonest)) }
        return ready
    }

    private func template() -> JSON {
        var pod = PodTemplate.pod(of: job, Self.kind)
        let finalizers = pod.finalizers.filter { $0 != Self.finalizer } + [Self.finalizer]
        pod["metadata", "finalizers"] = .array(finalizers.map { .string($0) })
        guard isIndexed else { return pod }
        let path = "metadata.labels['\(JobPodView.indexName)']"
        let variable: JSON = [
            "name": "JOB_COMPLETION_INDEX", "valueFrom": ["fieldRef": ["fieldPath": .string(path)]]
        ]
        for list in ["initContainers", "containers"] {
            guard let containers = pod["spec", list]?.array else { continue }
            pod["spec", list] = .array(
                containers.map { container in
                    let known = container["env"]?.elements ?? []
                    guard !known.contains(where: { $0["name"] == variable["name"] }) else { return container }
                    var container = container
                    container["env"] = .array(known + [variable])
                    return container
                })
        }
        return pod
    }

    private func pod(from template: JSON, index: Int64) -> JSON {
        var pod = template
        let end = "-\(index)-"
        let name = job.name.prefix(Self.generatedNameMax - end.count)
        pod["metadata", "generateName"] = .string("\(name)\(end)")
        pod["metadata", "labels", JobPodView.indexName] = .string(String(index))
        pod["metadata", "annotations", JobPodView.indexName] = .string(String(index))
        pod["spec", "hostname"] = .string("\(job.name)-\(index)")
        guard limitPerIndex != nil else { return pod }
        var (failures, ignored): (Int64, Int64) = (0, 0)
        if let last = indexes.retried[index], let facts = last.job {
            let counts = rules.verdict(last).counts
            (failures, ignored) = (facts.failures + (counts ? 1 : 0), facts.ignoredFailures + (counts ? 0 : 1))
        }
        pod["metadata", "annotations", JobPodView.failuresName] = .string(String(failures))
        if ignored > 0 { pod["metadata", "annotations", JobPodView.ignoredFailuresName] = .string(String(ignored)) }
        return pod
    }
}

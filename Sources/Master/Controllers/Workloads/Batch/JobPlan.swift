// The Job controller's logic: runs pods until enough have succeeded or too many have failed. Each pod has a finalizer
// until the Job's status has counted it. Finished pods are first listed in `uncountedTerminatedPods`, then lose their
// finalizers, and then the counters increase. So if the leader dies at any point, the next one neither loses a pod nor
// counts it twice. No I/O: the time is an argument.

import API

/// Why a job ends.
struct JobOutcome: Sendable {
    var isSuccess: Bool
    var reason: String
    var message: String
}

/// The changes for one job.
package struct JobPlan: Sendable {
    package static let kind = GroupVersionKind("batch", "v1", "Job")
    package static let finalizer = "batch.kubernetes.io/job-tracking"
    static let controllerName = "kubernetes.io/job-controller"
    /// The maximum number of pods to create or delete in one round.
    package static let podsMax = 500
    /// The maximum number of pods in `uncountedTerminatedPods`.
    static let uncountedMax = 500
    /// A limit far beyond any real `activeDeadlineSeconds`, so that the deadline in milliseconds cannot overflow.
    static let deadlineSecondsMax: Int64 = 1 << 40

    let job: JSON
    let now: Int64
    /// False after the API server refused a pod: only the status is written.
    let mayCreate: Bool
    let pods: [PodView]
    /// The pods that are neither finished nor terminating.
    let active: [PodView]
    /// The Job's `podFailurePolicy`.
    let rules: PodFailureRules
    var status: JobStatus
    /// Nil while the Job has neither succeeded nor failed.
    var outcome: JobOutcome?
    var indexes = JobIndexes()
    /// The number of succeeded pods, including those that the status does not count yet. The same holds for `failed`.
    var succeeded: Int64 = 0
    var failed: Int64 = 0
    /// The creations and deletions of pods.
    var podChanges: [Change] = []
    var surplusUIDs: Set<String> = []
    var requeues: [Change] = []
    var events: [Change] = []
    var backoff: JobBackoff = JobBackoff()

    /// The changes without a memory of earlier rounds.
    package static func changes(_ job: JSON, pods: [PodView], now: Int64, mayCreate: Bool = true) -> [Change] {
        var backoff = JobBackoff()
        return changes(job, pods: pods, now: now, mayCreate: mayCreate, backoff: &backoff)
    }

    /// `pods` are the Job's own pods and the orphans that it might adopt.
    package static func changes(
        _ job: JSON, pods: [PodView], now: Int64, mayCreate: Bool = true, backoff: inout JobBackoff
    ) -> [Change] {
        guard !job.isFinishedJob, !job.isManagedElsewhere else { return [] }
        let ownership = JobPodOwnership(job)
        let ownershipChanges = ownership.changes(pods)
        // Adopt and release pods first. The next round then sees the adopted pods with their finalizers.
        guard ownershipChanges.isEmpty else { return ownershipChanges }
        let owned = pods.filter(ownership.ownsOrAdopts)
        var plan = JobPlan(job, owned, now, mayCreate)
        plan.backoff = backoff
        plan.recordEndedPods()
        backoff = plan.backoff
        let changes = plan.run()
        // A pod that is still surplus needs only its deletion, which the loop repeats with its back-off.
        let restorations = SurplusJobPod.restorations(owned.filter { !plan.surplusUIDs.contains($0.uid) })
        return restorations.isEmpty ? changes : restorations
    }

    /// Whether the pods must be read from the API server because the cache may be behind the Job's status. This is the
    /// case if `uncountedTerminatedPods` lists a pod that has no finalizer in the cache, which happens when a leader
    /// dies between two writes.
    package static func needsConfirmation(_ job: JSON, pods: [PodView]) -> Bool {
        let status = JobStatus(job)
        guard status.uncounted > 0, !job.isFinishedJob else { return false }
        let tracked = Set(pods.filter(\.isTracked).map(\.uid))
        return !(status.uncountedSucceeded + status.uncountedFailed).allSatisfy(tracked.contains)
    }

    private init(_ job: JSON, _ pods: [PodView], _ now: Int64, _ mayCreate: Bool) {
        self.job = job
        self.pods = pods
        self.now = now
        self.mayCreate = mayCreate
        active = pods.filter(\.isActive)
        rules = PodFailureRules(job)
        status = JobStatus(job)
    }

    var completions: Int64? { job["spec", "completions"]?.int }
    var parallelism: Int64 { job.number("spec", "parallelism", or: 1) }
    var isIndexed: Bool { job["spec", "completionMode"] == "Indexed" }
    var isSuspended: Bool { job["spec", "suspend"]?.bool ?? false }
    var backoffLimitPerIndex: Int64? { job["spec", "backoffLimitPerIndex"]?.int }
    /// Whether a terminating pod is counted as failed and replaced only after it has reached the phase Failed.
    var replacesOnlyFailed: Bool {
        job["spec", "podReplacementPolicy"] == "Failed" || job["spec", "podFailurePolicy"]?.object != nil
    }

    func isFailed(_ pod: PodView) -> Bool {
        pod.phase == "Failed" || (!replacesOnlyFailed && pod.isBeingDeleted && pod.phase != "Succeeded")
    }

    /// Whether the pod has a valid completion index. Always true if the Job is not indexed.
    func hasValidIndex(_ pod: PodView) -> Bool {
        !isIndexed || (pod.job?.index.map { $0 < (completions ?? 0) } ?? false)
    }

    private mutating func run() -> [Change] {
        if status.startTime == nil && !isSuspended { status.startTime = .string(Timestamp.seconds(now)) }
        countFinishedPods()
        decideOutcome()
        status.terminating = Int64(pods.count { $0.isBeingDeleted && !$0.isFinished })
        status.active = Int64(active.count)
        status.ready = Int64(active.count(where: \.isReady))
        if outcome == nil { manageUnfinishedJob() } else { deleteActivePods() }
        let tracking = trackFinishedPods()
        return requeues + tracking.confirmations + podChanges + tracking.changes + events
    }

    private mutating func countFinishedPods() {
        let uncounted = (succeeded: Set(status.uncountedSucceeded), failed: Set(status.uncountedFailed))
        let tracked = pods.filter { $0.isTracked && hasValidIndex($0) }
        let newSucceeded = tracked.count { $0.phase == "Succeeded" && !uncounted.succeeded.contains($0.uid) }
        // The verdict `counts` unless the pod failure policy ignores the failure.
        let newFailed = tracked.count {
            isFailed($0) && !uncounted.failed.contains($0.uid) && rules.verdict($0).counts
        }
        succeeded = status.succeeded + Int64(newSucceeded + uncounted.succeeded.count)
        failed = status.failed + Int64(newFailed + uncounted.failed.count)
    }

    /// Deletes the active pods of a Job that has succeeded or failed. The pods keep their finalizers until they are
    /// counted.
    private mutating func deleteActivePods() {
        podChanges.append(.inParallel(active.map { .delete(.pods, Target($0), DeleteOptions(uid: $0.uid)) }))
        // Drop the empty batch, so that a round without work returns no changes.
        if active.isEmpty { podChanges = [] }
        status.terminating += status.active
        status.active = 0
        status.ready = 0
    }

    private mutating func manageUnfinishedJob() {
        let isManaged = !job.isBeingDeleted
        if isManaged { managePods() }
        let hasEnoughSuccesses = completions.map { succeeded >= $0 } ?? (succeeded > 0)
        if hasEnoughSuccesses, status.active == 0 {
            outcome = JobOutcome(
                isSuccess: true, reason: "CompletionsReached", message: "Reached expected number of succeeded pods")
        } else if isManaged {
            updateSuspension()
        }
    }

    /// Updates the Suspended condition. Resuming resets `startTime`, so that the time in suspension does not count
    /// towards the deadline.
    private mutating func updateSuspension() {
        let isMarkedSuspended = status.isTrue("Suspended")
        guard isSuspended != isMarkedSuspended else { return }
        let (state, reason, message) =
            isSuspended ? ("True", "JobSuspended", "Job suspended") : ("False", "JobResumed", "Job resumed")
        setCondition("Suspended", state, reason, message)
        status.startTime = isSuspended ? JSON?.none : .string(Timestamp.seconds(now))
        events.append(.event(job, isSuspended ? "Suspended" : "Resumed", message))
    }

    /// Replaces the condition of this type, or appends it.
    mutating func setCondition(_ type: String, _ state: String, _ reason: String, _ message: String) {
        var condition = Conditions.make(type, state, reason, message, now: now)
        condition["lastProbeTime"] = condition["lastTransitionTime"]
        let position = status.conditions.firstIndex { $0["type"]?.string == type } ?? status.conditions.count
        status.conditions.replaceSubrange(position..<min(position + 1, status.conditions.count), with: [condition])
    }
}

extension PodView {
    /// Whether the pod has the Job's tracking finalizer, so that the Job's status may not have counted it yet.
    var isTracked: Bool { finalizers.contains(JobPlan.finalizer) }
}

/// The ownership of a job's pods: adoption adds the job's finalizer, and release removes it.
private struct JobPodOwnership {
    let job: JSON
    let ownership: ControllerRefManager

    init(_ job: JSON) {
        self.job = job
        ownership = ControllerRefManager(
            owner: job, resource: .jobs, kind: JobPlan.kind, selector: MatchSelector(job["spec", "selector"]))
    }

    func ownsOrAdopts(_ pod: PodView) -> Bool { ownership.ownsOrAdopts(pod) }

    func changes(_ pods: [PodView]) -> [Change] {
        ownership.changes(pods).map { change in
            guard case .patch(.pods, let target, let subresource, let type, var patch) = change else { return change }
            let isRelease = patch["metadata", "ownerReferences"]?[0]?["$patch"] == "delete"
            let list = isRelease ? "$deleteFromPrimitiveList/finalizers" : "finalizers"
            patch["metadata", list] = [.string(JobPlan.finalizer)]
            return .patch(.pods, target, subresource: subresource, type, patch)
        }
    }
}

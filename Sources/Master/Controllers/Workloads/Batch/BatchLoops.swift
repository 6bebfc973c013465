// The four control loops of Jobs and CronJobs. `jobs` runs the pods of Jobs. `strays` removes the tracking finalizer
// from pods whose Job is finished or gone. `expired` deletes finished Jobs after their `ttlSecondsAfterFinished`.
// `cronJobs` creates Jobs on schedule.

import API

struct BatchLoops: ControllerArea {
    private let caches: Caches
    private let jobs: Loop
    private let strays: Loop
    private let expired: Loop
    private let cronJobs: Loop
    private let now: @Sendable () -> Int64

    init(_ setup: ControllerSetup) {
        caches = setup.caches
        now = setup.options.now
        jobs = Self.jobs(setup)
        strays = Self.strays(setup)
        expired = Self.expired(setup)
        cronJobs = Self.cronJobs(setup)
    }

    func registerHandlers() {
        caches.jobs.onChange { [self] key, old, new in
            jobs.enqueue(key)
            if let new, new.isFinishedJob { expired.enqueue(key) }
            for job in [old, new].compactMap({ $0 }) {
                if let owner = Owner(job.controllerReference), owner.kind == "CronJob" {
                    cronJobs.enqueue("\(job.namespace)/\(owner.name)")
                }
            }
            // The Job is deleted or finished: check its pods that still have the tracking finalizer (`isTracked`).
            guard let job = new ?? old, new == nil || job.isFinishedJob else { return }
            for pod in caches.pods.values("owner:\(job.uid)") where pod.isTracked { strays.enqueue(pod.key) }
        }
        caches.cronJobs.onChange { [self] key, old, new in
            guard let new else { return }
            guard let old, let delay = CronPlan.delay(afterChanging: old, to: new, now: now()) else {
                return cronJobs.enqueue(key)
            }
            cronJobs.enqueue(key, afterMilliseconds: delay)
        }
        caches.pods.onChange { [self] _, old, new in
            if let new, Self.mayBeStray(new, caches) { strays.enqueue(new.key) }
            for pod in [old, new].compactMap({ $0 }) { enqueueJobs(of: pod) }
        }
    }

    private func enqueueJobs(of pod: PodView) {
        if let owner = pod.owner {
            if owner.kind == "Job" { jobs.enqueue("\(pod.namespace)/\(owner.name)") }
            return
        }
        for job in caches.jobs.maybeSelecting(pod.labels, in: pod.namespace)
        where MatchSelector(job["spec", "selector"]).matches(pod.labels) { jobs.enqueue(job.key) }
    }

    private static func jobs(_ setup: ControllerSetup) -> Loop {
        let caches = setup.caches
        let backoffs = Locked<[String: JobBackoff]>([:])
        return Loop("job-controller", setup, seed: { caches.jobs.keys }) { key, leader in
            guard let job = caches.jobs.get(key), !job.isFinishedJob, !job.isManagedElsewhere else {
                backoffs.withLock { $0[key] = nil }
                return ReconcileResult()
            }
            let startedAt = leader.now()
            var pods = caches.pods.ownedOrAdoptable(by: job, MatchSelector(job["spec", "selector"]))
            // The cached pods may be older than the Job's status, and could then be counted twice.
            if JobPlan.needsConfirmation(job, pods: pods) {
                guard let listed = await Self.listPods(of: job, leader) else { return ReconcileResult.retryInOneSecond }
                pods = listed
            }
            var backoff: JobBackoff = backoffs.withLock { $0[key] } ?? JobBackoff()
            let changes = JobPlan.changes(job, pods: pods, now: leader.now(), backoff: &backoff)
            backoffs.withLock { [backoff] in $0[key] = backoff.isEmpty ? nil : backoff }
            var result = await leader.perform(changes)
            WorkloadLoops.recordPodEvents(result, job, leader)
            recordSyncMetrics(job, changes, result, milliseconds: leader.now() - startedAt, leader)
            if result.failures.contains(where: \.isAboutNewPod) {
                // The status is written even after a refused creation.
                let statusOnly = JobPlan.changes(job, pods: pods, now: leader.now(), mayCreate: false)
                result.merge(await leader.perform(statusOnly))
            }
            return result
        }
    }

    /// Lists the Job's pods from the API server. Returns nil if that fails.
    private static func listPods(of job: JSON, _ leader: ActingLeader) async -> [PodView]? {
        do throws(StatusError) {
            let selector = try LabelSelector(object: job["spec", "selector"]).text
            let list = try await leader.client.list(
                .pods, namespace: job.scope, ListOptions(labelSelector: selector))
            return list.items.map { PodView($0) }.filter { $0.owner == nil || $0.owner?.uid == job.uid }
        } catch {
            return nil
        }
    }

    private static func recordSyncMetrics(
        _ job: JSON, _ changes: [Change], _ result: ReconcileResult, milliseconds: Int64, _ leader: ActingLeader
    ) {
        let mode = job["spec", "completionMode"]?.string ?? "NonIndexed"
        let resultLabel = result.failures.isEmpty ? "success" : "error"
        var action = "tracking"
        if !result.created.isEmpty { action = "pods_created" }
        if result.written.contains(where: { if case .gone(.pods, _) = $0 { true } else { false } }) {
            action = "pods_deleted"
        }
        if changes.isEmpty { action = "reconciling" }
        let labels = [mode, resultLabel, action]
        leader.measure(MetricObservation(name: .jobSyncs, labels: labels, value: 1))
        leader.measure(MetricObservation(name: .jobSyncSeconds, labels: labels, value: Double(milliseconds) / 1000))
    }

    /// Whether a pod has a job's finalizer although no unfinished job is known that would remove it.
    private static func mayBeStray(_ pod: PodView, _ caches: Caches) -> Bool {
        guard pod.isTracked else { return false }
        guard let owner = pod.owner else { return true }
        guard owner.kind == "Job", owner.apiVersion == "batch/v1" else { return false }
        guard let job = caches.jobs.get("\(pod.namespace)/\(owner.name)"), job.uid == owner.uid else { return true }
        return job.isFinishedJob && !job.isManagedElsewhere
    }

    private static func strays(_ setup: ControllerSetup) -> Loop {
        let caches = setup.caches
        let seed = { @Sendable () -> [String] in
            caches.pods.all(.trackedByJob).filter { mayBeStray($0, caches) }.map(\.key)
        }
        return Loop("job-pod-controller", setup, seed: seed) { key, leader in
            guard let pod = caches.pods.get(key), mayBeStray(pod, caches) else { return ReconcileResult() }
            if let owner = pod.owner {
                // Ask the API server, because the Job may be too new for the cache.
                do throws(StatusError) {
                    let job = try await leader.client.get(.jobs, namespace: pod.namespace, name: owner.name)
                    guard job.uid != owner.uid || (job.isFinishedJob && !job.isManagedElsewhere) else {
                        return ReconcileResult.retryInOneSecond
                    }
                } catch {
                    guard error.isNotFound else { return ReconcileResult.retryInOneSecond }
                }
            }
            return await leader.perform([JobPlan.removeTrackingFinalizer(pod)])
        }
    }

    private static func expired(_ setup: ControllerSetup) -> Loop {
        let caches = setup.caches
        return Loop("ttl-after-finished-controller", setup, seed: { caches.jobs.keys }) { key, leader in
            guard let job = caches.jobs.get(key) else { return ReconcileResult() }
            return await leader.perform(FinishedJobPlan.changes(job, now: leader.now()))
        }
    }

    /// The UIDs of the Jobs that a CronJob's status names as active, but that have another controller or none.
    private static func releasedJobs(_ cron: JSON, _ caches: Caches) -> Set<String> {
        let names = (cron["status", "active"]?.elements ?? []).compactMap { $0["name"]?.string }
        let jobs = names.compactMap { caches.jobs.get("\(cron.namespace)/\($0)") }
        return Set(jobs.filter { $0.controllerReference?["uid"]?.string != cron.uid }.map(\.uid))
    }

    private static func cronJobs(_ setup: ControllerSetup) -> Loop {
        let caches = setup.caches
        return Loop("cronjob-controller", setup, seed: { caches.cronJobs.keys }) { key, leader in
            guard let cron = caches.cronJobs.get(key) else { return ReconcileResult() }
            let jobs = caches.jobs.values("owner:\(cron.uid)")
            let changes = CronPlan.changes(cron, jobs: jobs, released: releasedJobs(cron, caches), now: leader.now())
            let result = await leader.perform(changes)
            guard let failure = result.failures.first, case .create(.jobs, _) = failure.change else {
                return result
            }
            // Either an earlier leader created the Job and the cache will show it soon, or it has another owner.
            if failure.error.isAlreadyExists { return result }
            let text = "Error creating job: \(failure.error.message)"
            _ = await leader.perform([.event(cron, warning: true, "FailedCreate", text)])
            return result
        }
    }
}

/// Deletes a finished job when its `ttlSecondsAfterFinished` have passed.
package enum FinishedJobPlan {
    package static func changes(_ job: JSON, now: Int64) -> [Change] {
        guard let seconds = job["spec", "ttlSecondsAfterFinished"]?.int, !job.isBeingDeleted,
            let finishedCondition = job.finishedCondition,
            let finished = Timestamp.milliseconds(finishedCondition["lastTransitionTime"]?.string ?? "")
        else { return [] }
        let remainingMilliseconds = finished &+ seconds &* 1000 &- now
        if remainingMilliseconds > 0 { return [.requeue(milliseconds: remainingMilliseconds)] }
        // Delete only the cached version, because the user may have extended the TTL since.
        let options = DeleteOptions(
            propagationPolicy: "Foreground", uid: job.uid, resourceVersion: job.resourceVersion)
        return [
            .delete(.jobs, Target(job), options),
            .measure(.jobDeletionSeconds, [], Double(-remainingMilliseconds) / 1000)
        ]
    }
}

extension ReconcileResult.Failure {
    var isAboutNewPod: Bool { if case .create(.pods, _) = change { true } else { false } }
}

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

    init(_ setup: ControllerSetup) {
        caches = setup.caches
        jobs = Self.jobs(setup)
        strays = Self.strays(setup)
        expired = Self.expired(setup)
        cronJobs = Self.cronJobs(setup)
    }

    func connect() {
        caches.jobs.onChange { [self] key, old, new in
            jobs.enqueue(key)
            if let new, new.isFinishedJob { expired.enqueue(key) }
            for job in [old, new].compactMap({ $0 }) {
                if let owner = Owner(job.controllerReference), owner.kind == "CronJob" {
                    cronJobs.enqueue("\(job.namespace)/\(owner.name)")
                }
            }
            guard let job = new ?? old, new == nil || job.isFinishedJob else { return }
            for pod in caches.pods.values("owner:\(job.uid)") where pod.isTracked { strays.enqueue(pod.key) }
        }
        caches.cronJobs.onChange { [cronJobs] key, _, new in if new != nil { cronJobs.enqueue(key) } }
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
        for job in caches.jobs.picking(pod.labels, in: pod.namespace)
        where MatchSelector(job["spec", "selector"]).matches(pod.labels) { jobs.enqueue(job.key) }
    }

    private static func jobs(_ setup: ControllerSetup) -> Loop {
        let caches = setup.caches
        return Loop("job-controller", setup, seed: { caches.jobs.keys }) { key, leader in
            guard let job = caches.jobs.get(key), !job.isFinishedJob, !job.isManagedElsewhere else {
                return Performed()
            }
            let began = leader.now()
            var pods = caches.pods.family(of: job, MatchSelector(job["spec", "selector"]))
            if JobPlan.needsConfirmation(job, pods: pods) {
                guard let fresh = await Self.freshPods(of: job, leader) else { return Performed(again: 1000) }
                pods = fresh
            }
            let changes = JobPlan.changes(job, pods: pods, now: leader.now())
            var performed = await leader.perform(changes)
            WorkloadLoops.recordPodEvents(performed, job, leader)
            measure(job, changes, performed, milliseconds: leader.now() - began, leader)
            if performed.failures.contains(where: \.isAboutNewPod) {
                // The status is written even after a refused creation.
                let rest = JobPlan.changes(job, pods: pods, now: leader.now(), mayCreate: false)
                performed.merge(await leader.perform(rest))
            }
            return performed
        }
    }

    /// Lists the Job's pods from the API server. Returns nil if that fails.
    private static func freshPods(of job: JSON, _ leader: ActingLeader) async -> [PodView]? {
        do throws(StatusError) {
            let selector = try LabelSelector(object: job["spec", "selector"]).text
            let list = try await leader.client.list(
                .pods, namespace: job.scope, ListOptions(labelSelector: selector))
            return list.items.map { PodView($0) }.filter { $0.owner == nil || $0.owner?.uid == job.uid }
        } catch {
            return nil
        }
    }

    private static func measure(
        _ job: JSON, _ changes: [Change], _ performed: Performed, milliseconds: Int64, _ leader: ActingLeader
    ) {
        let mode = job["spec", "completionMode"]?.string ?? "NonIndexed"
        let result = performed.failures.isEmpty ? "success" : "error"
        var action = "tracking"
        if !performed.created.isEmpty { action = "pods_created" }
        if performed.written.contains(where: { if case .gone(.pods, _) = $0 { true } else { false } }) {
            action = "pods_deleted"
        }
        if changes.isEmpty { action = "reconciling" }
        let labels = [mode, result, action]
        leader.measure(Measure(name: .jobSyncs, labels: labels, value: 1))
        leader.measure(Measure(name: .jobSyncSeconds, labels: labels, value: Double(milliseconds) / 1000))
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
            caches.pods.all(where: \.isTracked).filter { mayBeStray($0, caches) }.map(\.key)
        }
        return Loop("job-pod-controller", setup, seed: seed) { key, leader in
            guard let pod = caches.pods.get(key), mayBeStray(pod, caches) else { return Performed() }
            if let owner = pod.owner {
                // Ask the API server, because the Job may be too new for the cache.
                do throws(StatusError) {
                    let job = try await leader.client.get(.jobs, namespace: pod.namespace, name: owner.name)
                    guard job.uid != owner.uid || (job.isFinishedJob && !job.isManagedElsewhere) else {
                        return Performed(again: 1000)
                    }
                } catch {
                    guard error.isNotFound else { return Performed(again: 1000) }
                }
            }
            return await leader.perform([JobPlan.releasing(pod)])
        }
    }

    private static func expired(_ setup: ControllerSetup) -> Loop {
        let caches = setup.caches
        return Loop("ttl-after-finished-controller", setup, seed: { caches.jobs.keys }) { key, leader in
            guard let job = caches.jobs.get(key) else { return Performed() }
            return await leader.perform(FinishedJobPlan.changes(job, now: leader.now()))
        }
    }

    private static func cronJobs(_ setup: ControllerSetup) -> Loop {
        let caches = setup.caches
        return Loop("cronjob-controller", setup, seed: { caches.cronJobs.keys }) { key, leader in
            guard let cron = caches.cronJobs.get(key) else { return Performed() }
            let jobs = caches.jobs.values("owner:\(cron.uid)")
            let performed = await leader.perform(CronPlan.changes(cron, jobs: jobs, now: leader.now()))
            guard let failure = performed.failures.first, case .create(.jobs, _) = failure.change else {
                return performed
            }
            // Either an earlier leader created the Job and the cache will show it soon, or it has another owner.
            if failure.error.isAlreadyExists { return performed }
            let text = "Error creating job: \(failure.error.message)"
            _ = await leader.perform([.event(cron, warning: true, "FailedCreate", text)])
            return performed
        }
    }
}

/// Deletes a finished job when its `ttlSecondsAfterFinished` have passed.
package enum FinishedJobPlan {
    package static func changes(_ job: JSON, now: Int64) -> [Change] {
        guard let seconds = job["spec", "ttlSecondsAfterFinished"]?.int, !job.isBeingDeleted,
            let end = job.finishedCondition,
            let finished = Timestamp.milliseconds(end["lastTransitionTime"]?.string ?? "")
        else { return [] }
        let left = finished &+ seconds &* 1000 &- now
        if left > 0 { return [.again(milliseconds: left)] }
        // Delete only the cached version, because the user may have extended the TTL since.
        let options = DeleteOptions(
            propagationPolicy: "Foreground", uid: job.uid, resourceVersion: job.resourceVersion)
        return [.delete(.jobs, Target(job), options), .measure(.jobDeletionSeconds, [], Double(-left) / 1000)]
    }
}

extension Performed.Failure {
    var isAboutNewPod: Bool { if case .create(.pods, _) = change { true } else { false } }
}

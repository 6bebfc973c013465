// The CronJob controller's logic: creates a Job for each scheduled time. The Job's name is derived from the CronJob and
// that time, so a leader change cannot create a duplicate. No I/O: the time is an argument.

import API

/// The changes for one cron job.
package struct CronPlan: Sendable {
    static let kind = GroupVersionKind("batch", "v1", "CronJob")
    static let scheduledTimeAnnotation = "batch.kubernetes.io/cronjob-scheduled-timestamp"
    /// Above this number of missed times an event warns the user.
    private static let missedMax: Int64 = 100
    /// The delay after the scheduled time before the CronJob is reconciled, to allow for small clock differences.
    private static let delayMilliseconds: Int64 = 100

    let cron: JSON
    let jobs: [JSON]
    let now: Int64
    /// Working copies of `status.active`, `status.lastScheduleTime` and `status.lastSuccessfulTime`.
    var active: [JSON]
    var lastScheduled: JSON?
    var lastSuccess: JSON?
    var changes: [Change] = []
    var events: [Change] = []

    /// `jobs` are the Jobs that the CronJob controls. `released` has the UIDs of Jobs that exist, but that it no
    /// longer controls.
    /// `zones` looks up a time zone by name, and returns nil for an unknown one.
    package static func changes(
        _ cron: JSON, jobs: [JSON], released: Set<String> = [], now: Int64,
        zones: (String) -> ZoneRules? = ZoneFiles.zone
    ) -> [Change] {
        var plan = CronPlan(cron, jobs, now)
        plan.active.removeAll { released.contains($0["uid"]?.string ?? "") }
        plan.updateActiveJobs()
        plan.pruneHistory()
        if !cron.isBeingDeleted { plan.applySchedule(zones) }
        return plan.collectChanges()
    }

    private init(_ cron: JSON, _ jobs: [JSON], _ now: Int64) {
        self.cron = cron
        self.jobs = jobs
        self.now = now
        active = cron["status", "active"]?.elements ?? []
        lastScheduled = cron["status", "lastScheduleTime"]
        // A clock that was far ahead must not stop the schedule until that day.
        if let last = Timestamp.milliseconds(lastScheduled?.string ?? ""), last > now + 86_400_000,
            cron.createdAt <= now
        {
            lastScheduled = .string(Timestamp.seconds(now))
        }
        lastSuccess = cron["status", "lastSuccessfulTime"]
    }

    private func collectChanges() -> [Change] {
        var status: JSON = [:]
        if !active.isEmpty { status["active"] = .array(active) }
        status["lastScheduleTime"] = lastScheduled
        status["lastSuccessfulTime"] = lastSuccess
        guard status.withoutEmptyFields != (cron["status"] ?? [:]).withoutEmptyFields else { return changes + events }
        var object = cron
        object["status"] = status
        return changes + [.updateStatus(.cronJobs, object)] + events
    }

    private mutating func warn(_ reason: String, _ message: String) {
        events.append(.event(cron, warning: true, reason, message))
    }

    /// Updates `status.active` and the last success time from the existing Jobs.
    private mutating func updateActiveJobs() {
        let activeUIDs = Set(active.compactMap { $0["uid"]?.string })
        for job in jobs {
            let isListedActive = activeUIDs.contains(job.uid)
            if let endCondition = job.finishedCondition {
                if isListedActive {
                    active.removeAll { $0["uid"]?.string == job.uid }
                    let text = "Saw completed job: \(job.name), condition: \(endCondition["type"]?.string ?? "")"
                    events.append(.event(cron, "SawCompletedJob", text))
                }
                recordSuccess(job, endCondition)
            } else if !isListedActive {
                // The annotation marks a Job that this controller created. Such a Job is listed as active here, in the
                // round after its creation.
                if job.annotations[Self.scheduledTimeAnnotation] != nil {
                    active.append(ObjectReference(job).tree)
                } else {
                    warn("UnexpectedJob", "Saw a job that the controller did not create or forgot: \(job.name)")
                }
            }
        }
        let uids = Set(jobs.map(\.uid))
        for entry in active where !uids.contains(entry["uid"]?.string ?? "") {
            let name = entry["name"]?.string ?? ""
            let target = Target(namespace: cron.namespace, name: name, uid: entry["uid"]?.string ?? "")
            // The API server must confirm that the Job is gone, because the cache may lack a new one.
            changes.append(.require(.missing(.jobs, target)))
            events.append(.event(cron, "MissingJob", "Active job went missing: \(name)"))
        }
        active.removeAll { !uids.contains($0["uid"]?.string ?? "") }
    }

    private mutating func recordSuccess(_ job: JSON, _ endCondition: JSON) {
        guard endCondition["type"] == "Complete", let time = job["status", "completionTime"]?.string else { return }
        let last = Timestamp.milliseconds(lastSuccess?.string ?? "") ?? 0
        if (Timestamp.milliseconds(time) ?? 0) > last { lastSuccess = .string(time) }
    }

    private mutating func pruneHistory() {
        for (type, field) in [("Complete", "successfulJobsHistoryLimit"), ("Failed", "failedJobsHistoryLimit")] {
            guard let limit = cron["spec", field]?.int else { continue }
            let finishedJobs = jobs.filter { $0.finishedCondition?["type"]?.string == type }.sorted {
                (Self.startTime(of: $0), $0.name) < (Self.startTime(of: $1), $1.name)
            }
            let surplus = finishedJobs.prefix(max(0, finishedJobs.count - Int(clamping: max(0, limit))))
            for job in surplus where !job.isBeingDeleted { delete(job) }
        }
    }

    private static func startTime(of job: JSON) -> Int64 {
        Timestamp.milliseconds(job["status", "startTime"]?.string ?? "") ?? Int64.max
    }

    private mutating func delete(_ job: JSON) {
        let options = DeleteOptions(propagationPolicy: "Background", uid: job.uid)
        changes.append(.delete(.jobs, Target(job), options))
        events.append(.event(cron, "SuccessfulDelete", "Deleted job \(job.name)"))
    }
}

// The schedule.
extension CronPlan {
    /// The milliseconds until the first time of a changed schedule. A plan before then would take the new schedule's
    /// past times for missed ones, and start a Job. Nil if the CronJob needs a plan at once.
    static func delay(afterChanging old: JSON, to new: JSON, now: Int64) -> Int64? {
        guard old.uid == new.uid, ["schedule", "timeZone"].contains(where: { old["spec", $0] != new["spec", $0] }),
            let zone = new["spec", "timeZone"]?.string.map(ZoneFiles.zone) ?? ZoneRules.utc
        else { return nil }
        do throws(CronError) {
            let schedule: CronSchedule = try CronSchedule(
                new["spec", "schedule"]?.string ?? "", in: zone, zones: ZoneFiles.zone)
            return schedule.next(after: now / 1000).map { $0 * 1000 + delayMilliseconds - now }
        } catch {
            return nil  // The plan reports the error.
        }
    }

    private mutating func applySchedule(_ zones: (String) -> ZoneRules?) {
        let name = cron["spec", "timeZone"]?.string
        let text = cron["spec", "schedule"]?.string ?? ""
        guard let zone = name == nil ? .utc : zones(name ?? "") else {
            let quoted = Go.quote(name ?? "")
            return warn("UnknownTimeZone", "invalid timeZone: \(quoted): unknown time zone \(name ?? "")")
        }
        if cron["spec", "suspend"] == true { return }
        if text.contains("TZ") {
            let documentationURL = "https://kubernetes.io/docs/concepts/workloads/controllers/cron-jobs/"
            warn(
                "UnsupportedSchedule",
                "CRON_TZ or TZ used in schedule \(Go.quote(text)) is not officially supported, "
                    + "see \(documentationURL) for more details"
            )
        }
        do throws(CronError) {
            runSchedule(try CronSchedule(text, in: zone, zones: zones), zone, text)
        } catch {
            warn("UnparseableSchedule", "unparseable schedule: \(Go.quote(text)) : \(error.message)")
        }
    }

    /// Starts a Job for the latest time that is due, and requeues the CronJob for the next one. Times here are in
    /// seconds.
    /// `text` is the schedule as written, for messages.
    private mutating func runSchedule(_ schedule: CronSchedule, _ zone: ZoneRules, _ text: String) {
        let nowSeconds = now / 1000
        let lastStart = (Timestamp.milliseconds(lastScheduled?.string ?? "") ?? cron.createdAt) / 1000
        // Scheduled times before the starting deadline are skipped.
        let earliest = max(
            lastStart, cron["spec", "startingDeadlineSeconds"]?.int.map { nowSeconds &- $0 - 1 } ?? lastStart)
        guard let first = schedule.next(after: earliest) else {
            // The schedule never matches. The text is the one that Kubernetes reports in that case.
            let problem = "time difference between two schedules is less than 1 second"
            return warn("InvalidSchedule", "invalid schedule: \(text) : \(problem)")
        }
        if let due = schedule.last(after: earliest, upTo: nowSeconds) {
            // Estimate the number of missed times from the interval between the first two.
            if let next = schedule.next(after: first), (nowSeconds - first) / (next - first) + 1 > Self.missedMax {
                let advice = "Set or decrease .spec.startingDeadlineSeconds or check clock skew"
                warn("TooManyMissedTimes", "too many missed start times. \(advice)")
            }
            startJob(due, zone)
        } else if let missed = schedule.last(after: lastStart, upTo: nowSeconds) {
            warn("MissSchedule", "Missed scheduled time to start a job: \(Timestamp.text(Double(missed)))")
        }
        let recent = schedule.last(after: lastStart, upTo: nowSeconds) ?? lastStart
        if let next = schedule.next(after: recent) {
            // The requeue comes first, because a failed change ends the list.
            changes.insert(.requeue(milliseconds: max(1, next * 1000 + Self.delayMilliseconds - now)), at: 0)
        }
    }

    private mutating func startJob(_ due: Int64, _ zone: ZoneRules) {
        // As in Kubernetes, the suffix is the scheduled time in minutes since 1970.
        let name = "\(cron.name)-\(due / 60)"
        guard !jobs.contains(where: { $0.name == name }) else {
            lastScheduled = .string(Timestamp.text(Double(due)))
            return
        }
        switch cron["spec", "concurrencyPolicy"]?.string {
        case "Forbid" where !active.isEmpty:
            let text = "Not starting job because prior execution is running and concurrency policy is Forbid"
            events.append(.event(cron, "JobAlreadyActive", text))
            return
        case "Replace":
            let uids = Set(active.compactMap { $0["uid"]?.string })
            for job in jobs where uids.contains(job.uid) { delete(job) }
            active = []
        default: break
        }
        changes.append(.create(.jobs, makeJob(name, due, zone)))
        lastScheduled = .string(Timestamp.text(Double(due)))
        events.append(.event(cron, "SuccessfulCreate", "Created job \(name)"))
        events.append(.measure(.jobCreationSkewSeconds, [], max(0, Double(now) / 1000 - Double(due))))
    }

    private func makeJob(_ name: String, _ due: Int64, _ zone: ZoneRules) -> JSON {
        let template = cron["spec", "jobTemplate"] ?? [:]
        var metadata: JSON = [
            "name": .string(name), "namespace": .string(cron.namespace),
            "ownerReferences": [cron.controllerReference(Self.kind)]
        ]
        metadata["labels"] = template["metadata", "labels"]
        metadata["annotations"] = template["metadata", "annotations"] ?? [:]
        metadata["annotations", Self.scheduledTimeAnnotation] = .string(Timestamp.text(due, in: zone))
        return ["apiVersion": "batch/v1", "kind": "Job", "metadata": metadata, "spec": template["spec"] ?? [:]]
    }
}

extension Timestamp {
    /// Formats a time as RFC 3339 with the time zone's offset, such as `2026-01-01T09:00:00+09:00`.
    static func text(_ seconds: Int64, in zone: ZoneRules) -> String {
        let offset = zone.offset(at: seconds)
        guard offset != 0 else { return text(Double(seconds)) }
        func twoDigits(_ value: Int64) -> String { value < 10 ? "0\(value)" : "\(value)" }
        let minutes = abs(offset) / 60
        let sign = offset < 0 ? "-" : "+"
        let localTime = text(Double(seconds + offset)).dropLast()  // without the final `Z`
        return "\(localTime)\(sign)\(twoDigits(minutes / 60)):\(twoDigits(minutes % 60))"
    }
}

import API
import Controllers
import Testing

/// 2026-01-01 00:00:00, a Thursday.
private let midnight: Int64 = 1_767_225_600_000

private func cron(_ spec: JSON = [:], status: JSON? = nil) -> JSON {
    var all: JSON = [
        "schedule": "*/5 * * * *", "concurrencyPolicy": "Allow", "successfulJobsHistoryLimit": 1,
        "failedJobsHistoryLimit": 1,
        "jobTemplate": [
            "metadata": ["labels": ["a": "b"]], "spec": ["template": ["spec": ["restartPolicy": "Never"]]]
        ]
    ]
    for member in spec.object ?? [:] { all[member.key] = member.value }
    var object: JSON = [
        "apiVersion": "batch/v1", "kind": "CronJob",
        "metadata": [
            "name": "c", "namespace": "default", "uid": "cron-uid",
            "creationTimestamp": .string(Timestamp.seconds(midnight + second))
        ],
        "spec": all
    ]
    object["status"] = status
    return object
}

private func job(_ name: String, _ end: String? = nil, at start: Int64 = midnight, isManual: Bool = false) -> JSON {
    var job: JSON = [
        "apiVersion": "batch/v1", "kind": "Job",
        "metadata": ["name": .string(name), "namespace": "default", "uid": .string("uid-\(name)")],
        "status": ["startTime": .string(Timestamp.seconds(start))]
    ]
    if !isManual { job["metadata", "annotations", "batch.kubernetes.io/cronjob-scheduled-timestamp"] = "x" }
    guard let end else { return job }
    job["status", "conditions"] = [["type": .string(end), "status": "True"]]
    if end == "Complete" { job["status", "completionTime"] = .string(Timestamp.seconds(start + 30 * second)) }
    return job
}

private let minute = 60 * second

@Suite struct CronJobTests {
    @Test func `a last run in next year does not stop the schedule`() throws {
        let ahead = cron(status: ["lastScheduleTime": .string(Timestamp.seconds(midnight + 500_000 * minute))])
        let healed = try #require(
            CronPlan.changes(ahead, jobs: [], now: midnight + minute).updated(.cronJobs, "status"))
        #expect(CronPlan.changes(healed, jobs: [], now: midnight + 5 * minute).created(.jobs).count == 1)
    }

    @Test func `a job is made when it is due, named after its time`() throws {
        #expect(CronPlan.changes(cron(), jobs: [], now: midnight + minute).summaries == ["again 240100"])
        let changes = CronPlan.changes(cron(), jobs: [], now: midnight + 5 * minute)
        #expect(
            changes.summaries == [
                "again 300100", "create jobs c-29453765", "update cronjobs c/status",
                "event SuccessfulCreate: Created job c-29453765", "measure jobCreationSkewSeconds "
            ])
        let made = try #require(changes.created(.jobs).first)
        #expect(made.annotations["batch.kubernetes.io/cronjob-scheduled-timestamp"] == "2026-01-01T00:05:00Z")
        #expect(made.labels == ["a": "b"])
        #expect(made.controllerReference?["uid"] == "cron-uid")
        #expect(changes.updated(.cronJobs, "status")?["status", "lastScheduleTime"] == "2026-01-01T00:05:00Z")
    }

    @Test func `a job of the right name is not made again`() {
        let changes = CronPlan.changes(cron(), jobs: [job("c-29453765")], now: midnight + 5 * minute)
        #expect(changes.created(.jobs).isEmpty)
        let status = changes.updated(.cronJobs, "status")?["status"]
        #expect(status?["lastScheduleTime"] == "2026-01-01T00:05:00Z")
        #expect(status?["active"]?[0]?["name"] == "c-29453765")
    }

    @Test func `of many missed times only the last one is made up for`() {
        let changes = CronPlan.changes(cron(), jobs: [], now: midnight + 3 * 24 * 60 * minute + minute)
        #expect(changes.created(.jobs).map(\.name) == ["c-29458080"])
        #expect(changes.summaries.contains { $0.hasPrefix("event TooManyMissedTimes") })
    }

    @Test func `a time that is missed by more than the deadline gives no job`() {
        let late = cron(["schedule": "0 * * * *", "startingDeadlineSeconds": 60])
        let changes = CronPlan.changes(late, jobs: [], now: midnight + 65 * minute)
        #expect(changes.created(.jobs).isEmpty)
        #expect(changes.summaries.contains { $0.hasPrefix("event MissSchedule") })
        #expect(CronPlan.changes(late, jobs: [], now: midnight + 61 * minute).created(.jobs).count == 1)
    }

    @Test func `a running job holds the next one back, or gives way to it`() {
        let reference: JSON = ["name": "c-1", "namespace": "default", "uid": "uid-c-1", "kind": "Job"]
        let status: JSON = ["active": [reference]]
        func changes(_ policy: String) -> [Change] {
            CronPlan.changes(
                cron(["concurrencyPolicy": .string(policy)], status: status), jobs: [job("c-1")],
                now: midnight + 5 * minute)
        }
        #expect(changes("Allow").created(.jobs).count == 1)
        #expect(changes("Forbid").created(.jobs).isEmpty)
        #expect(changes("Forbid").summaries.contains { $0.hasPrefix("event JobAlreadyActive") })
        #expect(changes("Replace").summaries.prefix(3) == ["again 300100", "delete jobs c-1", "create jobs c-29453765"])
    }

    @Test func `finished jobs are noted, and go beyond the limits`() {
        let jobs = [
            job("old", "Complete"), job("new", "Complete", at: midnight + minute), job("bad", "Failed"),
            job("hand", isManual: true)
        ]
        let status: JSON = ["active": [["name": "new", "uid": "uid-new"]]]
        let changes = CronPlan.changes(cron(["suspend": true], status: status), jobs: jobs, now: midnight + 9 * minute)
        #expect(
            changes.summaries == [
                "delete jobs old", "update cronjobs c/status",
                "event SawCompletedJob: Saw completed job: new, condition: Complete",
                "event UnexpectedJob: Saw a job that the controller did not create or forgot: hand",
                "event SuccessfulDelete: Deleted job old"
            ])
        let after = changes.updated(.cronJobs, "status")?["status"]
        #expect(after == ["lastSuccessfulTime": "2026-01-01T00:01:30Z"])
    }

    @Test func `a missing active job leaves the status only after the API server confirms that it is gone`() {
        let status: JSON = ["active": [["name": "c-1", "uid": "uid-c-1"]]]
        let changes = CronPlan.changes(cron(["suspend": true], status: status), jobs: [], now: midnight)
        #expect(changes.summaries.prefix(2) == ["require no jobs c-1", "update cronjobs c/status"])
    }

    @Test func `a missing active job is looked up by its UID, so that a successor of its name blocks nothing`() {
        let status: JSON = ["active": [["name": "c-1", "uid": "uid-c-1"]]]
        let changes = CronPlan.changes(cron(["suspend": true], status: status), jobs: [], now: midnight)
        let target = Target(namespace: "default", name: "c-1", uid: "uid-c-1")
        #expect(changes.first == Change.require(.missing(.jobs, target)))
    }

    @Test func `an active job that lost its owner leaves the status, and the next job starts`() {
        let status: JSON = ["active": [["name": "c-1", "uid": "uid-c-1"]]]
        let changes = CronPlan.changes(
            cron(status: status), jobs: [], released: ["uid-c-1"], now: midnight + 5 * minute)
        #expect(changes.summaries.prefix(3) == ["again 300100", "create jobs c-29453765", "update cronjobs c/status"])
        #expect(changes.updated(.cronJobs, "status")?["status"] == ["lastScheduleTime": "2026-01-01T00:05:00Z"])
    }

    @Test func `the schedule follows the time zone, and the job's annotation shows its offset`() throws {
        let far = cron(["schedule": "0 9 * * *", "timeZone": "Asia/Tokyo"])
        let changes = CronPlan.changes(far, jobs: [], now: midnight + 24 * 60 * minute)
        let made = try #require(changes.created(.jobs).first)
        #expect(made.annotations["batch.kubernetes.io/cronjob-scheduled-timestamp"] == "2026-01-02T09:00:00+09:00")
        let nowhere = CronPlan.changes(cron(["timeZone": "Mars/Base"]), jobs: [], now: midnight)
        #expect(
            nowhere.summaries == [#"event UnknownTimeZone: invalid timeZone: "Mars/Base": unknown time zone Mars/Base"#]
        )
    }
}

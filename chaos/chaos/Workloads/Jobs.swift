// Jobs, one after another, with and without indexes. Each must complete, and each of its completions must count exactly
// once, whatever happens to the masters and workers that count them.
import Drill
import API
import APIClient
import ChaosCore
import Synchronization

final class Jobs: Workload {
    static let name = "jobs"
    private static let label = "chaos=job"
    private static let (completions, parallelism, secondsMax) = (5, 3, 240)
    private let site: WorkSite
    private let client: RESTClient
    private let checker = Mutex(JobChecker())
    private var namespace: String { WorkSite.namespace }

    init(_ site: WorkSite) throws {
        self.site = site
        client = try site.cluster.client()
    }

    func prepare() async throws {
        try await client.deleteCollection(
            .jobs, namespace: namespace, ListOptions(labelSelector: Self.label),
            DeleteOptions(propagationPolicy: "Background"))
    }

    func run() async {
        // Names are new in each run: jobs of an earlier one may still be about to go.
        let run = String(UInt32.random(in: 0 ... .max), radix: 36)
        var number = 0
        while !Task.isCancelled {
            number += 1
            await complete("job-\(run)-\(number)", isIndexed: number % 2 == 0)
            guard await pause(500) else { return }
        }
    }

    /// Creates a Job, follows it to its end, judges it and deletes it. One that the end of the run cuts short is not
    /// judged.
    private func complete(_ name: String, isIndexed: Bool) async {
        let began = site.journal.now
        guard
            await again({ () async throws(StatusError) in
                try await self.client.createIfMissing(.jobs, namespace: self.namespace, Self.job(name, isIndexed))
            })
        else { return }
        var counts: [Int] = []
        while site.journal.now - began < Self.secondsMax * 1000 {
            guard let job = await get(name) else { return }
            let conditions = job["status", "conditions"]?.elements ?? []
            counts.append(Int(job["status", "succeeded"]?.int ?? 0))
            if conditions.contains(where: { $0["type"]?.string == "Failed" && $0["status"]?.string == "True" }) {
                return fail(name, "it failed: \(conditions.compactMap { $0["message"]?.string })")
            }
            if conditions.contains(where: { $0["type"]?.string == "Complete" && $0["status"]?.string == "True" }) {
                await judge(job, counts, isIndexed: isIndexed, since: began)
                return
            }
            guard await pause(200) else { return }
        }
        fail(name, "it is not complete after \(Self.secondsMax) s; completions: \(counts.last ?? 0)")
    }

    private func fail(_ name: String, _ text: String) {
        let now = site.journal.now
        checker.withLock { $0.fail(name, text, at: now) }
    }

    private func get(_ name: String) async -> JSON? {
        var found: JSON?
        _ = await again { () async throws(StatusError) in
            found = try await self.client.get(.jobs, namespace: self.namespace, name: name)
        }
        return found
    }

    private func judge(_ job: JSON, _ counts: [Int], isIndexed: Bool, since began: Moment) async {
        var pods: [JSON] = []
        let isListed = await again { () async throws(StatusError) in
            let selector = "batch.kubernetes.io/job-name=\(job.name)"
            pods = try await self.client.list(
                .pods, namespace: self.namespace, ListOptions(labelSelector: selector)
            ).items
        }
        guard isListed else { return }
        let indexes = pods.filter { $0["status", "phase"]?.string == "Succeeded" }.map { pod in
            pod.annotations["batch.kubernetes.io/job-completion-index"].flatMap { Int($0) } ?? 0
        }
        let outcome = JobOutcome(
            name: job.name, completions: Self.completions, succeeded: Int(job["status", "succeeded"]?.int ?? 0),
            completedIndexes: isIndexed ? job["status", "completedIndexes"]?.string ?? "" : nil, succeededPods: indexes,
            counts: counts)
        let (now, mayRepeat) = (site.journal.now, site.journal.touchedWorkers(since: began))
        checker.withLock { $0.finish(outcome, mayRepeat: mayRepeat, at: now) }
        _ = await again { () async throws(StatusError) in
            do throws(StatusError) {
                try await self.client.delete(
                    .jobs, namespace: self.namespace, name: job.name, DeleteOptions(propagationPolicy: "Background"))
            } catch {
                if !error.isNotFound { throw error }
            }
        }
    }

    /// Repeats a request until it succeeds; false when the run ends before.
    private func again(_ request: () async throws(StatusError) -> Void) async -> Bool {
        while !Task.isCancelled {
            let began = site.journal.now
            do throws(StatusError) {
                try await request()
                site.journal.note(.acknowledged, since: began)
                return true
            } catch {
                site.journal.note(error, since: began)
            }
            guard await pause(50) else { return false }
        }
        return false
    }

    func check() async throws -> [Check] {
        let now = site.journal.now
        return checker.withLock { checker in
            checker.end(at: now)
            return [
                Check(
                    name: "jobs",
                    summary: "\(checker.jobs) jobs, \(checker.completions) completions, each counted once",
                    findings: checker.findings)
            ]
        }
    }

    private static func job(_ name: String, _ isIndexed: Bool) -> JSON {
        [
            "apiVersion": "batch/v1", "kind": "Job", "metadata": ["name": .string(name), "labels": ["chaos": "job"]],
            "spec": [
                "completions": .int(Int64(completions)), "parallelism": .int(Int64(parallelism)), "backoffLimit": 1000,
                "completionMode": isIndexed ? "Indexed" : "NonIndexed",
                "template": [
                    "spec": [
                        "restartPolicy": "Never", "terminationGracePeriodSeconds": 0,
                        "containers": [
                            ["name": "work", "image": "tern.local/tools:1", "command": ["sleep", "0.5"]]
                        ]
                    ]
                ]
            ]
        ]
    }
}

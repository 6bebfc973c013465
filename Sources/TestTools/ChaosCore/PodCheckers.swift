// Promises about pods: each completion of a Job counts once, a Deployment keeps its size and its pods, and a Service
// answers. Faults on workers excuse what they must cause; faults on masters excuse nothing.

/// A finished Job as the API shows it, with its pods.
package struct JobOutcome: Sendable {
    package var name: String
    package var completions: Int
    /// `status.succeeded`
    package var succeeded: Int
    /// `status.completedIndexes` of an indexed Job, else nil.
    package var completedIndexes: String?
    /// The index of each succeeded pod; 0 for a Job without indexes.
    package var succeededPods: [Int]
    /// Every value of `status.succeeded` that was seen, in order.
    package var counts: [Int]

    package init(
        name: String, completions: Int, succeeded: Int, completedIndexes: String?, succeededPods: [Int], counts: [Int]
    ) {
        self.name = name
        self.completions = completions
        self.succeeded = succeeded
        self.completedIndexes = completedIndexes
        self.succeededPods = succeededPods
        self.counts = counts
    }
}

package struct JobChecker: Sendable {
    package private(set) var jobs = 0
    package private(set) var completions = 0
    package private(set) var findings = Findings()

    package init() {}

    /// `mayRepeat`: a worker was lost meanwhile, so a pod may have ended without the cluster's knowledge.
    package mutating func finish(_ job: JobOutcome, mayRepeat: Bool, at now: Moment) {
        jobs += 1
        completions += job.succeeded
        if job.succeeded != job.completions {
            findings.add(now, job.name, "complete with \(job.succeeded) of \(job.completions) completions")
        }
        for (before, after) in zip(job.counts, job.counts.dropFirst()) where after < before {
            findings.add(now, job.name, "its completions went from \(before) back to \(after)")
        }
        if let indexes = job.completedIndexes {
            checkIndexes(job, indexes, mayRepeat: mayRepeat, at: now)
        } else if job.succeededPods.count != job.completions {
            let count = job.succeededPods.count
            if count < job.completions || !mayRepeat {
                findings.add(now, job.name, "\(count) pods succeeded for \(job.completions) completions")
            }
        }
    }

    private mutating func checkIndexes(_ job: JobOutcome, _ indexes: String, mayRepeat: Bool, at now: Moment) {
        let all = job.completions == 1 ? "0" : job.completions == 2 ? "0,1" : "0-\(job.completions - 1)"
        if indexes != all { findings.add(now, job.name, "completedIndexes is '\(indexes)', not '\(all)'") }
        for index in 0..<job.completions {
            let count = job.succeededPods.count { $0 == index }
            if count == 0 { findings.add(now, job.name, "no pod of the index \(index) succeeded") }
            if count > 1 && !mayRepeat { findings.add(now, job.name, "\(count) pods of the index \(index) succeeded") }
        }
    }

    package mutating func fail(_ job: String, _ text: String, at now: Moment) { findings.add(now, job, text) }

    package mutating func end(at now: Moment) {
        if jobs == 0 { findings.add(now, "all jobs", "no job was completed in the whole run") }
    }
}

/// The pods of a Deployment that nobody scales.
package struct SizeChecker: Sendable {
    /// Restarts of each pod by its UID.
    private var known: [String: Int]?
    package private(set) var looks = 0
    package private(set) var findings = Findings()

    package init() {}

    /// `pods`: those that are not being deleted, with their restarts. `mayDiffer`: a worker was faulted since the last
    /// look.
    package mutating func look(
        _ name: String, _ pods: [String: Int], wanted: Int, mayDiffer: Bool, at now: Moment
    ) {
        looks += 1
        if pods.count != wanted { findings.add(now, name, "\(pods.count) pods in place of \(wanted)") }
        if let known, !mayDiffer {
            let replaced = known.keys.count { pods[$0] == nil }
            if replaced > 0 { findings.add(now, name, "\(replaced) pods were replaced although no worker failed") }
            let restarted = known.count { pods[$0.key] ?? $0.value > $0.value }
            if restarted > 0 { findings.add(now, name, "\(restarted) pods were restarted although no worker failed") }
        }
        known = pods
    }

    package mutating func fail(_ name: String, _ text: String, at now: Moment) { findings.add(now, name, text) }
}

/// Requests to a Service.
package struct RequestChecker: Sendable {
    /// Milliseconds after a worker works again, during which connections to its pods may still fail, and the API may
    /// still show its pods as they were before.
    package static let settlingMilliseconds = 15_000
    package private(set) var requests = 0
    package private(set) var excused = 0
    package private(set) var findings = Findings()

    package init() {}

    package mutating func add(requests count: Int) { requests += count }

    /// `reason`: what the client said about the failure.
    package mutating func fail(_ client: String, _ reason: String, _ strikes: [Strike], at: Moment) {
        if strikes.touchedWorkers(at, after: Self.settlingMilliseconds) {
            excused += 1
        } else {
            findings.add(at, client, "a request to the service failed (\(reason)), and no worker was faulted")
        }
    }

    package mutating func end(at now: Moment) {
        if requests == 0 { findings.add(now, "service", "no request was answered in the whole run") }
    }
}

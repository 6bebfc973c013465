// The metrics of the controllers, under upstream's names. A plan lists an observation like any other change, so that
// only completed work is counted; the master keeps the sums.

/// One observation.
package struct MetricObservation: Sendable, Hashable {
    package enum Name: Sendable, Hashable, CaseIterable {
        case jobSyncs, jobSyncSeconds, jobsFinished, jobPodsFinished, jobPodsCreated, jobIndexesFinished
        case podFailuresHandled
        case jobCreationSkewSeconds, jobDeletionSeconds
    }
    package var name: Name
    /// The label values, in the order of `name.labels`.
    package var labels: [String]
    /// The increment of a counter, or the sample of a histogram.
    package var value: Double
}

extension MetricObservation.Name {
    /// The name under which the metric is exported.
    package var text: String {
        switch self {
        case .jobSyncs: "job_controller_job_syncs_total"
        case .jobSyncSeconds: "job_controller_job_sync_duration_seconds"
        case .jobsFinished: "job_controller_jobs_finished_total"
        case .jobPodsFinished: "job_controller_job_pods_finished_total"
        case .jobPodsCreated: "job_controller_job_pods_creation_total"
        case .jobIndexesFinished: "job_controller_job_finished_indexes_total"
        case .podFailuresHandled: "job_controller_pod_failures_handled_by_failure_policy_total"
        case .jobCreationSkewSeconds: "cronjob_controller_job_creation_skew_duration_seconds"
        case .jobDeletionSeconds: "ttl_after_finished_controller_job_deletion_duration_seconds"
        }
    }

    package var help: String {
        switch self {
        case .jobSyncs: "Rounds of the job controller."
        case .jobSyncSeconds: "Seconds that one round of the job controller took."
        case .jobsFinished: "Jobs that finished."
        case .jobPodsFinished: "Pods of jobs that ended and were counted."
        case .jobPodsCreated: "Pods that the job controller created, by reason."
        case .jobIndexesFinished: "Indexes of jobs that finished."
        case .podFailuresHandled: "Failed pods that a rule of a pod failure policy matched, by action."
        case .jobCreationSkewSeconds: "Seconds from the time that a cron job was due to the creation of its job."
        case .jobDeletionSeconds: "Seconds from the end of a finished job's time to live to its deletion."
        }
    }

    /// The names of the metric's labels.
    package var labels: [String] {
        switch self {
        case .jobSyncs, .jobSyncSeconds: ["completion_mode", "result", "action"]
        case .jobsFinished: ["completion_mode", "result", "reason"]
        case .jobPodsFinished: ["completion_mode", "result"]
        case .jobPodsCreated: ["reason", "status"]
        case .jobIndexesFinished: ["status", "backoffLimit"]
        case .podFailuresHandled: ["action"]
        case .jobCreationSkewSeconds, .jobDeletionSeconds: []
        }
    }

    /// Upper bounds of a histogram; nil for a counter.
    package var buckets: [Double]? {
        func exponentialBuckets(_ first: Double, _ count: Int) -> [Double] {
            (0..<count).map { first * Double(1 << $0) }
        }
        return switch self {
        case .jobSyncSeconds: exponentialBuckets(0.004, 15)
        case .jobCreationSkewSeconds: exponentialBuckets(1, 10)
        case .jobDeletionSeconds: exponentialBuckets(0.1, 14)
        default: nil
        }
    }
}

extension Change {
    static func measure(_ name: MetricObservation.Name, _ labels: [String], _ value: Double) -> Change {
        .measure(MetricObservation(name: name, labels: labels, value: value))
    }
}

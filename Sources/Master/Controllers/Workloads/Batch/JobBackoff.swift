// A Job's failures since its last success, from which the pause before its next pod follows. The leader remembers them,
// because an evicted pod is gone soon after it has been counted. As in Kubernetes, a new leader knows only the pods that
// still exist. No I/O.

package struct JobBackoff: Sendable {
    /// More failures do not lengthen the pause.
    private static let failuresMax: Int = 8

    private struct Failure: Sendable {
        let pod: String
        let time: Int64
    }

    private var job: String = ""
    private var lastSuccess: Int64 = 0
    /// The oldest first.
    private var failures: [Failure] = []

    package init() {}

    var isEmpty: Bool { failures.isEmpty }

    /// The number of failures after the last success, and the time of the last one in milliseconds.
    var sinceSuccess: (count: Int64, last: Int64) { (Int64(failures.count), failures.last?.time ?? 0) }

    /// Adds the pods that have ended. `failed` has their times by uid, and `job` is the uid of their Job.
    mutating func record(job: String, failed: [String: Int64], lastSuccess: Int64) {
        if job != self.job { self = JobBackoff() }
        let success = max(self.lastSuccess, lastSuccess)
        let all = failures.filter { failed[$0.pod] == nil } + failed.map { Failure(pod: $0.key, time: $0.value) }
        let recent = all.filter { $0.time > success }.sorted { ($0.time, $0.pod) < ($1.time, $1.pod) }
        (self.job, self.lastSuccess, failures) = (job, success, Array(recent.suffix(Self.failuresMax)))
    }
}

// Exposes the scheduler's metrics on `/metrics`, with kube-scheduler's names.
import NetHTTP
import Scheduler

package final class SchedulerMetrics: Sendable {
    private let algorithmDuration: MetricFamily
    private let attemptDuration: MetricFamily
    private let schedulingDuration: MetricFamily
    private let volumeBindingDuration: MetricFamily

    package init(_ registry: MetricsRegistry) {
        func exponentialBuckets(_ first: Double, _ count: Int) -> [Double] {
            (0..<count).map { first * Double(1 << $0) }
        }
        algorithmDuration = registry.histogram(
            "scheduler_scheduling_algorithm_duration_seconds", help: "Seconds in which a node is looked for.",
            buckets: exponentialBuckets(0.001, 15))
        attemptDuration = registry.histogram(
            "scheduler_scheduling_attempt_duration_seconds",
            help: "Seconds from the search for a node to the end of its writes.", labels: ["profile", "result"],
            buckets: exponentialBuckets(0.001, 15))
        schedulingDuration = registry.histogram(
            "scheduler_pod_scheduling_sli_duration_seconds", help: "Seconds in which pods wait for a node.",
            labels: ["attempts"], buckets: exponentialBuckets(0.01, 20))
        volumeBindingDuration = registry.histogram(
            "scheduler_volume_scheduling_duration_seconds", help: "Seconds in which volumes are bound for a pod.",
            labels: ["operation"], buckets: exponentialBuckets(0.001, 15))
    }

    /// Records one timing: of the search for a node (`algorithm`), of a whole attempt, of a pod's total wait with its
    /// number of attempts (`scheduled`), or of the wait for its volumes.
    package func record(_ measure: SchedulerMeasure) {
        switch measure {
        case .algorithm(let time): algorithmDuration.observe(time / .seconds(1))
        case .attempt(let result, let time, let profile):
            attemptDuration.observe(time / .seconds(1), [profile, result.rawValue])
        // Limit the number of label values by reporting more than 15 attempts as "15+".
        case .scheduled(let time, let count):
            schedulingDuration.observe(time / .seconds(1), [count > 15 ? "15+" : "\(count)"])
        case .volumes(let time): volumeBindingDuration.observe(time / .seconds(1), ["bind"])
        }
    }
}

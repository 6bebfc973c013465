// Exposes the controllers' counters and work queue metrics on `/metrics`.
import Controllers
import NetHTTP

package final class ControllerMetrics: Sendable {
    private let families: [MetricObservation.Name: MetricFamily]

    package init(_ registry: MetricsRegistry) {
        let all = MetricObservation.Name.allCases.map { name in
            // A measure with buckets is a histogram; any other is a counter.
            let family =
                name.buckets.map {
                    registry.histogram(name.text, help: name.help, labels: name.labels, buckets: $0)
                } ?? registry.counter(name.text, help: name.help, labels: name.labels)
            return (name, family)
        }
        families = Dictionary(all, uniquingKeysWith: { first, _ in first })
    }

    /// Exposes the controllers' work queues under Kubernetes' metric names.
    package static func follow(_ group: ControllerGroup, _ registry: MetricsRegistry) {
        let depth = registry.gauge("workqueue_depth", help: "Keys that wait for a controller.", labels: ["name"])
        let adds = registry.counter("workqueue_adds_total", help: "Keys that came into a queue.", labels: ["name"])
        let waits = registry.histogram(
            "workqueue_queue_duration_seconds", help: "Seconds that keys wait in a queue.", labels: ["name"],
            buckets: WorkQueueStatistics.seconds)
        registry.onCollect { [weak group] in
            for (name, queue) in group?.queues ?? [] {
                depth.set(Double(queue.depth), [name])
                adds.set(Double(queue.adds), [name])
                waits.set(buckets: queue.buckets, sum: queue.waitedSeconds, count: queue.waits, [name])
            }
        }
    }

    /// Adds a controller's observation to its counter or, if the metric has buckets, to its histogram.
    package func record(_ measure: MetricObservation) {
        if measure.name.buckets == nil {
            families[measure.name]?.add(measure.value, measure.labels)
        } else {
            families[measure.name]?.observe(measure.value, measure.labels)
        }
    }
}

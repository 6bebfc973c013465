// Formats `/metrics/resource`, which metrics-server reads for `kubectl top` and autoscaling. The metric names match
// Kubernetes'.
import NodeHost
import Pods

package enum ResourceMetrics {
    package static func text(_ stats: NodeStats) -> String {
        var text = MetricsText()
        let containers = stats.pods.flatMap { pod in
            pod.containers.map { container in
                let labels = [("container", container.name), ("namespace", pod.spec.namespace), ("pod", pod.spec.name)]
                return (labels: MetricsText.labels(labels), usage: container)
            }
        }
        let pods = stats.pods.map { pod in
            (labels: MetricsText.labels([("namespace", pod.spec.namespace), ("pod", pod.spec.name)]), usage: pod)
        }
        text.add(
            "container_cpu_usage_seconds_total", .counter, "CPU time that the container used.",
            containers.map { .init($0.labels, seconds: $0.usage.group.cpuNanoseconds, at: stats.at) })
        text.add(
            "container_memory_working_set_bytes", .gauge, "Memory of the container that cannot be taken back.",
            containers.map { .init($0.labels, $0.usage.group.workingSetBytes, at: stats.at) })
        text.add(
            "container_start_time_seconds", .gauge, "When the container started, since 1970.",
            containers.map { .init($0.labels, seconds: $0.usage.startedAt) })
        text.add(
            "container_swap_usage_bytes", .gauge, "Swap that the container uses.",
            containers.map { .init($0.labels, $0.usage.group.swapBytes, at: stats.at) })
        text.add(
            "node_cpu_usage_seconds_total", .counter, "CPU time that the node used.",
            [.init("", seconds: stats.cpuNanoseconds, at: stats.at)])
        text.add(
            "node_memory_working_set_bytes", .gauge, "Memory of the node that cannot be taken back.",
            [.init("", stats.workingSetBytes, at: stats.at)])
        text.add(
            "pod_cpu_usage_seconds_total", .counter, "CPU time that the pod used.",
            pods.map { .init($0.labels, seconds: $0.usage.cpuNanoseconds, at: stats.at) })
        text.add(
            "pod_memory_working_set_bytes", .gauge, "Memory of the pod that cannot be taken back.",
            pods.map { .init($0.labels, $0.usage.memoryBytes, at: stats.at) })
        text.add(
            "pod_swap_usage_bytes", .gauge, "Swap that the pod uses.",
            pods.compactMap { labels, pod in
                pod.group.map { MetricsText.Sample(labels, $0.swapBytes, at: stats.at) }
            })
        text.add(
            "node_swap_usage_bytes", .gauge, "Swap that the node uses.", [.init("", stats.swapUsedBytes, at: stats.at)])
        return text.text + scrapeError(isComplete: true)
    }

    /// Returns the metric that tells a scraper whether collection failed. `scrape_error` is its older name.
    package static func scrapeError(isComplete: Bool) -> String {
        var text = MetricsText()
        for name in ["resource_scrape_error", "scrape_error"] {
            text.add(name, .gauge, "1 when figures are missing.", [.init("", isComplete ? 0 : 1)])
        }
        return text.text
    }
}

extension PodUsage {
    var cpuNanoseconds: Int64 { group?.cpuNanoseconds ?? containers.reduce(0) { $0 &+ $1.group.cpuNanoseconds } }
}

// The results of health checks as `/metrics/slis` shows them, from which service level objectives are computed.

package struct HealthResults: Sendable {
    package let registry = MetricsRegistry()
    private let last: MetricFamily
    private let all: MetricFamily

    package init() {
        last = registry.gauge(
            "kubernetes_healthcheck", help: "The last result of a health check: 1 is good.", labels: ["name", "type"])
        all = registry.counter(
            "kubernetes_healthchecks_total", help: "Results of health checks.", labels: ["name", "type", "status"])
        // Registers only the start time. Other process metrics would collide with those of `/metrics`, and Prometheus
        // would drop samples.
        ProcessMetrics.registerStart(registry)
    }

    package func note(_ name: String, of type: String, isGood: Bool) {
        last.set(isGood ? 1 : 0, [name, type])
        all.add(1, [name, type, isGood ? "success" : "error"])
    }
}

// The results of health checks as `/metrics/slis` shows them, from which service level objectives are computed.

package struct HealthResults: Sendable {
    package let registry = MetricsRegistry()
    private let lastResult: MetricFamily
    private let resultCounts: MetricFamily

    package init() {
        lastResult = registry.gauge(
            "kubernetes_healthcheck", help: "The last result of a health check: 1 is good.", labels: ["name", "type"])
        resultCounts = registry.counter(
            "kubernetes_healthchecks_total", help: "Results of health checks.", labels: ["name", "type", "status"])
        // Registers only the start time. Other process metrics would collide with those of `/metrics`, and Prometheus
        // would drop samples.
        ProcessMetrics.registerStartTime(registry)
    }

    /// Records one result of the check `name`. `type` is the endpoint that ran it, such as `readyz`.
    package func record(_ name: String, of type: String, isGood: Bool) {
        lastResult.set(isGood ? 1 : 0, [name, type])
        resultCounts.add(1, [name, type, isGood ? "success" : "error"])
    }
}

// Metrics of authorization webhook calls, with kube-apiserver's names.
import NetHTTP

struct AuthorizationMetrics: Sendable {
    private let calls: MetricFamily
    private let durations: MetricFamily
    private let failOpens: MetricFamily

    init(_ registry: MetricsRegistry) {
        calls = registry.counter(
            "apiserver_authorization_webhook_evaluations_total", help: "Calls of authorization webhooks.",
            labels: ["name", "result"])
        durations = registry.histogram(
            "apiserver_authorization_webhook_duration_seconds", help: "Seconds that authorization webhooks took.",
            labels: ["name", "result"], buckets: [0.005, 0.025, 0.1, 0.5, 1, 2.5, 10, 25])
        failOpens = registry.counter(
            "apiserver_authorization_webhook_evaluations_fail_open_total",
            help: "Failures of authorization webhooks after which the next authorizer decided.",
            labels: ["name", "result"])
    }

    /// Records a webhook call. `result` is success, canceled, timeout or error.
    func recordCall(_ webhook: String, _ result: String, seconds: Double) {
        calls.add(1, [webhook, result])
        durations.observe(seconds, [webhook, result])
    }

    /// Records a webhook failure after which the next authorizer decided (fail-open).
    func recordFailOpen(_ webhook: String, _ result: String) { failOpens.add(1, [webhook, result]) }
}

// Counters and latency histograms of admission webhook calls, with kube-apiserver's names.
import API
import NetHTTP

package struct WebhookMetrics: Sendable {
    private let calls: MetricFamily
    private let durations: MetricFamily
    private let refusals: MetricFamily
    private let lastRefusal: MetricFamily

    package init(_ registry: MetricsRegistry) {
        refusals = registry.gauge(
            "tern_webhook_refusals", help: "Requests that a webhook has refused in a row.", labels: ["name"])
        lastRefusal = registry.gauge(
            "tern_webhook_last_refusal_seconds", help: "When a webhook last refused, since 1970.", labels: ["name"])
        calls = registry.counter(
            "apiserver_admission_webhook_request_total", help: "Calls of admission webhooks.",
            labels: ["name", "operation", "rejected"])
        durations = registry.histogram(
            "apiserver_admission_webhook_admission_duration_seconds", help: "Seconds that admission webhooks took.",
            labels: ["name", "operation", "rejected"],
            buckets: [0.005, 0.025, 0.1, 0.5, 1, 2.5, 10, 25])
    }

    /// How often each webhook whose last refusal is later than `time` has refused in a row.
    package func refusals(since time: Double) -> [String: Double] {
        lastRefusal.values.filter { $0.value > time }.reduce(into: [:]) { $0[$1.key.joined()] = refusals.value($1.key) }
    }

    func record(_ call: WebhookCall, _ result: WebhookCallResult, seconds: Double) {
        var isRejected = true
        if case .review(let review, _) = result { isRejected = review["response", "allowed"] != true }
        let labels = [call.webhook.name, call.request["operation"]?.string ?? "", "\(isRejected)"]
        calls.add(1, labels)
        durations.observe(seconds, labels)
        if case .failure = result, call.webhook.ignoresFailures { isRejected = false }
        guard isRejected else { return refusals.set(0, [call.webhook.name]) }
        refusals.add(1, [call.webhook.name])
        lastRefusal.set(Timestamp.nowSeconds(), [call.webhook.name])
    }
}

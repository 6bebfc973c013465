// Availability metrics of aggregated API servers, with kube-apiserver's metric names.
import NetHTTP

struct AvailabilityMetrics: Sendable {
    private let now: MetricFamily
    private let changes: MetricFamily

    init(_ registry: MetricsRegistry) {
        now = registry.gauge(
            "aggregator_unavailable_apiservice", help: "1: the server of this APIService does not answer.",
            labels: ["name"])
        changes = registry.counter(
            "aggregator_unavailable_apiservice_total", help: "How often a server of an APIService stopped answering.",
            labels: ["name", "reason"])
    }

    func note(_ name: String, _ outcome: RemoteCheck.Outcome) {
        if !outcome.isAvailable, now.value([name]) == 0 { changes.add(1, [name, outcome.reason]) }
        now.set(outcome.isAvailable ? 0 : 1, [name])
    }

    func forget(_ name: String) { now.remove([name]) }
}

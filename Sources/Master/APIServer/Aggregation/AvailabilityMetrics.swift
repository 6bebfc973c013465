// Availability metrics of aggregated API servers, with kube-apiserver's metric names.
import NetHTTP

struct AvailabilityMetrics: Sendable {
    private let unavailableNow: MetricFamily
    private let unavailableTotal: MetricFamily

    init(_ registry: MetricsRegistry) {
        unavailableNow = registry.gauge(
            "aggregator_unavailable_apiservice", help: "1: the server of this APIService does not answer.",
            labels: ["name"])
        unavailableTotal = registry.counter(
            "aggregator_unavailable_apiservice_total", help: "How often a server of an APIService stopped answering.",
            labels: ["name", "reason"])
    }

    /// Records the result of a check of the APIService `name`. The counter rises only when it becomes unavailable.
    func record(_ name: String, _ outcome: RemoteCheck.Outcome) {
        if !outcome.isAvailable, unavailableNow.value([name]) == 0 { unavailableTotal.add(1, [name, outcome.reason]) }
        unavailableNow.set(outcome.isAvailable ? 0 : 1, [name])
    }

    func forget(_ name: String) { unavailableNow.remove([name]) }
}

// Request metrics of the API client, with client-go's metric names.
import NetHTTP

struct RESTClientMetrics: Sendable {
    private let requests: MetricFamily
    private let durations: MetricFamily
    let stalls: MetricFamily

    init(_ registry: MetricsRegistry) {
        stalls = registry.counter(
            "tern_watch_stalls_total", help: "Reports of a watch that makes no progress.", labels: ["resource"])
        requests = registry.counter(
            "rest_client_requests_total", help: "Requests to the API by status, method and host.",
            labels: ["code", "host", "method"])
        durations = registry.histogram(
            "rest_client_request_duration_seconds", help: "Seconds from a request to the API until its answer begins.",
            labels: ["host", "verb"], buckets: [0.005, 0.025, 0.1, 0.25, 0.5, 1, 2, 4, 8, 15, 30, 60])
    }

    /// Records a request. `status` is nil if no response arrived.
    func record(_ method: String, _ endpoint: HTTPEndpoint, status: Int?, since start: ContinuousClock.Instant) {
        let host = "\(endpoint.host):\(endpoint.port)"
        requests.add(1, [status.map { "\($0)" } ?? "<error>", host, method])
        durations.observe((ContinuousClock.now - start) / .seconds(1), [host, method])
    }
}

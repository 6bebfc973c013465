// Metrics of how long the proxy takes to update its rules, with kube-proxy's names. `ServiceAgent` records them.
import NetHTTP
import Synchronization

package final class ProxyMetrics: Sendable {
    package let registry = MetricsRegistry()
    private let syncDuration: MetricFamily
    private let programmingDuration: MetricFamily
    /// When the oldest change that has not been applied yet was seen.
    private let oldestPendingChange = Mutex<ContinuousClock.Instant?>(nil)

    init() {
        syncDuration = registry.histogram(
            "kubeproxy_sync_proxy_rules_duration_seconds", help: "Seconds in which rules are changed.",
            labels: ["ip_family"], buckets: (0..<15).map { 0.001 * Double(1 << $0) })
        programmingDuration = registry.histogram(
            "kubeproxy_network_programming_duration_seconds",
            help: "Seconds from the sight of a changed Service or endpoint until its rules are in the kernel.",
            buckets: [0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2, 5, 10, 30, 60, 120, 300])
        ProcessMetrics.register(registry)
    }

    /// Records that a Service or endpoint has changed and awaits the next update of the rules.
    func recordChange() { oldestPendingChange.withLock { if $0 == nil { $0 = .now } } }

    /// Records how long it took to update the rules of one IP family.
    func recordSync(_ family: String, since start: ContinuousClock.Instant) {
        syncDuration.observe((ContinuousClock.now - start) / .seconds(1), [family])
    }

    /// Records that rules were applied. `since` is the time of the first change in them, from `takeOldestChangeTime`.
    func recordApplied(_ since: ContinuousClock.Instant?) {
        if let since { programmingDuration.observe((ContinuousClock.now - since) / .seconds(1)) }
    }

    /// Returns and clears the time of the oldest pending change; nil if there is none.
    func takeOldestChangeTime() -> ContinuousClock.Instant? {
        oldestPendingChange.withLock { $0.take() }
    }
}

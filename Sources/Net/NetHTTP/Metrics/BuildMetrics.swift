// `kubernetes_build_info`: the version and commit of a running program. Alerts and `tern upgrade plan` compare them.

package enum BuildMetrics {
    /// Registers the metric with the value 1 and these labels.
    package static func register(_ registry: MetricsRegistry, labels: [String: String]) {
        let sorted = labels.sorted { $0.key < $1.key }
        let family = registry.gauge(
            "kubernetes_build_info", help: "The version of this program.", labels: sorted.map(\.key))
        family.set(1, sorted.map(\.value))
    }
}

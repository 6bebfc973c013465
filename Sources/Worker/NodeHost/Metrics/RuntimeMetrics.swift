// Metrics of the calls to the container runtime, with Kubernetes' names.
import NetHTTP

package struct RuntimeMetrics: Sendable {
    private let calls: MetricFamily
    private let errors: MetricFamily
    private let durations: MetricFamily

    package init(_ registry: MetricsRegistry) {
        let labels = ["operation_type"]
        calls = registry.counter(
            "kubelet_runtime_operations_total", help: "Calls of the container runtime.", labels: labels)
        errors = registry.counter(
            "kubelet_runtime_operations_errors_total", help: "Failed calls of the container runtime.", labels: labels)
        durations = registry.histogram(
            "kubelet_runtime_operations_duration_seconds", help: "Seconds that calls of the container runtime take.",
            labels: labels,
            buckets: [
                0.005, 0.0125, 0.03125, 0.078125, 0.1953125, 0.48828125, 1.220703125, 3.0517578125, 7.62939453125,
                19.073486328125, 47.6837158203125, 119.20928955078125, 298.0232238769531, 745.0580596923828
            ])
    }

    /// Records a call to the runtime. `method` is its CRI name, such as `RunPodSandbox`.
    package func record(_ method: String, seconds: Double, isGood: Bool) {
        let labels = [Self.operation(method)]
        calls.add(1, labels)
        if !isGood { errors.add(1, labels) }
        durations.observe(seconds, labels)
    }

    /// The metric label of a CRI method: `run_podsandbox`, `create_container`.
    package static func operation(_ method: String) -> String {
        var text = ""
        for character in method {
            let isInPodSandbox: Bool = character == "S" && text.hasSuffix("pod")
            if character.isUppercase, !text.isEmpty, !isInPodSandbox { text += "_" }
            text += character.lowercased()
        }
        return text
    }
}

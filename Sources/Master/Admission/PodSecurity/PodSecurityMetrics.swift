// Metrics of Pod Security decisions, with kube-apiserver's names.
import API
import NetHTTP
import Objects

package final class PodSecurityMetrics: Sendable {
    private let evaluations: MetricFamily
    private let exemptions: MetricFamily

    package init(_ registry: MetricsRegistry) {
        evaluations = registry.counter(
            "pod_security_evaluations_total", help: "Judgements of pods and workloads by decision, policy and mode.",
            labels: [
                "decision", "mode", "policy_level", "policy_version", "request_operation", "resource", "subresource"
            ])
        exemptions = registry.counter(
            "pod_security_exemptions_total", help: "Pods and workloads that were exempt from Pod Security.",
            labels: ["request_operation", "resource", "subresource"])
        // `rate` cannot see the first exemption of a series that begins with it.
        for operation in ["create", "update"] { exemptions.add(0, [operation, "pod", ""]) }
    }

    func recordEvaluation(_ write: WriteRequest, _ levelVersion: PodSecurityLevelVersion, mode: String, isAllowed: Bool)
    {
        let labels = [
            isAllowed ? "allow" : "deny", mode, levelVersion.level.rawValue, "\(levelVersion.version)"
        ]
        evaluations.add(1, labels + Self.requestLabels(write))
    }

    func recordExemption(_ write: WriteRequest) { exemptions.add(1, Self.requestLabels(write)) }

    private static func requestLabels(_ write: WriteRequest) -> [String] {
        let resource = write.resource == .pods ? "pod" : "controller"
        return [write.operation.rawValue.lowercased(), resource, write.attributes.subresource]
    }
}

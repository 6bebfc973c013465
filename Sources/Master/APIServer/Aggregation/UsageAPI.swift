// Serves `metrics.k8s.io/v1beta1`, the current CPU and memory usage of nodes and pods, for `kubectl top` and
// autoscalers. The master queries the kubelets on each request. An APIService for the same version, such as
// metrics-server's, takes precedence.
import API
import Objects

enum UsageAPI {
    static let group = "metrics.k8s.io"
    static let path = "/apis/metrics.k8s.io/v1beta1"

    /// The discovery entry of this API version. Its priority is low, so that `kubectl get pods` still means core pods.
    static let version = RemoteVersion(
        group: group, version: "v1beta1", groupPriority: 100, versionPriority: 100,
        rows: [
            [
                "name": "nodes", "singularName": "", "namespaced": false, "kind": "NodeMetrics",
                "verbs": ["get", "list"]
            ],
            ["name": "pods", "singularName": "", "namespaced": true, "kind": "PodMetrics", "verbs": ["get", "list"]]
        ], isCurrent: true)

    static let resourceList: JSON = [
        "kind": "APIResourceList", "apiVersion": "v1", "groupVersion": "metrics.k8s.io/v1beta1",
        "resources": .array(version.rows)
    ]
}

/// The usage of one node and its pods, read from the kubelet's `/stats/summary`. No I/O.
struct NodeUsage: Sendable {
    /// The node's usage: an object with the quantities `cpu` and `memory`.
    var node: JSON
    /// The usage of the pods, by `namespace/name`: for each, the `containers` array of its PodMetrics.
    var pods: [String: JSON] = [:]

    init(_ summary: JSON, now: Double) {
        node = Self.usage(summary["node"] ?? [:], now)
        for pod in summary["pods"]?.elements ?? [] {
            let containers = (pod["containers"]?.elements ?? []).map { container -> JSON in
                ["name": container["name"] ?? "", "usage": Self.usage(container, now)]
            }
            let name = "\(pod["podRef", "namespace"]?.string ?? "")/\(pod["podRef", "name"]?.string ?? "")"
            pods[name] = .array(containers)
        }
    }

    /// The CPU and memory usage in `stats`. Without a current CPU rate, it uses the average since the start.
    private static func usage(_ stats: JSON, _ now: Double) -> JSON {
        let cpuNanoseconds = Double(stats["cpu", "usageCoreNanoSeconds"]?.int ?? 0)
        let start = stats["startTime"]?.string.flatMap { Timestamp.parse($0) } ?? now
        // The cap keeps the conversion to `Int64` from trapping.
        let averageNanocores = now - start >= 1 ? Int64(min(cpuNanoseconds / (now - start), 1e15)) : 0
        let nanocores = stats["cpu", "usageNanoCores"]?.int ?? averageNanocores
        let bytes = stats["memory", "workingSetBytes"]?.int ?? 0
        return ["cpu": .string("\(nanocores)n"), "memory": .string("\(bytes / 1024)Ki")]
    }
}

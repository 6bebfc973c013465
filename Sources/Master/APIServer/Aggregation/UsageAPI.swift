// Serves `metrics.k8s.io/v1beta1`, the current CPU and memory usage of nodes and pods, for `kubectl top` and
// autoscalers. The master queries the kubelets on each request, and keeps nothing, so no answer is an old one.
// An APIService for the same version, such as metrics-server's, takes precedence.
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

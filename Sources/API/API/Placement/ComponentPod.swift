// Pods that represent Tern's built-in components, such as `kube-apiserver-m1` and `kube-proxy-w1`. They look like
// mirror pods, but no kubelet runs them, and their logs come from the Tern process itself. Pure.

package enum ComponentPod {
    package static let namespace = "kube-system"
    /// The annotation that marks a mirror pod.
    package static let mirror = "kubernetes.io/config.mirror"
    /// The annotation that says where a pod came from.
    package static let source = "kubernetes.io/config.source"
    /// The value of the `source` annotation on these pods. Static pods have `file` or `http` there.
    package static let program = "tern"
    /// The label that has the value `masterTier` or `workerTier`.
    package static let label = "tier"
    package static let masterTier = "control-plane"
    package static let workerTier = "node"

    /// The node that the pods of a master name if its machine has Kubernetes' kubelet, which would delete them.
    package static func nodeBesideKubelet(_ master: String) -> String { "\(master)-tern" }

    package static func isComponent(_ pod: JSON) -> Bool {
        pod.namespace == namespace && pod.annotations[source] == program && pod.annotations[mirror] != nil
    }

    package static func isControlPlane(_ pod: JSON) -> Bool { isComponent(pod) && pod.labels[label] == masterTier }
}

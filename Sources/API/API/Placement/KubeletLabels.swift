// The labels in Kubernetes' own domains that a node may set on itself. The API server rejects the others from a node. A
// worker also rejects them in its flags, so that the operator notices at once. Pure.

package enum KubeletLabels {
    private static let allowedKeys: Set<String> = [
        "kubernetes.io/hostname", "kubernetes.io/os", "kubernetes.io/arch", "beta.kubernetes.io/os",
        "beta.kubernetes.io/arch",
        "beta.kubernetes.io/instance-type", "node.kubernetes.io/instance-type",
        "failure-domain.beta.kubernetes.io/region",
        "failure-domain.beta.kubernetes.io/zone", "topology.kubernetes.io/region", "topology.kubernetes.io/zone"
    ]

    /// The keys among `keys` that a kubelet may not set.
    package static func restricted(_ keys: some Sequence<String>) -> [String] {
        keys.filter { key in
            guard let slash = key.firstIndex(of: "/") else { return false }
            let domain = key[..<slash]
            func isInDomains(_ domains: [String]) -> Bool {
                domains.contains { domain == $0 || domain.hasSuffix("." + $0) }
            }
            if isInDomains(["node-restriction.kubernetes.io"]) { return true }
            if allowedKeys.contains(key) || isInDomains(["kubelet.kubernetes.io", "node.kubernetes.io"]) {
                return false
            }
            return isInDomains(["kubernetes.io", "k8s.io"])
        }.sorted()
    }
}

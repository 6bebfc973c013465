// Tells the nodes of Kubernetes' own kubelet from Tern's workers.

extension JSON {
    /// Whether this Node reports a kubelet that is not Tern's.
    package var isStockNode: Bool {
        let version: String = self["status", "nodeInfo", "kubeletVersion"]?.string ?? ""
        return !version.isEmpty && !version.contains("+tern.")
    }
}

// The sort of cluster and of script that a run has. It is fixed before the cluster boots.

struct Setup: Sendable {
    let fences: Bool
    let restores: Bool
    /// Otherwise the kubelets renew their Leases, as stock kubelets and fencing workers do.
    let sendsHeartbeats: Bool
}

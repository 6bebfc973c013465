// The sort of cluster and of script that a run has. It is fixed before the cluster boots.

struct Setup: Sendable {
    let fences: Bool
    let restores: Bool
    /// Otherwise the kubelets renew their Leases, as stock kubelets and fencing workers do.
    let sendsHeartbeats: Bool
    /// The workloads are generated, and the laws about their data apply.
    let keepsData: Bool

    /// Other runs have far less than the shipped time, so that faults of ordinary length also lead to evictions.
    var tolerationSeconds: Int64 { keepsData ? 300 : 10 }
}

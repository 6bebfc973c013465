// The sort of cluster and of script that a run has. It is fixed before the cluster boots.

struct Setup: Sendable {
    let fences: Bool
    let restores: Bool
    /// Otherwise the kubelets renew their Leases, as stock kubelets and fencing workers do.
    let sendsHeartbeats: Bool

    /// A planted mistake gets what it needs. Several alter the requests for Leases, so heartbeats would hide them.
    init(fences: Bool, restores: Bool, renewsLeases: Bool, for mistake: Mistake?) {
        self.fences = fences || mistake?.needsFencing == true
        self.restores = restores || mistake == .restoreKeepsRevision || mistake == .restoreAwaitsNoReports
        sendsHeartbeats = !self.fences && !renewsLeases && (mistake == nil || mistake == .followerKeepsHeartbeats)
    }
}

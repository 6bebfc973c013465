// Whether a node counts as alive, and why it does although it is silent. `NodeHealth.liveness` decides. No I/O.

package enum Liveness: Hashable, Sendable {
    /// A heartbeat came within the grace period.
    case heard
    /// The node is lost after `until`, in milliseconds of the monotonic clock, unless a reprieve grows meanwhile.
    case excused(Reprieve, until: Int64)
    case lost
}

/// A reason for which a node may be silent for longer than the grace period.
package enum Reprieve: CaseIterable, Hashable, Sendable {
    /// These three begin the grace period of all nodes again.
    case newLeader, stalledMaster, firstNodeBack
    /// These make it longer.
    case neverReported, manyLate, stockLease, slowDisk

    /// Completes "it counts as alive, because".
    var explanation: String {
        switch self {
        case .newLeader: "this master has only just become the leader"
        case .stalledMaster: "this master was held up and may have missed heartbeats"
        case .firstNodeBack: "no node was ready until now, so the fault may have been the masters'"
        case .neverReported: "it has not reported a status yet and may be starting"
        case .manyLate: "the heartbeats of many nodes are late"
        case .stockLease: "the Lease of its stock kubelet has not ended"
        case .slowDisk: "writes to the store are slow"
        }
    }
}

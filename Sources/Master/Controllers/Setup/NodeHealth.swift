// Records when each node last sent a heartbeat (a Lease renewal or a status update). Only this master's clock is used,
// never a worker's. Every master keeps these records, so a new leader has them at once. No I/O.

/// The last heartbeat of each node.
package struct NodeHealth: Sendable {
    private struct Sign: Sendable {
        var lease: String
        var heartbeat: String
        var seenAt: Int64
    }
    private var signs: [String: Sign] = [:]
    /// The start of the current grace period for all nodes. It restarts when leadership changes, because kubelets
    /// cannot renew their Leases without a leader.
    private var startedAt: Int64 = 0
    private var lookedAt: Int64?

    package init() {}

    package mutating func leadershipBegan(now: Int64) { startedAt = now }

    /// Call this before each use of `silence`. If the previous call was at least `late` milliseconds ago, this master
    /// was stalled and may have missed heartbeats, so all nodes get a new grace period.
    package mutating func look(now: Int64, late: Int64) {
        if let lookedAt, now &- lookedAt >= late { startedAt = now }
        lookedAt = now
    }

    package mutating func saw(lease: String, of node: String, now: Int64) {
        guard signs[node]?.lease != lease else { return }
        signs[node] = Sign(lease: lease, heartbeat: signs[node]?.heartbeat ?? "", seenAt: now)
    }

    package mutating func saw(heartbeat: String, of node: String, now: Int64) {
        guard signs[node]?.heartbeat != heartbeat else { return }
        signs[node] = Sign(lease: signs[node]?.lease ?? "", heartbeat: heartbeat, seenAt: now)
    }

    package mutating func forget(_ node: String) { signs[node] = nil }

    /// Milliseconds since the node's last heartbeat.
    package func silence(of node: String, now: Int64) -> Int64 {
        now &- max(signs[node]?.seenAt ?? startedAt, startedAt)
    }
}

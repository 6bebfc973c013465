// Records when each node last sent a heartbeat (a Lease renewal or a status update). Only this master's clock is used,
// never a worker's. Every master keeps these records, so a new leader has them at once. No I/O.

/// The last heartbeat of each node.
package struct NodeHealth: Sendable {
    private struct Heartbeat: Sendable {
        /// The `renewTime` of the Lease. `heartbeat` is the `lastHeartbeatTime` of the Ready condition. Both are only
        /// compared, to notice a change.
        var lease: String
        var heartbeat: String
        var seenAt: Int64
    }
    private var heartbeats: [String: Heartbeat] = [:]
    /// The start of the current grace period for all nodes. It restarts when leadership changes, because kubelets
    /// cannot renew their Leases without a leader.
    private var graceStartedAt: Int64 = 0
    private var lastCheckAt: Int64?

    package init() {}

    /// Restarts the grace period of all nodes. Here and below, `now` is in milliseconds of the monotonic clock.
    package mutating func leadershipBegan(now: Int64) { graceStartedAt = now }

    /// Call this before each use of `silence`. If the previous call was at least `late` milliseconds ago, this master
    /// was stalled and may have missed heartbeats, so all nodes get a new grace period.
    package mutating func detectStall(now: Int64, late: Int64) {
        if let lastCheckAt, now &- lastCheckAt >= late { graceStartedAt = now }
        lastCheckAt = now
    }

    /// Counts a changed `renewTime` as a heartbeat.
    package mutating func observe(lease: String, of node: String, now: Int64) {
        guard heartbeats[node]?.lease != lease else { return }
        heartbeats[node] = Heartbeat(lease: lease, heartbeat: heartbeats[node]?.heartbeat ?? "", seenAt: now)
    }

    /// Counts a changed `lastHeartbeatTime` of the Ready condition as a heartbeat.
    package mutating func observe(heartbeat: String, of node: String, now: Int64) {
        guard heartbeats[node]?.heartbeat != heartbeat else { return }
        heartbeats[node] = Heartbeat(lease: heartbeats[node]?.lease ?? "", heartbeat: heartbeat, seenAt: now)
    }

    package mutating func forget(_ node: String) { heartbeats[node] = nil }

    /// Milliseconds since the node's last heartbeat.
    package func silence(of node: String, now: Int64) -> Int64 {
        now &- max(heartbeats[node]?.seenAt ?? graceStartedAt, graceStartedAt)
    }
}

// When each node last sent a heartbeat, by this master's own clock: a lease renewed or a status posted. Every master
// watches, so that a new leader knows at once. Never compares a worker's clock with a master's. Pure.

/// Signs of life by node.
package struct NodeHealth: Sendable {
    private struct Sign: Sendable {
        var lease: String
        var heartbeat: String
        var seenAt: Int64
    }
    private var signs: [String: Sign] = [:]
    /// Nodes get a full grace period after leadership changed: without a leader kubelets could not renew their leases.
    private var startedAt: Int64 = 0
    private var lookedAt: Int64?

    package init() {}

    package mutating func leadershipBegan(now: Int64) { startedAt = now }

    /// Call it before each use of `silence`. When the last call was at least `late` milliseconds ago, this master was
    /// held up and may have missed signs of life, so that all nodes get a full grace period.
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

    /// Milliseconds since the last sign.
    package func silence(of node: String, now: Int64) -> Int64 {
        now &- max(signs[node]?.seenAt ?? startedAt, startedAt)
    }
}

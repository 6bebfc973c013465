// Measures for how long each node has been unreachable, by this master's monotonic clock. The time in the Node's status
// is of no use for that: after a jump of a wall clock, a node that still writes to a volume would count as lost. No
// I/O.

package struct SilentNodes: Sendable {
    private var silent: [String: (heartbeat: String, since: Int64)] = [:]

    package init() {}

    /// Records a change of a Node; `node` is nil after its deletion. A new heartbeat restarts the measurement, because
    /// it means that the node was back in between, although the cache did not show that.
    package mutating func observe(_ node: NodeView?, as name: String, now: Int64) {
        guard let ready = node?.conditions["Ready"], ready.status == "Unknown" else { return silent[name] = nil }
        if silent[name]?.heartbeat != ready.heartbeat { silent[name] = (ready.heartbeat, now) }
    }

    /// In milliseconds; 0 for a node that reports.
    package func silence(of name: String, now: Int64) -> Int64 { silent[name].map { now &- $0.since } ?? 0 }
}
